"""Keeps a tool's call and its results together, and within their share. From the indexes alone. Pure.

An *action* is a call or a result. A call is indexed by the words of its name and arguments, up to a limit for each
message. It has no vector, and does not help to choose the sessions of a scope that is too wide. Whole turns, summaries
and notes have no calls.

A result is shown with its call, and parallel calls share a label with their results.
"""

from collections.abc import Iterable, Iterator
from typing import Final

import numpy as np
from msgspec.structs import replace

from engram.recall.index.session import HAS_CALL
from engram.recall.ranking.call_pairs import find_results
from engram.recall.ranking.candidates import RankedCandidates, SelectedRow
from engram.recall.ranking.rank import Booleans, Floats, top_k_positions
from engram.recall.ranking.timeline import Timeline

RESULTS_MAX: Final = 8
"""The results that a message with calls brings along."""

EXCHANGE_ACTIONS_MAX: Final = 8
"""The actions of its exchange that the best match brings along. The second best brings half as many."""

CALL_CHARACTERS: Final = 1_200
RESULT_CHARACTERS: Final = 400
"""A longer call or result is cut to the passage that matches."""

SHARE: Final = 1 / 4
"""Of the room for memories, for the actions after the first. They get more if the user's messages leave more."""

LINE_TOKENS: Final = 12
TOKENS_PER_TERM: Final = 2
CHARACTERS_PER_TOKEN: Final = 3
"""For the cost of a row before its text is read."""

GUESSED_CALLS_MAX: Final = 8
"""Only calls with short results are guessed, after all other guesses."""

GUESSED_RESULT_TERMS_MAX: Final = 20
"""So short a result says how a call ended. A longer one is a stranger's text, which only a match may bring."""


def select_rest_of_action(row: int, timeline: Timeline) -> list[SelectedRow]:
    """Return the call and the results that belong to a row, with that as their anchor."""
    call = row if timeline.frame.flags.item(row) & HAS_CALL else timeline.frame.find_call(row)
    if call is None:
        return []
    results = find_results(call, timeline)[:RESULTS_MAX]
    rows = [
        SelectedRow(call, "request", row, CALL_CHARACTERS),
        *(SelectedRow(result, "answer", row, RESULT_CHARACTERS) for result in results),
    ]
    return [each for each in rows if each.row != row]


def select_actions_of_exchange(row: int, rank: int, candidates: RankedCandidates) -> Iterator[list[SelectedRow]]:
    """Yield the actions between a request and the next that match best, with a row of that exchange as their anchor."""
    timeline = candidates.timeline
    frame = timeline.frame
    session = timeline.find_session_rows(row)
    is_inside = frame.is_action & (frame.requests == frame.requests[row])
    rows = session.start + np.flatnonzero(is_inside[session.start : session.stop])
    taken: set[int] = set()
    for best in rows[top_k_positions(candidates.scope.scores[rows], EXCHANGE_ACTIONS_MAX // rank)].tolist():
        if best not in taken:
            own = SelectedRow(best, "answer", row, CALL_CHARACTERS if frame.has_call[best] else RESULT_CHARACTERS)
            action = [
                own,
                *(replace(each, reason="answer", anchor=row) for each in select_rest_of_action(best, timeline)),
            ]
            taken.update(each.row for each in action)
            yield action


def mark_guessed_calls(timeline: Timeline, is_eligible: Booleans, scores: Floats | None) -> Booleans:
    """Return which of the eligible calls may be guessed. Without scores to choose by, that is none of many."""
    calls = np.flatnonzero(is_eligible & timeline.frame.is_action & timeline.frame.has_call)
    is_guessed = np.zeros_like(is_eligible)
    if len(calls) > GUESSED_CALLS_MAX:
        if scores is None:
            return is_guessed
        calls = calls[top_k_positions(scores[calls], GUESSED_CALLS_MAX)]
    for call in calls.tolist():
        is_guessed[call] = (timeline.term_counts[find_results(call, timeline)] <= GUESSED_RESULT_TERMS_MAX).all()
    return is_guessed


class ActionBudget:
    """The tokens that actions may take, of the room for one context's memories."""

    def __init__(self, candidates: RankedCandidates, room: int) -> None:
        timeline = candidates.timeline
        user_tokens = (LINE_TOKENS + TOKENS_PER_TERM * timeline.term_counts[candidates.by_user]).sum()
        self._timeline = timeline
        self._remaining_tokens = max(SHARE * room, room - float(user_tokens))
        self._rows: set[int] = set()

    def take(self, rows: Iterable[SelectedRow]) -> bool:
        """Count the rows if they all fit or are the first, and return whether they do."""
        new = {each.row: each for each in rows if each.row not in self._rows}
        tokens = sum(map(self._estimate_tokens, new.values()))
        if new and self._rows and tokens > self._remaining_tokens:
            return False
        self._rows.update(new)
        self._remaining_tokens -= tokens
        return True

    def _estimate_tokens(self, selected: SelectedRow) -> float:
        whole = TOKENS_PER_TERM * self._timeline.term_count(selected.row)
        return LINE_TOKENS + min(whole, (selected.characters_max or 0) / CHARACTERS_PER_TOKEN)
