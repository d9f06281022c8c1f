"""Which short lines get the budget first when not all fit: those that share words with the question. Pure.

This runs in every context, so it compares words alone; a search (`recall/search/searcher.py`) also compares meaning.
"""

import math
from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Final

import numpy as np
from numpy.typing import NDArray

from engram.recall.text.terms import extract_query_terms, hash_terms, map_words_to_terms, split_words

WORDS_MAX: Final = 256
"""Distinct words of a line, and of a question, that are compared."""


class LineRanker:
    """Scores the same lines for any number of questions. A shared word counts more if few lines have it, and if its line is short."""

    def __init__(self, texts: Iterable[str], weights: Sequence[float] | None = None) -> None:
        """`weights` multiply the scores of the lines."""
        self._positions_by_term: defaultdict[int, list[int]] = defaultdict(list)
        lengths: list[int] = []
        for position, text in enumerate(texts):
            words = split_words(text)
            terms = map_words_to_terms(words, words_max=WORDS_MAX)
            lengths.append(len(set(terms.values())) or 1)
            # A line in another language also gets its English terms, as a short question may be taken for English.
            for term in {*terms.values(), *hash_terms(terms)}:
                self._positions_by_term[term].append(position)
        self._weights = (1.0 if weights is None else np.array(weights)) / np.sqrt(lengths)

    def rank_all(self, question: str) -> NDArray[np.intp]:
        """Return the positions of all lines, best first; equal ones keep their order."""
        return np.argsort(-self._score(question), kind="stable")

    def rank_matches(self, question: str) -> list[int]:
        """Return the positions of the lines that share a word with the question, best first; equal ones keep their order."""
        scores = self._score(question)
        matches: list[int] = np.argsort(-scores, kind="stable")[: np.count_nonzero(scores)].tolist()
        return matches

    def _score(self, question: str) -> NDArray[np.float64]:
        scores = np.zeros(len(self._weights))
        question_terms = extract_query_terms(question, words_max=WORDS_MAX).values()
        for term in sorted(self._positions_by_term.keys() & question_terms):
            positions = np.array(self._positions_by_term[term], np.intp)
            scores[positions] += math.log(1 + len(scores) / len(positions)) * self._weights[positions]
        return scores
