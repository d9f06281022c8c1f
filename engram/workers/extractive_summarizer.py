"""The summarizer that needs no model, with the words and languages that searches know."""

from collections.abc import Sequence

from engram.inference.extractive import ExtractiveSummarizer
from engram.recall.text.languages import detect_language
from engram.recall.text.terms import ROW_MARKERS_MIN, hash_terms, split_words


def create_extractive_summarizer() -> ExtractiveSummarizer:
    """Return the extractive summarizer."""
    return ExtractiveSummarizer(extract_terms)


def extract_terms(text: str) -> Sequence[int]:
    """Return the terms of a sentence, in its own language."""
    sentence_words = split_words(text)
    return hash_terms(sentence_words, detect_language(sentence_words, ROW_MARKERS_MIN))
