"""The rows of a scope, laid out once for several searches."""

from collections.abc import Sequence

import numpy as np
import pytest
from numpy.testing import assert_array_equal

from engram.projections.as_of.reads import RecallIndexRewind
from engram.projections.primary.rows import RecallDelta
from engram.recall.index.as_of_index import view_index_as_of
from engram.recall.index.session import SessionIndex
from engram.recall.ranking import scope_rows as laying
from engram.recall.ranking.scope_rows import ScopeFrame, ScopeFrameCache, build_scope_frame
from tests.recall.conversation import build_index, make_message


def index_texts(texts: Sequence[str]) -> SessionIndex:
    return build_index([make_message(ordinal, text) for ordinal, text in enumerate(texts)])


def assert_same(one: ScopeFrame, other: ScopeFrame) -> None:
    for name in ("lengths", "flags", "episodes", "episode_lengths", "sizes"):
        assert_array_equal(getattr(one, name), getattr(other, name))
    for mine, theirs in zip(one.turns, other.turns, strict=True):
        assert_array_equal(np.asarray(mine), np.asarray(theirs))


@pytest.mark.parametrize("sessions", [1, 2])
def test_a_frame_is_cached_while_its_scope_is_unchanged(monkeypatch: pytest.MonkeyPatch, sessions: int) -> None:
    laid_out: list[int] = []

    def counted(indexes: Sequence[SessionIndex]) -> ScopeFrame:
        laid_out.append(len(indexes))
        return build_scope_frame(indexes)

    monkeypatch.setattr(laying, "build_scope_frame", counted)
    scope, frames = [index_texts(["a lake", "a violin"]), index_texts(["tea?", "yes"])][:sessions], ScopeFrameCache()

    assert frames(scope) is frames(scope)
    assert laid_out == [sessions]


def test_a_frame_includes_new_messages() -> None:
    first, second = index_texts(["a lake", "a violin"]), index_texts(["tea?"])
    frames = ScopeFrameCache()
    frames([first, second])
    frames([second])

    second.fold(RecallDelta([make_message(1, "with the sunset in the garden")], []))

    assert_same(frames([first, second]), build_scope_frame([first, second]))
    assert frames([first, second]).sizes == [2, 2]
    assert_same(frames([second]), build_scope_frame([second]))


def test_scopes_are_told_apart_by_their_sessions_and_their_order() -> None:
    sessions = [index_texts(["a lake"] * size) for size in (1, 2, 3, 4)]
    frames = ScopeFrameCache()

    for scope in (sessions, sessions[::-1], sessions[1:], sessions[:2], sessions, sessions[::-1]):
        assert_same(frames(scope), build_scope_frame(scope))


def test_an_as_of_frame_is_cached_apart_from_the_current_one() -> None:
    now, other = index_texts(["a lake", "tea?", "yes"]), index_texts(["a violin"])
    then = view_index_as_of(now, RecallIndexRewind(next_ordinal=2, hidden=[], vectors=[], models=frozenset()))
    frames = ScopeFrameCache()

    for _ in range(2):
        assert_same(frames([now, other]), build_scope_frame([now, other]))
        assert_same(frames([then, other]), build_scope_frame([index_texts(["a lake", "tea?"]), other]))
