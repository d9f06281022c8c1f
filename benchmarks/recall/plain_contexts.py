"""What engram's contexts are compared with: the newest lines, the best by BM25, or the nearest by cosine, as many as fit."""

import math
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from statistics import fmean
from typing import Final

import numpy as np

from engram.recall.index.vectors import Floats

METHODS: Final = ("newest", "BM25", "top-k")

K1: Final = 1.2
B: Final = 0.75


class PlainContexts:
    """Texts in order of time, with the tokens of their lines, and one or more vectors each."""

    def __init__(self, texts: Sequence[str], costs: Sequence[int], vectors: Sequence[Floats]) -> None:
        self._costs = costs
        self._bags = [Counter(_split_words(text)) for text in texts]
        self._frequencies = Counter(word for bag in self._bags for word in bag)
        mean_length = fmean(bag.total() for bag in self._bags)
        self._norms = [K1 * (1 - B + B * bag.total() / mean_length) for bag in self._bags]
        matrices = list(map(np.atleast_2d, vectors))
        self._vectors, self._starts = np.concatenate(matrices), np.cumsum([0, *map(len, matrices)])[:-1]

    def fill(self, query: str, query_vector: Floats, budget: int) -> Iterator[tuple[str, list[int]]]:
        """Yield each of the `METHODS` with the positions of the texts that it shows."""
        rarities = {
            word: math.log((len(self._bags) + 1) / (self._frequencies[word] + 0.5)) for word in _split_words(query)
        }
        bm25 = [
            sum(rarities[word] * bag[word] / (bag[word] + norm) for word in sorted(rarities.keys() & bag.keys()))
            for bag, norm in zip(self._bags, self._norms, strict=True)
        ]
        cosines = np.maximum.reduceat(self._vectors @ query_vector, self._starts)
        for method, scores in zip(METHODS, (np.arange(len(bm25)), np.array(bm25), cosines), strict=True):
            shown, remaining = [], budget
            for position in np.argsort(scores, kind="stable")[::-1].tolist():
                if self._costs[position] <= remaining:
                    remaining -= self._costs[position]
                    shown.append(position)
            yield method, shown


def _split_words(text: str) -> list[str]:
    return re.findall(r"\w+", text.lower())
