"""Selects the user's messages of the period that a request names, spread over their chats. From the indexes alone. Pure."""

from collections.abc import Sequence
from typing import Final

import numpy as np

from engram.recall.context.selection.actions import CHARACTERS_PER_TOKEN
from engram.recall.context.selection.guess_ranking import ANSWER_CHARACTERS, USER_CHARACTERS, score_guesses
from engram.recall.ranking.candidates import RankedCandidates, SelectedRow
from engram.recall.ranking.scope_rows import Booleans

MESSAGES_MIN: Final = 16
MESSAGE_TOKENS: Final = 125
"""A period gets one message for so many tokens of the budget, ..."""

SHORT_LINE_TOKENS: Final = 16
"""... or as many short ones as fill the room of guesses, ..."""

ANSWERED_MAX: Final = 4
"""... and their answers if it has no more messages than this."""


def order_period(candidates: RankedCandidates, marked: Booleans) -> list[int]:
    """Return the marked rows: the best of each episode, then the second best of each, and so on."""
    (rows,) = marked.nonzero()
    if not len(rows):
        return []
    frame = candidates.timeline.frame
    best_first = rows[np.lexsort((-frame.whens_ms[rows], -score_guesses(candidates, rows)[rows]))]
    by_episode = np.argsort(frame.episodes[best_first], kind="stable")
    episodes = frame.episodes[best_first[by_episode]]
    turns = np.empty(len(rows), np.intp)
    turns[by_episode] = np.arange(len(rows)) - episodes.searchsorted(episodes)
    ordered: list[int] = best_first[np.argsort(turns, kind="stable")].tolist()
    return ordered


def select_period(
    candidates: RankedCandidates, rows: Sequence[int], max_tokens: int, guess_tokens: int
) -> list[SelectedRow]:
    """Return the first of the ordered `rows`. Where the chats are many, a long message is cut so that each has room."""
    timeline = candidates.timeline
    rows = rows[: max(MESSAGES_MIN, max_tokens // MESSAGE_TOKENS, guess_tokens // SHORT_LINE_TOKENS)]
    episode_count = len({timeline.frame.episodes.item(row) for row in rows})
    share = CHARACTERS_PER_TOKEN * (guess_tokens or max_tokens) // max(episode_count, 1)
    selected = [SelectedRow(row, "time", None, min(max(share, ANSWER_CHARACTERS), USER_CHARACTERS)) for row in rows]
    if len(rows) > ANSWERED_MAX and not candidates.is_about_assistant:
        return selected
    answers = [(timeline.find_answer(row), row) for row in rows]
    return selected + [SelectedRow(answer, "answer", row, ANSWER_CHARACTERS) for answer, row in answers if answer]
