"""The rows of a scope, laid out once for several searches."""

from collections.abc import Sequence

import numpy as np
import pytest
from numpy.testing import assert_array_equal

from engram.projections.as_of.reads import Cut
from engram.projections.primary.rows import RecallDelta
from engram.recall.index.as_of_index import as_it_was
from engram.recall.index.session import SessionIndex
from engram.recall.ranking import scope_rows as laying
from engram.recall.ranking.scope_rows import Frame, Frames, frame
from tests.recall.conversation import index_of, said


def talk(texts: Sequence[str]) -> SessionIndex:
    return index_of([said(ordinal, text) for ordinal, text in enumerate(texts)])


def assert_same(one: Frame, other: Frame) -> None:
    for name in ("lengths", "flags", "episodes", "episode_lengths", "sizes"):
        assert_array_equal(getattr(one, name), getattr(other, name))
    for mine, theirs in zip(one.turns, other.turns, strict=True):
        assert_array_equal(np.asarray(mine), np.asarray(theirs))


@pytest.mark.parametrize("sessions", [1, 2])
def test_a_scope_is_laid_out_once_while_nothing_is_said_in_it(monkeypatch: pytest.MonkeyPatch, sessions: int) -> None:
    laid_out: list[int] = []

    def counted(indexes: Sequence[SessionIndex]) -> Frame:
        laid_out.append(len(indexes))
        return frame(indexes)

    monkeypatch.setattr(laying, "frame", counted)
    scope, frames = [talk(["a lake", "a violin"]), talk(["tea?", "yes"])][:sessions], Frames()

    assert frames(scope) is frames(scope)
    assert laid_out == [sessions]


def test_what_is_said_since_is_in_it() -> None:
    first, second = talk(["a lake", "a violin"]), talk(["tea?"])
    frames = Frames()
    frames([first, second])
    frames([second])

    second.fold(RecallDelta([said(1, "with the sunset in the garden")], []))

    assert_same(frames([first, second]), frame([first, second]))
    assert frames([first, second]).sizes == [2, 2]
    assert_same(frames([second]), frame([second]))


def test_scopes_are_told_apart_by_their_sessions_and_their_order() -> None:
    sessions = [talk(["a lake"] * size) for size in (1, 2, 3, 4)]
    frames = Frames()

    for scope in (sessions, sessions[::-1], sessions[1:], sessions[:2], sessions, sessions[::-1]):
        assert_same(frames(scope), frame(scope))


def test_a_scope_as_it_was_is_told_from_what_it_is_now() -> None:
    now, other = talk(["a lake", "tea?", "yes"]), talk(["a violin"])
    then = as_it_was(now, Cut(next_ordinal=2, hidden=[], vectors=[], models=frozenset()))
    frames = Frames()

    for _ in range(2):
        assert_same(frames([now, other]), frame([now, other]))
        assert_same(frames([then, other]), frame([talk(["a lake", "tea?"]), other]))
