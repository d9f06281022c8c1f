"""Ranks documents for a query by words and by meaning, without the conversational cues that messages have. Pure.

The score of a message says how far it stands out from the others. Scores of documents have a fixed scale, because programs compare them with
a threshold: about 1 for the exact text of the query, and under 0.3 for most unrelated documents, however few documents there are.
"""

from collections.abc import Callable, Mapping, Sequence
from itertools import accumulate
from typing import Final, NamedTuple

import numpy as np

from engram.recall.documents.index import DocumentIndex
from engram.recall.index.embedding_spaces import Towards
from engram.recall.ranking.bm25 import idf, joined, row_bm25
from engram.recall.ranking.exact_match import identifier_lift, look_up
from engram.recall.ranking.rank import best, dense, near_lift, understand
from engram.recall.ranking.scope_rows import frame

WORDS_SHARE: Final = 0.5
"""Share of the lexical score in the total; the rest is the cosine."""

NEAR_SHARE: Final = 0.1
"""Share of its distance to 1 that a score gains if the document was changed at a time that the query names."""

IDENTIFIER_MARGIN: Final = 0.1
"""By so much a document with an identifier of the query is ahead of the best one without."""


class Fit(NamedTuple):
    """A version of a document, and its score."""

    place: int
    """Position of its namespace among those that were ranked."""
    name: str
    slot: int
    score: float


def ranked(
    namespaces: Sequence[DocumentIndex],
    text: str,
    now_ms: int,
    vectors_of: Callable[[Mapping[str, float]], Towards],
    top_k: int,
) -> list[Fit]:
    """Return the best matching documents of the namespaces, best first; all statistics are of all namespaces together."""
    places = [place for place, namespace in enumerate(namespaces) if len(namespace.rows)]
    indexes = [namespaces[place].rows for place in places]
    if not indexes or top_k <= 0:
        return []
    query = understand(text, now_ms)
    rows = frame(indexes)
    slot_of = {term: slot for slot, term in enumerate(dict.fromkeys((*query.terms.values(), *query.day_terms)))}
    found, exact = look_up(indexes, [*slot_of, *query.forms], query.identifiers)
    if query.forms:
        found = joined(found, [*slot_of.values(), *(slot_of[term] for term in query.forms.values())])
    term_idf = idf(len(rows.lengths), np.bincount(found.slots, minlength=len(slot_of)))
    towards = vectors_of({word: float(term_idf[slot_of[term]]) for word, term in query.terms.items()})
    # A text of average length that has each word of the query once gets the sum of their weights.
    whole = float(term_idf[: len(set(query.terms.values()))].sum() or term_idf.sum() or 1.0)
    words = np.minimum(row_bm25(found, rows, term_idf, 1.0) / whole, 1.0)
    meaning = np.maximum(dense(indexes, towards, len(rows.lengths)).cosines, 0.0)
    scores = WORDS_SHARE * words + (1.0 - WORDS_SHARE) * meaning
    if query.spans:
        scores += NEAR_SHARE * near_lift(query, rows.whens_ms) * (1.0 - scores)
    if len(exact.rows):
        scores += identifier_lift(exact, scores, text, IDENTIFIER_MARGIN)
        scores /= max(1.0, float(scores.max()))
    chosen = best(scores, top_k)
    starts = list(accumulate(rows.sizes, initial=0))
    numbers = (np.searchsorted(starts, chosen, "right") - 1).tolist()
    shown = np.sqrt(scores[chosen])  # else an answer in other words has 0.06, which usual thresholds leave out
    fits: list[Fit] = []
    for number, row, score in zip(numbers, chosen.tolist(), shown.tolist(), strict=True):
        name, slot = namespaces[places[number]].document_at(row - starts[number])
        fits.append(Fit(places[number], name, slot, score))
    return fits
