"""The order of what `recall` returns. Pure.

The node ranks messages and judges their relevance. It does not search pinned facts and statements, so these are matched here, by words.
"""

import re
from collections import Counter
from collections.abc import Sequence
from typing import Final

from engram_client.mcp.formatting import beginnings
from engram_client.mcp.knowledge import OWN

DISTINCTIVE_FACTS_MAX: Final = 3
"""A word that more facts have, such as the user's name, does not put them before a message."""

_OF_USER: Final = beginnings(" ".join(OWN))
"""Models write "the user" in nearly every note and query."""

_SHORT_TERM: Final = re.compile(r"(?=([\u3040-\ud7af]{2}|\b\d\d?\b|\b[A-Z][A-Z\d]\b))")
"""Terms too short for `beginnings`: pairs of Chinese, Japanese or Korean characters, small numbers, and abbreviations."""


def ranked(query: str, hits: Sequence[str], facts: Sequence[str]) -> list[int]:
    """Return indexes into `[*hits, *facts]`, best first, without the facts that share no word with the query.

    `hits` are best first and keep their order. `facts` are oldest first; of equals the newest comes first.
    """
    terms = _terms(query)
    shared = [terms & _terms(fact) for fact in facts]
    fact_counts = Counter(term for each in shared for term in each)
    distinctive = {term for term in terms if fact_counts[term] <= DISTINCTIVE_FACTS_MAX}
    matching = sorted(
        ((len(each & distinctive), len(each), len(hits) + index) for index, each in enumerate(shared) if each),
        reverse=True,
    )
    best_count = len(distinctive & _terms(hits[0])) if hits else 0
    return [
        *(index for count, _, index in matching if count > best_count),
        *range(len(hits))[:1],
        *(index for count, _, index in matching if 0 < count <= best_count),
        *range(1, len(hits)),
        *(index for count, _, index in matching if count == 0),
    ]


def _terms(text: str) -> set[str]:
    return (beginnings(text) - _OF_USER) | set(_SHORT_TERM.findall(text))
