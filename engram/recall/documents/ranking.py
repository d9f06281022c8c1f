"""Ranks documents for a query by words and by meaning, without the conversational cues that messages have. Pure.

The score of a message says how far it stands out from the others. Scores of documents have a fixed scale, because programs compare them with
a threshold: about 1 for the exact text of the query, and under 0.3 for most unrelated documents, however few documents there are.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

import numpy as np

from engram.recall.documents.index import DocumentIndex
from engram.recall.index.embedding_spaces import VectorsBySpace
from engram.recall.ranking.bm25 import idf, merge_word_forms, row_bm25
from engram.recall.ranking.exact_match import compute_identifier_lift, find_terms_and_identifiers
from engram.recall.ranking.rank import (
    compute_dense_similarities,
    compute_time_proximity_lift,
    parse_query,
    top_k_positions,
)
from engram.recall.ranking.scope_rows import build_scope_frame

WORDS_SHARE: Final = 0.5
"""Share of the lexical score in the total; the rest is the cosine."""

TIME_PROXIMITY_SHARE: Final = 0.1
"""Share of its distance to 1 that a score gains if the document was changed at a time that the query names."""

IDENTIFIER_MARGIN: Final = 0.1
"""By so much a document with an identifier of the query is ahead of the best one without."""


class RankedDocument(NamedTuple):
    """A version of a document, and its score."""

    namespace_position: int
    """Position of its namespace among those that were ranked."""
    name: str
    slot: int
    score: float


def rank_documents(
    namespaces: Sequence[DocumentIndex],
    text: str,
    now_ms: int,
    vectors_of: Callable[[Mapping[str, float]], VectorsBySpace],
    top_k: int,
    min_score: float = 0.0,
) -> list[RankedDocument]:
    """Return the best matching documents of the namespaces, best first; all statistics are of all namespaces together."""
    positions = [position for position, namespace in enumerate(namespaces) if len(namespace.rows)]
    indexes = [namespaces[position].rows for position in positions]
    if not indexes or top_k <= 0:
        return []
    query = parse_query(text, now_ms)
    rows = build_scope_frame(indexes)
    slot_of = {term: slot for slot, term in enumerate(dict.fromkeys((*query.terms.values(), *query.day_terms)))}
    postings, exact = find_terms_and_identifiers(indexes, [*slot_of, *query.forms], query.identifiers)
    if query.forms:
        postings = merge_word_forms(postings, [*slot_of.values(), *(slot_of[term] for term in query.forms.values())])
    term_idf = idf(len(rows.lengths), np.bincount(postings.slots, minlength=len(slot_of)))
    query_vectors = vectors_of({word: float(term_idf[slot_of[term]]) for word, term in query.terms.items()})
    # A text of average length that has each word of the query once gets the sum of their weights.
    full_match_score = float(term_idf[: len(set(query.terms.values()))].sum() or term_idf.sum() or 1.0)
    lexical = np.minimum(row_bm25(postings, rows, term_idf, 1.0) / full_match_score, 1.0)
    semantic = np.maximum(compute_dense_similarities(indexes, query_vectors, len(rows.lengths)).cosines, 0.0)
    scores = WORDS_SHARE * lexical + (1.0 - WORDS_SHARE) * semantic
    if query.spans:
        scores += TIME_PROXIMITY_SHARE * compute_time_proximity_lift(query, rows.whens_ms) * (1.0 - scores)
    if len(exact.rows):
        scores += compute_identifier_lift(exact, scores, text, IDENTIFIER_MARGIN)
        scores /= max(1.0, float(scores.max()))
    chosen = top_k_positions(scores, top_k)
    starts = rows.starts
    numbers = (np.searchsorted(starts, chosen, "right") - 1).tolist()
    reported_scores = np.sqrt(
        scores[chosen]
    )  # else an answer in other words has 0.06, which usual thresholds leave out
    documents: list[RankedDocument] = []
    for number, row, score in zip(numbers, chosen.tolist(), reported_scores.tolist(), strict=True):
        if score < min_score:
            break
        name, slot = namespaces[positions[number]].document_at(row - starts[number])
        documents.append(RankedDocument(positions[number], name, slot, score))
    return documents
