"""Lexical scores of each row of a scope: BM25 of the row, its reply, its talk and its episode. Pure.

All statistics (idf, mean lengths) are of the scope: that is worth 3 points of NDCG over global statistics.
"""

import math
from collections.abc import Sequence
from itertools import accumulate
from typing import NamedTuple

import numpy as np
import numpy.typing as npt

from engram.recall.index.protocol import Index
from engram.recall.ranking.scope_rows import Frame, mean
from engram.recall.text import neighbour_turns
from engram.recall.text.term_weights import WHOLE

K1 = 1.2
ROW_B = 0.6
EPISODE_B = 0.75
REPLY_LENDS = 0.5
EPISODE_WEIGHT = 1.0

CELLS_MAX = 60_000
"""Counts of terms in turns that are processed at once: 240 KB fit into the CPU cache, and are too small to be mapped anew each time
(`allocator.MMAP_BYTES_MIN`)."""

Floats = npt.NDArray[np.floating]
Numbers = npt.NDArray[np.integer]


class QueryPostings(NamedTuple):
    """The postings of a query's terms in a scope: arrays of one length, by session, then term, then row."""

    slots: Numbers
    rows: Numbers
    counts: Floats
    """How often a row has a term; half for each time in an assistant's long tail, a quarter in code."""


def find(indexes: Sequence[Index], terms: Sequence[int]) -> QueryPostings:
    """Return the postings of `terms`, which are distinct, in all of the indexes."""
    query = np.array(terms, np.uint32)
    parts = [index.matches(query) for index in indexes]
    slots, rows, counts = parts[0] if len(parts) == 1 else map(np.concatenate, zip(*parts, strict=True))
    rows = rows.astype(np.intp)
    if len(parts) > 1:
        firsts = accumulate((len(index) for index in indexes[:-1]), initial=0)
        rows += np.repeat(list(firsts), [len(part.rows) for part in parts])
    return QueryPostings(slots, rows, np.divide(counts, WHOLE, dtype=np.float64))


def split(postings: QueryPostings, slot: int) -> tuple[QueryPostings, QueryPostings]:
    """Return the postings of the terms before `slot`, and those of the others, with slots counted from 0."""
    before = postings.slots < slot
    first, second = (QueryPostings._make(array[mask] for array in postings) for mask in (before, ~before))
    return first, second._replace(slots=second.slots - slot)


def joined(found: QueryPostings, slots: Sequence[int]) -> QueryPostings:
    """Merge the postings of word forms into the given slot of each: a row's count of a word is that of its most frequent form there."""
    own = np.asarray(slots, np.intp)[found.slots]
    order = np.lexsort((found.rows, own))
    own, rows, counts = own[order], found.rows[order], found.counts[order]
    begins = np.ones(len(own), np.bool_)
    begins[1:] = (own[1:] != own[:-1]) | (rows[1:] != rows[:-1])
    (starts,) = begins.nonzero()
    return QueryPostings(own[starts], rows[starts], np.maximum.reduceat(counts, starts) if len(starts) else counts)


def evidence(found: QueryPostings, rows: Frame, term_idf: Floats, assistant_weight: float) -> dict[str, Floats]:
    """Return the components of each row's lexical score, each in BM25's units."""
    row = row_bm25(found, rows, term_idf, assistant_weight)
    return {
        "row": row,
        "reply": add_reply_score(row, rows),
        "talk": talk_gain(row, found, rows, term_idf),
        "episode": EPISODE_WEIGHT * episode_bm25(found, rows, len(term_idf)),
    }


def idf(documents: int, holders: Numbers) -> Floats:
    """Return the inverse document frequency of terms that `holders` of the `documents` contain."""
    return np.array([math.log((documents + 1) / (count + 0.5)) for count in holders.tolist()])  # a query has few terms


def saturated(counts: Floats, lengths: Numbers | Floats, mean_length: float, b: float) -> Floats:
    """Return BM25's saturated term frequency, for `counts` of a term in documents of `lengths`."""
    return counts * (K1 + 1.0) / (counts + (lengths * (K1 * b / mean_length) + K1 * (1.0 - b)))


def row_bm25(found: QueryPostings, rows: Frame, term_idf: Floats, assistant_weight: float) -> Floats:
    """Step 2: each row's BM25; an assistant's has a weight of its own."""
    gains = saturated(found.counts, rows.lengths[found.rows], rows.mean_length, ROW_B) * term_idf[found.slots]
    scores = sums_at(found.rows, gains, len(rows.lengths))
    scores *= np.where(rows.by_assistant, assistant_weight, 1.0)
    return scores


def add_reply_score(scores: Floats, rows: Frame) -> Floats:
    """Step 3: a share of each row's score for the row before it in its episode, since a good reply speaks for its question.

    Turns of talk share their scores in the next step instead.
    """
    lent = np.zeros(len(scores))
    lent[:-1] = REPLY_LENDS * scores[1:] * rows.replies
    return lent


def talk_gain(scores: Floats, found: QueryPostings, rows: Frame, term_idf: Floats) -> Floats:
    """Step 4: what turns of talk gain or lose when their BM25 is mixed with that of all the turns around them together."""
    if not rows.has_talk:
        return np.zeros(len(scores))
    changed = turns_bm25(found, rows, term_idf) - scores
    return neighbour_turns.TURNS_SHARE * changed * (rows.turns.counts > 1)


def turns_bm25(found: QueryPostings, rows: Frame, term_idf: Floats) -> Floats:
    """Return the BM25 of each turn of talk and those around it taken as one document; 0 for all other rows."""
    summed = np.zeros(len(rows.lengths))
    near = neighbour_turns.near(found.rows, rows.turns)
    if not len(near):
        return summed
    columns = neighbour_turns.side_by_side(near, rows.turns)
    size = int(columns[-1]) + 1 + neighbour_turns.TURNS_REACH
    shown = columns - neighbour_turns.TURNS_REACH
    lengths = np.ones(size - 2 * neighbour_turns.TURNS_REACH, np.float32)
    lengths[shown] = rows.turns.lengths[near]
    mean_length = mean(rows.turns.lengths[rows.turns.counts > 1])
    column_of = np.zeros(len(rows.lengths), np.intp)
    column_of[near] = columns
    terms = max(1, CELLS_MAX // size)
    for first in range(0, len(term_idf), terms):
        some_idf = term_idf[first : first + terms, None].astype(np.float32)
        counts = np.zeros((len(some_idf), size), np.float32)
        some = (found.slots >= first) & (found.slots < first + terms)
        counts[found.slots[some] - first, column_of[found.rows[some]]] = found.counts[some]
        counts[:, : neighbour_turns.TURNS_REACH] = 0.0  # where the postings of rows that are no turns went
        gains = saturated(neighbour_turns.sums_around(counts), lengths, mean_length, ROW_B)
        gains *= some_idf
        summed[near] += gains.sum(axis=0)[shown]
    return summed


def episode_bm25(found: QueryPostings, rows: Frame, terms: int) -> Floats:
    """Step 5: of each row, the BM25 of its whole episode taken as one document."""
    if not len(found.rows):
        return np.zeros(len(rows.lengths))
    episodes = rows.episodes[found.rows]
    begins = np.ones(len(episodes), np.bool_)
    begins[1:] = (episodes[1:] != episodes[:-1]) | (found.slots[1:] != found.slots[:-1])
    (starts,) = begins.nonzero()
    slots, numbers = found.slots[starts], episodes[starts]
    documents = len(rows.episode_lengths)
    term_idf = idf(documents, np.bincount(slots, minlength=terms))
    counts = np.add.reduceat(found.counts, starts)
    gains = saturated(counts, rows.episode_lengths[numbers], rows.mean_episode_length, EPISODE_B) * term_idf[slots]
    return sums_at(numbers, gains, documents).take(rows.episodes)


def sums_at(places: Numbers, gains: Floats, size: int) -> Floats:
    """Return the sum of the gains at each position, always as floats: `bincount` of empty input returns integers."""
    return np.bincount(places, gains, minlength=size).astype(np.float64, copy=False)
