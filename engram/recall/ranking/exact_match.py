"""Exact matches: rows with an identifier of the query rank above the rows without. Pure.

No fixed lift does that. Neighbours borrow from such a row, and among hundreds of nearly equal rows any small difference is many deviations.

For the query `10.0.3.71:8080/health`, rows with exactly that come first, then those with a URL that contains it, then those with `10.0.3.71`.
"""

from collections.abc import Mapping, Sequence
from itertools import chain
from typing import Final, NamedTuple

import numpy as np
import numpy.typing as npt

from engram.recall.index.protocol import RecallIndex
from engram.recall.index.session import NUMBERS_BITS, Uint32s
from engram.recall.ranking.bm25 import QueryPostings, find_postings, idf, split_postings
from engram.recall.ranking.scope_rows import Booleans
from engram.recall.text.identifiers import extract_nested_identifiers, hash_identifier

GRADE_SAME, GRADE_LONGER, GRADE_SHORTER = 3, 2, 1
"""Grades of a match: the row has the query's identifier, one that contains it, or one that it contains."""

RARE_ROWS_MAX: Final = 16
"""An identifier in more rows is a topic, such as "node.js": only the best of them is sure to come first, or they would bury the answer."""

QUESTION_WORDS_MAX: Final = 40
"""A longer query is a pasted text, which is seldom about each identifier in it: its lifts shrink in proportion."""

Floats = npt.NDArray[np.floating]
Numbers = npt.NDArray[np.integer]


class ExactMatches(NamedTuple):
    """The rows that match identifiers of a query; arrays of one length."""

    rows: Numbers
    strengths: Floats
    """The sum of the grades of its matches, each weighted by how rare the identifier is."""
    signatures: Uint32s
    """Hashes: equal for rows that match the same identifiers equally well."""


NO_MATCHES: Final = ExactMatches(np.empty(0, np.intp), np.empty(0), np.empty(0, np.uint32))


def find_terms_and_identifiers(
    indexes: Sequence[RecallIndex],
    terms: Sequence[int],
    identifiers: Mapping[str, int],
    is_hidden: Booleans | None = None,
) -> tuple[QueryPostings, ExactMatches]:
    """Return the postings of a query's `terms` and the matches of its `identifiers`, in one pass over the indexes."""
    if not identifiers:
        return find_postings(indexes, terms, is_hidden), NO_MATCHES
    inner = {
        term: list(map(hash_identifier, extract_nested_identifiers(identifier)))
        for identifier, term in identifiers.items()
    }
    slot_of = {term: slot for slot, term in enumerate(dict.fromkeys(chain(inner, *inner.values())))}
    postings = find_postings(indexes, [*terms, *slot_of], is_hidden)
    word_postings, identifier_postings = split_postings(postings, len(terms))
    return word_postings, _grade_matches(identifier_postings, inner, slot_of, sum(map(len, indexes)))


def _grade_matches(
    postings: QueryPostings, inner: Mapping[int, Sequence[int]], slot_of: Mapping[int, int], size: int
) -> ExactMatches:
    """Return which of `size` rows match. `inner` has the term of each identifier, with those of the ones that it contains."""
    rows, positions = np.unique(postings.rows, return_inverse=True)
    is_whole = postings.counts >= 1.0
    strengths, signatures = np.zeros(len(rows)), np.zeros(len(rows), np.uint32)
    for term, inner_terms in inner.items():
        is_inner = np.zeros(len(slot_of), np.bool_)
        is_inner[[slot_of[each] for each in inner_terms]] = True
        is_own = postings.slots == slot_of[term]
        grades = np.zeros(len(rows), np.uint32)
        grades[positions[is_inner[postings.slots] & is_whole]] = GRADE_SHORTER
        grades[positions[is_own]] = np.where(is_whole[is_own], GRADE_SAME, GRADE_LONGER)
        strengths += grades * idf(size, np.array([np.count_nonzero(grades)]))
        signatures += grades * np.uint32(term)
    matched = strengths > 0.0
    return ExactMatches(rows[matched], strengths[matched], signatures[matched])


def compute_identifier_lift(matches: ExactMatches, scores: Floats, query: str, margin: float) -> Floats | float:
    """Step 14: the least lift that puts each matching row `margin` above all rows that match less, and `margin` at least.

    Rows that match equally well get the same lift, and so keep their order.
    """
    if not len(matches.rows):
        return 0.0
    strengths, tiers, sizes = np.unique(matches.strengths, return_inverse=True, return_counts=True)
    lowest, highest = np.full(len(strengths), np.inf), np.full(len(strengths) + 1, -np.inf)
    np.minimum.at(lowest, tiers, scores[matches.rows])
    np.maximum.at(highest, tiers + 1, scores[matches.rows])
    highest[0] = np.delete(scores, matches.rows).max(initial=-np.inf)
    anchors = np.where(sizes <= RARE_ROWS_MAX, lowest, highest[1:])
    steps = np.maximum(highest[:-1] - anchors, 0.0) + margin
    lift = np.zeros(len(scores))
    lift[matches.rows] = steps.cumsum()[tiers] * min(1.0, QUESTION_WORDS_MAX / len(query.split()))
    return lift


def distinguish_shapes_by_match(shapes: Uint32s, matches: ExactMatches) -> Uint32s:
    """Return shapes by which a matching row repeats only rows that match in the same way."""
    if not len(matches.rows):
        return shapes
    distinct = shapes.copy()
    distinct[matches.rows] ^= matches.signatures << NUMBERS_BITS
    return distinct
