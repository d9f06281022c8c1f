"""Finds the items that may be about a subject in other words: "I am allergic to cashews" for "nut allergy".

Words are compared one by one, since the vector of a whole message has little of a passing remark. This also finds the brother for
"sister", so these items are only shown, and never erased by default.
"""

from collections.abc import Collection, Mapping, Sequence
from heapq import nlargest
from typing import Final

import numpy as np

from engram.inference.builtin_embedder import get_builtin_embedder
from engram.recall.index.vectors import Floats
from engram.recall.mentions.items import Item
from engram.recall.mentions.subject import Sentence, split_sentences
from engram.recall.text.terms import STOP_WORDS, WORD_CHARS_MAX, split_words
from engram.recall.text.word_rarity import informativeness

RELATED_MAX: Final = 10
"""They are guesses, which somebody has to read."""

SIMILARITY_MIN: Final = 0.2
"""The least mean similarity of the subject's words, each to the nearest word of one sentence."""

EMBEDDED_WORDS_MAX: Final = 4_096
"""At a time, which bounds the memory for their vectors."""


def find_related(items: Sequence[Item], subject_words: Sequence[str]) -> dict[Item, Sentence]:
    """Return the nearest items, each with its nearest sentence."""
    words = [word for word in subject_words if word.isalpha()]
    if not words:
        return {}
    similarities = _compare_words({word for item in items for word in split_words(item.text)}, words)
    weights = np.array([1 + informativeness(word) for word in words])

    def score(sentence: Sentence) -> float:
        rows = [similarities[word] for word in similarities.keys() & sentence.words]
        return float(np.max(rows, axis=0) @ weights / weights.sum()) if rows else 0.0

    nearest = (
        (item, max(sentences, key=score))
        for item in items
        if not similarities.keys().isdisjoint(split_words(item.text)) and (sentences := split_sentences(item.text))
    )
    best = nlargest(RELATED_MAX, nearest, key=lambda pair: score(pair[1]))
    return {item: sentence for item, sentence in best if score(sentence) >= SIMILARITY_MIN}


def _compare_words(vocabulary: Collection[str], subject_words: Sequence[str]) -> Mapping[str, Floats]:
    """Return the words that are near any of the subject's, each with its similarity to all of these."""
    embedder = get_builtin_embedder()
    subject_vectors = embedder.embed(subject_words).T
    words = [
        word for word in vocabulary if word not in STOP_WORDS and len(word) <= WORD_CHARS_MAX and not word.isdigit()
    ]
    similarities: dict[str, Floats] = {}
    for start in range(0, len(words), EMBEDDED_WORDS_MAX):
        batch = words[start : start + EMBEDDED_WORDS_MAX]
        rows = embedder.embed(batch) @ subject_vectors
        similarities |= {batch[row]: rows[row] for row in np.flatnonzero(rows.max(axis=1) >= SIMILARITY_MIN)}
    return similarities
