"""The fit of a message: how much better it matches the query than unrelated texts do. Pure.

A rank says which message fits best, not whether any does: one is always the nearest. The fit does. It is the sum of two parts: how many
deviations the cosine is above the mean cosine of this query and unrelated texts, and the general rarity of the words that query and
message share. So it means the same for every embedder and in a memory of any size.
"""

from collections.abc import Callable
from typing import Final

import numpy as np

from engram.projections.primary.rows import Space
from engram.recall.index.vectors import Floats as Vectors
from engram.recall.ranking.evidence import sums_at
from engram.recall.ranking.rank import Floats, ParsedQuery, Scored
from engram.recall.ranking.unrelated import OTHERS, PLACES, Usual, usual
from engram.recall.text.languages import ENGLISH, LATIN_END, language_of
from engram.recall.text.rarity import told_by
from engram.recall.text.terms import SINGLE_SCRIPT_START

COMMON_IDF: Final = 1.5
"""A word with a lower idf in the scope counts less, however rare it is in general: each line of a talk may name Ana."""

NEIGHBOUR_LENDS: Final = 0.5
"""Share of a message's fit that its neighbours in the episode get at least: an answer has few of its question's words."""

CHARACTER_TELLS: Final = 0.2
"""Share of its rarity that a single Chinese or Japanese character tells: unrelated texts share many, and related ones share pairs."""

LANGUAGE_WORDS: Final = 80
OTHER_LETTERS: Final = chr(LATIN_END)

Unrelated = Callable[[Space], Vectors | None]
"""Returns the vectors of `unrelated.TEXTS` by a model; None: it has not made them yet."""


def fits(scope: Scored, query: ParsedQuery, unrelated: Unrelated) -> Floats:
    """Return the fit of each row of a scope."""
    own = _by_meaning(scope, query, unrelated) + _by_words(scope, query)
    follows = scope.rows.follows
    lent = np.zeros(len(own))
    lent[1:] = own[:-1] * follows
    lent[:-1] = np.maximum(lent[:-1], own[1:] * follows)
    fit: Floats = np.maximum(own, NEIGHBOUR_LENDS * lent)
    return fit


def _by_words(scope: Scored, query: ParsedQuery) -> Floats:
    rarities = scope.term_idf.tolist()
    tells = [0.0] * len(rarities)
    for word, term in query.terms.items():
        slot = scope.slot_of[term]
        share = CHARACTER_TELLS if len(word) == 1 and word >= SINGLE_SCRIPT_START else 1.0
        tells[slot] = share * told_by(word) * min(1.0, rarities[slot] / COMMON_IDF)
    return sums_at(scope.found.rows, np.array(tells)[scope.found.slots], len(scope.scores))


def _by_meaning(scope: Scored, query: ParsedQuery, unrelated: Unrelated) -> Floats:
    cosines, known, spaces = scope.similarities
    usuals = _usual(scope, unrelated, _language_of(query))
    if len(usuals) == 1 and usuals[0].deviation > 0:
        far: Floats = (cosines - usuals[0].mean) / usuals[0].deviation
        return far if np.count_nonzero(known) == len(known) else far * known
    far = np.zeros(len(cosines))
    for number, (mean, deviation) in enumerate(usuals):
        if deviation > 0:
            own = known & (spaces == number)
            far[own] = (cosines[own] - mean) / deviation
    return far


def _language_of(query: ParsedQuery) -> str:
    """Return the language of a query, by its words, if there are texts in it; those in other letters have none of their own."""
    found = query.words[:LANGUAGE_WORDS]
    language = language_of(found, 1) if all(word[0] < OTHER_LETTERS for word in found) else OTHERS
    return language if language in PLACES and not (language == ENGLISH and query.is_foreign) else OTHERS


def _usual(scope: Scored, unrelated: Unrelated, language: str) -> list[Usual]:
    """Return what is usual for the vector of each model, in the order in which the similarities number them."""
    found = []
    for number, space in enumerate(sorted(scope.towards)):
        vectors = unrelated(space)
        if vectors is not None:
            found.append(usual(scope.towards[space], vectors, language))
            continue
        own = scope.similarities.cosines[scope.similarities.known & (scope.similarities.spaces == number)]
        found.append(Usual(float(own.mean()), float(own.std())) if len(own) else Usual(0.0, 0.0))
    return found
