"""Finds the items that may be about a subject in other words: "I am allergic to cashews" for "nut allergy".

Words are compared one by one, since the vector of a whole message has little of a passing remark. This also finds the brother for
"sister", so these items are only shown, and never erased by default.
"""

from collections.abc import Collection, Mapping, Sequence
from heapq import nlargest
from itertools import batched
from operator import itemgetter
from typing import Final

import numpy as np

from engram.inference.builtin_embedder import get_builtin_embedder
from engram.recall.index.vectors import Floats
from engram.recall.mentions.items import Item
from engram.recall.mentions.subject import Sentence, split_sentences
from engram.recall.mentions.vocabulary import Vocabulary
from engram.recall.text.terms import STOP_WORDS, WORD_CHARS_MAX
from engram.recall.text.word_rarity import informativeness

RELATED_MAX: Final = 10
"""They are guesses, which somebody has to read."""

SIMILARITY_MIN: Final = 0.2
"""The least mean similarity of the subject's words, each to the nearest word of one sentence."""

EMBEDDED_WORDS_MAX: Final = 4_096
"""At a time, which bounds the memory for their vectors."""


def find_related(items: Collection[Item], vocabulary: Vocabulary, subject_words: Sequence[str]) -> dict[Item, Sentence]:
    """Return the nearest of some items of a vocabulary, each with its nearest sentence."""
    words = [word for word in subject_words if word.isalpha()]
    if not words:
        return {}
    similarities = _compare_words(vocabulary.tokens_by_word, words)
    weights = np.array([1 + informativeness(word) for word in words])

    def score(sentence: Sentence) -> float:
        rows = [similarities[word] for word in similarities.keys() & sentence.words]
        return float(np.max(rows, axis=0) @ weights / weights.sum()) if rows else 0.0

    columns = ({word: row[column] for word, row in similarities.items()} for column in range(len(words)))
    bounds = (
        weights @ [vocabulary.find_best_scores(each) for each in columns] / weights.sum()
    )  # no sentence beats its item
    best: list[tuple[float, Item, Sentence]] = []
    for position in np.argsort(-bounds, kind="stable"):
        if bounds[position] < (best[-1][0] + 1e-6 if len(best) == RELATED_MAX else SIMILARITY_MIN):
            break  # also at a tie, which rounding may hide
        vocabulary.check_cancelled()
        item = vocabulary.items[position]
        sentence = max(split_sentences(item.text), key=score, default=None) if item in items else None
        if sentence is not None and score(sentence) >= SIMILARITY_MIN:
            best = nlargest(RELATED_MAX, [*best, (score(sentence), item, sentence)], key=itemgetter(0))
    return {item: sentence for _, item, sentence in best}


def _compare_words(vocabulary: Collection[str], subject_words: Sequence[str]) -> Mapping[str, Floats]:
    """Return the words that are near any of the subject's, each with its similarity to all of these."""
    embedder = get_builtin_embedder()
    subject_vectors = embedder.embed(subject_words).T
    words = [
        word for word in vocabulary if word not in STOP_WORDS and len(word) <= WORD_CHARS_MAX and not word.isdigit()
    ]
    similarities: dict[str, Floats] = {}
    for batch in batched(words, EMBEDDED_WORDS_MAX, strict=False):
        rows = embedder.embed(batch) @ subject_vectors
        similarities |= {batch[row]: rows[row] for row in np.flatnonzero(rows.max(axis=1) >= SIMILARITY_MIN)}
    return similarities
