"""Lexical scores of each row of a scope: BM25 of the row, its reply, its talk and its episode. Pure.

All statistics (idf, mean lengths) are of the scope: that is worth 3 points of NDCG over global statistics. It is also why a search
engine cannot replace this index: its best hits do not say how far above the rest of the scope they are. The steps are numbered in `rank`.
"""

import math
from collections.abc import Mapping, Sequence
from typing import NamedTuple

import numpy as np
import numpy.typing as npt

from engram.recall.index.postings import find_tail_matches
from engram.recall.index.protocol import RecallIndex
from engram.recall.ranking.scope_rows import ScopeFrame, mean_row_length
from engram.recall.text import neighbour_turns
from engram.recall.text.term_weights import FULL_WEIGHT

K1 = 1.2
ROW_B = 0.6
EPISODE_B = 0.75
REPLY_SCORE_SHARE = 0.5
EPISODE_WEIGHT = 1.0

CELLS_MAX = 60_000
"""Counts of terms in turns that are processed at once: 240 KB fit into the CPU cache, and are too small to be mapped anew each time
(`allocator.MMAP_BYTES_MIN`)."""

Floats = npt.NDArray[np.floating]
Numbers = npt.NDArray[np.integer]


class QueryPostings(NamedTuple):
    """The postings of a query's terms in a scope: arrays of one length, by index, then term, then row."""

    slots: Numbers
    rows: Numbers
    counts: Floats
    """How often a row has a term; half for each time in an assistant's long tail, a quarter in code."""


def find_postings(
    indexes: Sequence[RecallIndex], terms: Sequence[int], is_hidden: npt.NDArray[np.bool_] | None = None
) -> QueryPostings:
    """Return the postings of `terms`, which are distinct, in all of the indexes; without those of hidden rows."""
    query = np.array(terms, np.uint32)
    starts = np.cumsum([0, *map(len, indexes)])
    tails = {number: tail for number, index in enumerate(indexes) if terms and (tail := index.get_short_tail())}
    matches = {number: index.find_matches(query) for number, index in enumerate(indexes) if number not in tails}
    parts = [(each.slots, each.rows + starts[number], each.counts) for number, each in matches.items()]
    if tails:
        tail_terms, rows, counts = map(np.concatenate, zip(*tails.values(), strict=True))
        offsets = starts[list(tails)].repeat([len(tail[0]) for tail in tails.values()])
        parts += find_tail_matches(query, tail_terms, rows + offsets, counts)
    slots, rows, counts = parts[0] if len(parts) == 1 else map(np.concatenate, zip(*parts, strict=True))
    if tails and min(tails) < len(indexes) - 1:
        order = starts.searchsorted(rows, "right").argsort(kind="stable")
        slots, rows, counts = slots[order], rows[order], counts[order]
    if is_hidden is not None:
        is_kept = ~is_hidden[rows]
        slots, rows, counts = slots[is_kept], rows[is_kept], counts[is_kept]
    return QueryPostings(slots, rows.astype(np.intp, copy=False), np.divide(counts, FULL_WEIGHT, dtype=np.float64))


def split_postings(postings: QueryPostings, slot: int) -> tuple[QueryPostings, QueryPostings]:
    """Return the postings of the terms before `slot`, and those of the others, with slots counted from 0."""
    before = postings.slots < slot
    first, second = (QueryPostings._make(array[mask] for array in postings) for mask in (before, ~before))
    return first, second._replace(slots=second.slots - slot)


def merge_word_forms(postings: QueryPostings, slots: Sequence[int]) -> QueryPostings:
    """Merge the postings of word forms into the given slot of each: a row's count of a word is that of its most frequent form there."""
    word_slots = np.asarray(slots, np.intp)[postings.slots]
    order = np.lexsort((postings.rows, word_slots))
    word_slots, rows, counts = word_slots[order], postings.rows[order], postings.counts[order]
    begins = np.ones(len(word_slots), np.bool_)
    begins[1:] = (word_slots[1:] != word_slots[:-1]) | (rows[1:] != rows[:-1])
    (starts,) = begins.nonzero()
    return QueryPostings(
        word_slots[starts], rows[starts], np.maximum.reduceat(counts, starts) if len(starts) else counts
    )


def compute_lexical_scores(
    postings: QueryPostings,
    rows: ScopeFrame,
    term_idf: Floats,
    assistant_weight: float,
    episode_idf: Floats | None = None,
) -> dict[str, Floats]:
    """Return the components of each row's lexical score, each in BM25's units."""
    row = row_bm25(postings, rows, term_idf, assistant_weight)
    return {
        "row": row,
        "reply": add_reply_score(row, rows),
        "talk": compute_talk_gain(row, postings, rows, term_idf),
        "episode": EPISODE_WEIGHT * episode_bm25(postings, rows, len(term_idf), episode_idf),
    }


def sum_lexical_scores(components: Mapping[str, Floats], rows: ScopeFrame) -> Floats:
    """Return the sum of what `compute_lexical_scores` has returned."""
    total = components["row"] + components["reply"]
    if rows.has_talk:
        total += components["talk"]
    total += components["episode"]
    return total


def idf(documents: float, document_counts: Numbers | Floats) -> Floats:
    """Return the inverse document frequency of terms that `document_counts` of the `documents` contain."""
    return np.array(
        [math.log((documents + 1) / (count + 0.5)) for count in document_counts.tolist()]
    )  # a query has few terms


def saturate_term_frequency(counts: Floats, lengths: Numbers | Floats, mean_length: float, b: float) -> Floats:
    """Return BM25's saturated term frequency, for `counts` of a term in documents of `lengths`."""
    return counts * (K1 + 1.0) / (counts + (lengths * (K1 * b / mean_length) + K1 * (1.0 - b)))


def row_bm25(postings: QueryPostings, rows: ScopeFrame, term_idf: Floats, assistant_weight: float) -> Floats:
    """Step 2: each row's BM25; an assistant's has a weight of its own."""
    gains = (
        saturate_term_frequency(postings.counts, rows.lengths[postings.rows], rows.mean_length, ROW_B)
        * term_idf[postings.slots]
    )
    scores = sum_by_position(postings.rows, gains, len(rows.lengths))
    scores *= np.where(rows.by_assistant & ~rows.is_action, assistant_weight, 1.0)
    return scores


def compute_query_coverage(postings: QueryPostings, term_idf: Floats, row_count: int) -> Floats:
    """Return for each row the share of the query's idf that its terms have, from 0 to 1."""
    return sum_by_position(postings.rows, term_idf[postings.slots] / term_idf.sum(), row_count)


def add_reply_score(scores: Floats, rows: ScopeFrame) -> Floats:
    """Step 3: a share of each row's score for the row before it in its episode, since a good reply speaks for its question.

    Turns of talk share their scores in the next step instead.
    """
    shared_scores = np.zeros(len(scores))
    shared_scores[:-1] = REPLY_SCORE_SHARE * scores[1:] * rows.is_reply
    return shared_scores


def compute_talk_gain(scores: Floats, postings: QueryPostings, rows: ScopeFrame, term_idf: Floats) -> Floats:
    """Step 4: what turns of talk gain or lose when their BM25 is mixed with that of all the turns around them together."""
    if not rows.has_talk:
        return np.zeros(len(scores))
    changed = turns_bm25(postings, rows, term_idf) - scores
    return neighbour_turns.TURNS_SHARE * changed * (rows.turns.counts > 1)


def turns_bm25(postings: QueryPostings, rows: ScopeFrame, term_idf: Floats) -> Floats:
    """Return the BM25 of each turn of talk and those around it taken as one document; 0 for all other rows."""
    summed = np.zeros(len(rows.lengths))
    near = neighbour_turns.find_neighbouring_turns(postings.rows, rows.turns)
    if not len(near):
        return summed
    columns = neighbour_turns.assign_table_columns(near, rows.turns)
    size = int(columns[-1]) + 1 + neighbour_turns.TURNS_REACH
    inner_columns = columns - neighbour_turns.TURNS_REACH
    lengths = np.ones(size - 2 * neighbour_turns.TURNS_REACH, np.float32)
    lengths[inner_columns] = rows.turns.lengths[near]
    mean_length = mean_row_length(rows.turns.lengths[rows.turns.counts > 1])
    column_of = np.zeros(len(rows.lengths), np.intp)
    column_of[near] = columns
    terms = max(1, CELLS_MAX // size)
    for first in range(0, len(term_idf), terms):
        batch_idf = term_idf[first : first + terms, None].astype(np.float32)
        counts = np.zeros((len(batch_idf), size), np.float32)
        in_batch = (postings.slots >= first) & (postings.slots < first + terms)
        counts[postings.slots[in_batch] - first, column_of[postings.rows[in_batch]]] = postings.counts[in_batch]
        counts[:, : neighbour_turns.TURNS_REACH] = 0.0  # where the postings of rows that are no turns went
        gains = saturate_term_frequency(neighbour_turns.sum_neighbouring_columns(counts), lengths, mean_length, ROW_B)
        gains *= batch_idf
        summed[near] += gains.sum(axis=0)[inner_columns]
    return summed


def episode_bm25(postings: QueryPostings, rows: ScopeFrame, terms: int, term_idf: Floats | None = None) -> Floats:
    """Step 5: of each row, the BM25 of its whole episode taken as one document."""
    if not len(postings.rows):
        return np.zeros(len(rows.lengths))
    episodes = rows.episodes[postings.rows]
    begins = np.empty(len(episodes), np.bool_)
    begins[0] = True
    np.logical_or(episodes[1:] != episodes[:-1], postings.slots[1:] != postings.slots[:-1], out=begins[1:])
    (starts,) = begins.nonzero()
    slots, numbers = postings.slots[starts], episodes[starts]
    documents = len(rows.episode_lengths)
    term_idf = idf(documents, np.bincount(slots, minlength=terms)) if term_idf is None else term_idf
    counts = np.add.reduceat(postings.counts, starts)
    gains = (
        saturate_term_frequency(counts, rows.episode_lengths[numbers], rows.mean_episode_length, EPISODE_B)
        * term_idf[slots]
    )
    return sum_by_position(numbers, gains, documents).take(rows.episodes)


def sum_by_position(positions: Numbers, gains: Floats, size: int) -> Floats:
    """Return the sum of the gains at each position, always as floats: `bincount` of empty input returns integers."""
    return np.bincount(positions, gains, minlength=size).astype(np.float64, copy=False)
