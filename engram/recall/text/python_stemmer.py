"""Snowball's stemmers in pure Python, for where PyStemmer has no wheel. The stems are the same, but take some 30 microseconds each."""

from snowballstemmer import stemmer  # type: ignore[import-untyped]


class Stemmer:
    """The part of PyStemmer's interface that is used here. Any thread may call it."""

    def __init__(self, language: str, _cache_size: int) -> None:
        self._language = language

    def stemWord(self, word: str) -> str:  # noqa: N802 - PyStemmer's name
        """Return the stem of a word."""
        # A new stemmer for each word: it keeps the word that it works on, so threads cannot share one.
        stem: str = stemmer(self._language).stemWord(word)
        return stem
