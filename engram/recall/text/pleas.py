"""Recognizes pleas not to bring up a subject: "Please stop mentioning my divorce". Pure.

No list holds their wordings, so a linear model weighs a text's words, their meanings in the lexicon, and pairs of these. `tools/pleas.py`
writes its weights. The reply counts, too: a model has understood the plea if it says "I won't bring it up again".
"""

import re
from functools import lru_cache
from itertools import pairwise
from pathlib import Path
from typing import Final
from zlib import crc32

from engram.events import Role
from engram.inference.lexicon import get_lexicon
from engram.recall.text.terms import split_words

FILE: Final = Path(__file__).with_name("plea_weights.bin")
"""A signed byte for each bucket of a user's features, and then of a reply's, in eighths. The first is the bias."""

BUCKETS: Final = 2**17
CHARACTERS_MAX: Final = 300
REPLY_CHARACTERS: Final = 100
SENTENCE_DISCOUNT: Final = 6
"""Of a longer message, the first and the last sentence are rated. One by itself misleads more easily."""

POSSIBLE, NEUTRAL, CERTAIN, RATING_MAX = 62, 64, 68, 127
"""A rating is a logit in quarters, counted from `NEUTRAL`."""

OFF_THE_RECORD = re.compile(r"(?i)(?:^\W?|[.,!?(] ?|\b(?:is|s|this|that|it|strictly|but) )off[ -]the[ -]record\b")
_SENTENCE_END = re.compile(r"(?<=[.!?\n])\s{1,9}+(?=\S)")
_weights = memoryview(FILE.read_bytes()).cast("b")


def rate_plea(text: str, role: Role) -> int:
    """Return how sure it is that a user's message has a plea; for a reply, what it adds to that."""
    if role != "assistant" and (role != "user" or OFF_THE_RECORD.search(text, 0, CHARACTERS_MAX)):
        return RATING_MAX * (role == "user")  # users can rely on these words
    if role == "user" and len(text) > CHARACTERS_MAX:
        ends = _SENTENCE_END.split(text[:CHARACTERS_MAX])[0], _SENTENCE_END.split(text[-CHARACTERS_MAX:])[-1]
        return max(0, *(rate_plea(each, role) - SENTENCE_DISCOUNT for each in ends))
    weights, (features, value) = _weights[BUCKETS * (role == "assistant") :], extract_features(text, role)
    eighths = weights[0] + value * sum(map(weights.__getitem__, features))
    return min(max(NEUTRAL + round(eighths / 2), 0), RATING_MAX)


def extract_features(text: str, role: Role) -> tuple[set[int], float]:
    """Return the buckets of a text, and how much each counts: less in a longer text, and little in a bare acknowledgement."""
    words = split_words(text[:REPLY_CHARACTERS] if role == "assistant" else text)
    spellings, meanings = zip((1, 1), *map(_hash_word, words), strict=True)
    pairs = [(31 * first + second) % BUCKETS for hashes in (spellings, meanings) for first, second in pairwise(hashes)]
    features = {*spellings, *meanings, *pairs} - {0}
    return features, max(len(features), 16 if role == "assistant" else 1) ** -0.5


@lru_cache(16_384)
def _hash_word(word: str) -> tuple[int, int]:
    plain = word.replace("'", "")
    meaning = next((entry.meanings[0][:6] for entry in get_lexicon().find_words(plain)), plain)
    return crc32(plain.encode(errors="replace")) % BUCKETS, crc32(f" {meaning}".encode(errors="replace")) % BUCKETS
