"""Chooses the notes that the model is shown with a batch. It can replace only these, so they are the ones that the batch could change."""

import math
from collections import Counter
from collections.abc import Sequence
from itertools import chain, compress
from typing import Final

import numpy as np
from numpy.typing import NDArray

from engram.inference.builtin_embedder import get_builtin_embedder
from engram.learning.notes import NoteSet, StoredNote
from engram.learning.prompt import KNOWN_NOTES_MAX, Turn, count_tokens
from engram.recall.context.kinds.profile import PREFIX_TOKENS
from engram.recall.context.packing.budget_fill import PROFILE_TOKENS_MAX
from engram.recall.text.languages import detect_language
from engram.recall.text.terms import hash_terms, split_words

SIMILAR_PER_MESSAGE: Final = 3
"""By words, and as many by meaning. A batch of few messages gets more, up to `SIMILAR_MAX`: one change can end many notes."""

SIMILAR_MAX: Final = 20
CHANGING_RELATIONS: Final = frozenset({"lives_in", "works_at", "works_as"})
DETAILS_MAX: Final = 12
WISHES_MAX: Final = 8
NEWEST_MAX: Final = 5
"""Plans change soon after they are made, often in words that name nothing: "it's off"."""

NUMBER_TOKENS: Final = 3
"""Of a known note's line, beside its text."""


def select_known_notes(notes: NoteSet, turns: Sequence[Turn], tokens_max: int) -> Sequence[StoredNote]:
    """Return current notes, oldest first: those in every context, since any news can end them, those like a message, and the newest.

    It embeds every note, so call it in a thread.
    """
    current = [stored for stored in notes.notes if notes.is_current(stored)]
    standing = [*_take(notes.rank_for_profile(), PROFILE_TOKENS_MAX, PREFIX_TOKENS), *notes.wishes()[:WISHES_MAX]]
    standing_ids = {stored.note_id for stored in standing}
    is_rest = np.array([stored.note_id not in standing_ids for stored in current], bool)
    rest = list(compress(current, is_rest))
    similar: list[StoredNote] = []
    details: list[StoredNote] = []
    if len(rest) > NEWEST_MAX:
        scores = _score_notes(current, turns)
        similar = _take_best(rest, scores[:, is_rest], SIMILAR_MAX // len(scores))[: max(SIMILAR_MAX, 2 * len(turns))]
        # A move or a new job also ends details that share no word with it.
        kinds = {each.note.kind for each in _take_best(current, scores) if each.note.relation in CHANGING_RELATIONS}
        details = [stored for stored in reversed(rest) if stored.note.kind in kinds]
    # Where tokens are short, the best matches count more than the end of the profile.
    candidates = chain(similar[: 2 * len(turns)], standing, rest[::-1][:NEWEST_MAX], details[:DETAILS_MAX], similar)
    unique = list({stored.note_id: stored for stored in candidates}.values())[:KNOWN_NOTES_MAX]
    return sorted(_take(unique, tokens_max, NUMBER_TOKENS), key=lambda stored: stored.order)


def _take(notes: Sequence[StoredNote], tokens_max: int, line_tokens: int) -> Sequence[StoredNote]:
    total_tokens = 0
    for count, stored in enumerate(notes):
        total_tokens += line_tokens + count_tokens(stored.note.text)
        if total_tokens > tokens_max:
            return notes[:count]
    return notes


def _take_best(notes: Sequence[StoredNote], scores: NDArray[np.float64], per_row: int = 0) -> list[StoredNote]:
    """Return the best notes of each row of scores: the first of every row before the second, the newer of two equal ones."""
    best = np.argsort(scores, axis=1, kind="stable")[:, ::-1][:, : max(per_row, SIMILAR_PER_MESSAGE)]
    positions = [int(position) for column in best.T for row, position in enumerate(column) if scores[row, position] > 0]
    return [notes[position] for position in dict.fromkeys(positions)]


def _score_notes(notes: Sequence[StoredNote], turns: Sequence[Turn]) -> NDArray[np.float64]:
    """Return how much each note resembles each message: a row for each message by words, then one for each by meaning."""
    keys = [" ".join((stored.note.text, *stored.note.cues)) for stored in notes]
    texts = [f"{turn.user_text} {turn.assistant_text}" for turn in turns]
    embedder = get_builtin_embedder()
    by_meaning = embedder.embed([turn.user_text for turn in turns]) @ embedder.embed(keys).T
    return np.concatenate([_score_words(texts, keys), by_meaning], dtype=np.float64)


def _score_words(texts: Sequence[str], keys: Sequence[str]) -> list[list[float]]:
    """Return for each text and each key the rarity of the terms that both have."""
    language = detect_language(split_words(" ".join(texts)), 1)
    key_terms = [set(hash_terms(split_words(key), language)) for key in keys]
    counts = Counter(chain.from_iterable(key_terms))
    text_terms = [set(hash_terms(split_words(text), language)) for text in texts]
    return [
        [sum(math.log(1 + len(keys) / counts[term]) for term in terms & each) for each in key_terms]
        for terms in text_terms
    ]
