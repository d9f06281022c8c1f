"""The memory that an app could write for itself: SQLite's BM25, vectors in an array, and reciprocal rank fusion."""

import sqlite3
from collections import defaultdict
from collections.abc import Callable, Sequence
from pathlib import Path

import numpy as np

from engram.inference.embedder import Matrix
from engram.recall.index.postings import GrowableArray
from engram.recall.text.terms import STOP_WORDS, split_words

CANDIDATES = 100
"""Of each of the two rankings."""

RANK_OFFSET = 60
"""The usual constant of reciprocal rank fusion."""

_SCHEMA = """
PRAGMA journal_mode = WAL;
PRAGMA synchronous = FULL;
CREATE VIRTUAL TABLE notes USING fts5(text, vector UNINDEXED, tokenize = porter);
"""
_INSERT = "INSERT INTO notes (rowid, text, vector) VALUES (?, ?, ?)"
_BEST_BY_WORDS = "SELECT rowid FROM notes WHERE notes MATCH ? ORDER BY rank LIMIT ?"
_TEXT = "SELECT text FROM notes WHERE rowid = ?"


class PlainHybridStore:
    """The notes of one user. `embed` returns vectors of length 1."""

    name = "plain hybrid"
    stands_for = ""

    def __init__(self, folder: Path, embed: Callable[[Sequence[str]], Matrix], dimension: int, top_k: int) -> None:
        self._embed = embed
        self._top_k = top_k
        self._vectors = GrowableArray(np.empty((0, dimension), np.float32))
        self._connection = sqlite3.connect(folder / "hybrid.db")
        self._connection.executescript(_SCHEMA)

    def close(self) -> None:
        """Close its file."""
        self._connection.close()

    def is_durable(self) -> bool:
        """Every write is."""
        return True

    def add(self, note: str) -> None:
        """Keep a note with its vector, in one transaction."""
        vectors = self._embed([note])
        with self._connection:
            self._connection.execute(_INSERT, (len(self._vectors), note, vectors.tobytes()))
        self._vectors.extend(vectors)

    def search(self, query: str) -> Sequence[str]:
        """Return the best notes, best first."""
        scores: defaultdict[int, float] = defaultdict(float)
        for ranking in (self._rank_by_words(query), self._rank_by_vectors(query)):
            for rank, row in enumerate(ranking, start=1):
                scores[row] += 1 / (RANK_OFFSET + rank)
        best = sorted(scores, key=scores.__getitem__, reverse=True)[: self._top_k]
        return [self._connection.execute(_TEXT, (row,)).fetchone()[0] for row in best]

    def _rank_by_words(self, query: str) -> list[int]:
        any_word = " OR ".join(f'"{word}"' for word in sorted(set(split_words(query)) - STOP_WORDS))
        if not any_word:
            return []
        return [row for (row,) in self._connection.execute(_BEST_BY_WORDS, (any_word, CANDIDATES))]

    def _rank_by_vectors(self, query: str) -> list[int]:
        cosines = self._vectors.array @ self._embed([query])[0]
        rows: list[int] = np.argsort(-cosines)[:CANDIDATES].tolist()
        return rows
