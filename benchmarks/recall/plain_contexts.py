"""What engram's contexts are compared with: as many lines as fit of the newest, or of the best by BM25, by cosine, or by both."""

import math
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

import numpy as np

from engram.recall.index.vectors import Floats
from engram.recall.text.terms import hash_terms, split_words

METHODS: Final = ("newest", "BM25", "top-k", "hybrid")
USER_ONLY_SUFFIX: Final = "-user"
CHAT_METHODS: Final = (*METHODS, *(method + USER_ONLY_SUFFIX for method in METHODS))

K1: Final = 1.2
B: Final = 0.75


class Bm25Index:
    """The textbook's BM25 over stems."""

    def __init__(self, texts: Sequence[str]) -> None:
        self._rows = [Counter(hash_terms(split_words(text))) for text in texts]
        self._lengths = np.array([row.total() for row in self._rows], np.float64)

    def score(self, query: str) -> np.ndarray:
        """Return a score for each text."""
        scores = np.zeros(len(self._rows))
        for term in dict.fromkeys(hash_terms(split_words(query))):
            counts = np.array([row[term] for row in self._rows], np.float64)
            holders = np.count_nonzero(counts)
            idf = math.log(1 + (len(counts) - holders + 0.5) / (holders + 0.5))
            scores += idf * counts * (K1 + 1) / (counts + K1 * (1 - B + B * self._lengths / self._lengths.mean()))
        return scores


class PlainContexts:
    """Texts in order of time, with the tokens of their lines, and one or more vectors each."""

    def __init__(self, texts: Sequence[str], costs: Sequence[int], vectors: Sequence[Floats]) -> None:
        self._costs = costs
        self._bm25 = Bm25Index(texts)
        matrices = list(map(np.atleast_2d, vectors))
        self._vectors, self._starts = np.concatenate(matrices), np.cumsum([0, *map(len, matrices)])[:-1]

    def fill(self, query: str, query_vector: Floats, budget: int) -> Iterator[tuple[str, list[int]]]:
        """Yield each of the `METHODS` with the positions of the texts that it shows."""
        bm25 = self._bm25.score(query)
        cosines = np.maximum.reduceat(self._vectors @ query_vector, self._starts)
        hybrid = _standardize(bm25) + _standardize(cosines)
        for method, scores in zip(METHODS, (np.arange(len(bm25)), bm25, cosines, hybrid), strict=True):
            shown, remaining = [], budget
            for position in np.argsort(scores, kind="stable")[::-1].tolist():
                if self._costs[position] <= remaining:
                    remaining -= self._costs[position]
                    shown.append(position)
            yield method, shown


class PlainChatContexts:
    """Searches all messages, and also the user's alone: an assistant's long answers would take most of the room."""

    def __init__(
        self, roles: Sequence[str], texts: Sequence[str], costs: Sequence[int], vectors: Sequence[Floats]
    ) -> None:
        self._all = PlainContexts(texts, costs, vectors)
        self._user_positions = [position for position, role in enumerate(roles) if role == "user"]
        rows = [(texts[each], costs[each], vectors[each]) for each in self._user_positions]
        self._user_only = PlainContexts(*zip(*rows, strict=True)) if rows else None

    def fill(self, query: str, query_vector: Floats, budget: int) -> dict[str, list[int]]:
        """Return for each of the `CHAT_METHODS` the positions of the messages that it shows."""
        shown = dict(self._all.fill(query, query_vector, budget))
        user_only = dict(self._user_only.fill(query, query_vector, budget)) if self._user_only else {}
        for method in METHODS:
            shown[method + USER_ONLY_SUFFIX] = [self._user_positions[each] for each in user_only.get(method, ())]
        return shown


def _standardize(scores: np.ndarray) -> np.ndarray:
    """Return z-scores, so that neither half of the hybrid needs a weight."""
    return np.asarray((scores - scores.mean()) / (scores.std() or 1))
