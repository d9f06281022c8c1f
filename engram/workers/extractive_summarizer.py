"""The summarizer that needs no model, with the words and languages that searches know."""

from collections.abc import Sequence

from engram.inference.extractive import ExtractiveSummarizer
from engram.recall.text.languages import language_of
from engram.recall.text.terms import ROW_MARKS_MIN, terms, words


def extractive() -> ExtractiveSummarizer:
    """Return the extractive summarizer."""
    return ExtractiveSummarizer(terms_of)


def terms_of(text: str) -> Sequence[int]:
    """Return the terms of a sentence, in its own language."""
    found = words(text)
    return terms(found, language_of(found, ROW_MARKS_MIN))
