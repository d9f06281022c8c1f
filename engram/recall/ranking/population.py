"""Estimates the statistics of a whole scope from the part of it that is ranked. Pure.

Sessions that were chosen for a query have its words far more often than the others, so by their own statistics the rarest words count
least. A random sample stands in for the sessions that were left out, and the long-term store counts the words that it is too small for.
"""

import math
from collections.abc import Mapping
from typing import NamedTuple

import numpy as np

from engram.recall.ranking.bm25 import Floats, QueryPostings, idf
from engram.recall.ranking.scope_rows import ScopeFrame


class ScopeSample(NamedTuple):
    """What is known of the sessions that were left out."""

    weights: Mapping[int, float]
    """By key: for how many sessions each one of the sample stands."""
    word_counts: Mapping[str, float]
    """How many rows of the scope have a word of the query, where that is known."""


class Population(NamedTuple):
    """What each ranked row counts: by a `ScopeSample`, or less as one of many actions."""

    row_weights: Floats
    word_counts: Mapping[str, float]

    def estimate_idf(
        self, postings: QueryPostings, rows: ScopeFrame, slot_by_word: Mapping[str, int], term_count: int
    ) -> tuple[Floats, Floats]:
        """Return the idf of each term among rows, and among episodes."""
        weights, episodes = self.row_weights[postings.rows], rows.episodes[postings.rows]
        _, firsts = np.unique(episodes.astype(np.int64) * term_count + postings.slots, return_index=True)
        row_counts = np.bincount(postings.slots, weights, term_count).astype(np.float64)
        episode_shares = np.bincount(postings.slots[firsts], weights[firsts], term_count) / np.maximum(row_counts, 1)
        for word in slot_by_word.keys() & self.word_counts.keys():
            row_counts[slot_by_word[word]] = self.word_counts[word]
        row_total = float(max(self.row_weights.sum(), row_counts.max(initial=0)))
        episode_total = row_total * len(rows.episode_lengths) / len(rows.lengths)
        if rows.row_weights is not None:  # an episode of actions has far more rows than a chat
            episode_total = row_total * np.average(
                1 / np.bincount(rows.episodes)[rows.episodes], weights=rows.row_weights
            )
        return idf(row_total, row_counts), idf(episode_total, np.minimum(row_counts * episode_shares, episode_total))

    def center(self, scores: Floats) -> Floats:
        """Return scores whose mean in the whole scope is 0."""
        return scores - float(np.average(scores, weights=self.row_weights))

    def standardize(self, scores: Floats, weight: float) -> Floats:
        """Return scores whose mean in the whole scope is 0, and whose deviation is `weight`."""
        centred = self.center(scores)
        return centred * weight / (math.sqrt(np.average(centred**2, weights=self.row_weights)) or 1.0)
