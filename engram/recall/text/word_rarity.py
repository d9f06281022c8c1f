"""How informative a word is: by its rarity in general, not in a memory.

In a memory of ten messages every word is rare. The general rarity comes from cl100k_base, which numbers its tokens by frequency: so the
number of a word's token gives it in any language, and a word of several tokens is rarer still.
"""

import re
from functools import lru_cache
from math import log
from typing import Final

from engram.inference.tokens import load_encoding
from engram.recall.text.terms import STOP_WORDS

COMMON_TOKEN: Final = 1_000
"""A word whose token has a lower number is uninformative: "about", "time", "work"."""

RARE_TOKEN: Final = 100_000
"""What a word of several tokens counts as: the end of the table."""

_ENDING: Final = re.compile(r"(?<=\w{3})s\Z")
"""It makes a common word look rare: a plural, or "whats" without its apostrophe."""

WORDS_MAX: Final = 16_384
WORD_CHARACTERS_MAX: Final = 64


def informativeness(word: str) -> float:
    """Return how informative a lower-case word is: 0 for the commonest and for numbers, up to 4.6 for a rare one."""
    return _compute_rarity(word) if len(word) <= WORD_CHARACTERS_MAX else log(RARE_TOKEN / COMMON_TOKEN)


@lru_cache(WORDS_MAX)
def _compute_rarity(word: str) -> float:
    if word.isdigit() or word.removesuffix("nt") in STOP_WORDS:  # "dont" is no rarer than "do"
        return 0.0
    return max(0.0, log(min(map(_token_rank, {word, _ENDING.sub("", word)})) / COMMON_TOKEN))


def _token_rank(word: str) -> int:
    tokens = load_encoding().encode_ordinary(f" {word}")
    return tokens[0] if len(tokens) == 1 else RARE_TOKEN
