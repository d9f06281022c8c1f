"""The order of what `recall` returns. Pure.

The node ranks messages and judges their relevance. It does not search pinned facts and statements, so these are matched here, by words.
"""

import re
from collections import Counter
from collections.abc import Sequence
from typing import Final

from engram_client.mcp.formatting import word_stems
from engram_client.mcp.knowledge import USER_ALIASES

DISTINCTIVE_FACTS_MAX: Final = 3
"""A word that more facts have, such as the user's name, does not put them before a message."""

_USER_STEMS: Final = word_stems(" ".join(USER_ALIASES))
"""Models write "the user" in nearly every note and query."""

_SHORT_TERM: Final = re.compile(r"(?=([\u3040-\ud7af]{2}|\b\d\d?\b|\b[A-Z][A-Z\d]\b))")
"""Terms too short for `word_stems`: pairs of Chinese, Japanese or Korean characters, small numbers, and abbreviations."""


def rank_hits_and_facts(query: str, hits: Sequence[str], facts: Sequence[str]) -> list[int]:
    """Return indexes into `[*hits, *facts]`, best first, without the facts that share no word with the query.

    `hits` are best first and keep their order. `facts` are oldest first; of equals the newest comes first.
    """
    terms = _extract_terms(query)
    shared = [terms & _extract_terms(fact) for fact in facts]
    fact_counts = Counter(term for each in shared for term in each)
    distinctive = {term for term in terms if fact_counts[term] <= DISTINCTIVE_FACTS_MAX}
    matching = sorted(
        ((len(each & distinctive), len(each), len(hits) + index) for index, each in enumerate(shared) if each),
        reverse=True,
    )
    best_count = len(distinctive & _extract_terms(hits[0])) if hits else 0
    return [
        *(index for count, _, index in matching if count > best_count),
        *range(len(hits))[:1],
        *(index for count, _, index in matching if 0 < count <= best_count),
        *range(1, len(hits)),
        *(index for count, _, index in matching if count == 0),
    ]


def _extract_terms(text: str) -> set[str]:
    return (word_stems(text) - _USER_STEMS) | set(_SHORT_TERM.findall(text))
