"""What is typical among the users' messages, and which of them resemble one another."""

from collections.abc import Sequence

import numpy as np
import pytest

from engram.projections.primary.rows import Space
from engram.recall.index.session import SessionIndex
from engram.recall.ranking.baseline import LATEST_ROWS, Baseline, baseline_of, baseline_rows
from engram.recall.ranking.scope_rows import frame
from engram.recall.ranking.timeline import Timeline
from tests.recall.conversation import index_of, said, vector
from tests.recall.rows import session

EAST, NORTH, NORTH_EAST = (1.0, 0.0), (0.0, 1.0), (0.6, 0.8)


def index_with(directions: Sequence[Sequence[float]], key: int = 1) -> SessionIndex:
    messages = [said(n, f"session{key} word{n}", session_key=key) for n in range(len(directions))]
    return index_of(messages, [vector(n, direction) for n, direction in enumerate(directions)])


def timeline_of(*indexes: SessionIndex) -> Timeline:
    return Timeline([session(key) for key in range(1, len(indexes) + 1)], indexes, frame(indexes))


def baseline(*indexes: SessionIndex, candidates: Sequence[int] = (0,), model: str = "") -> Baseline | None:
    timeline = timeline_of(*indexes)
    compared = baseline_rows(timeline, timeline.by_user)
    return baseline_of(indexes, timeline, Space(model, 2), compared, np.array(candidates))


def test_a_message_like_most_others_is_typical() -> None:
    found = baseline(index_with([EAST] * 9), index_with([NORTH], key=2))

    assert found is not None
    common, rare = found.typicality_of(np.array([0, 9]))
    assert rare < 0 < common


def test_the_most_similar_messages_are_found_across_sessions_among_the_marked_ones() -> None:
    found = baseline(index_with([NORTH, EAST, NORTH]), index_with([EAST, NORTH_EAST], key=2))

    assert found is not None
    assert [row for row, _ in found.most_similar(0, np.array([False, True, False, True, True]), 1)] == [4]


def test_a_large_scope_gives_its_latest_rows_and_the_candidates() -> None:
    size = 2 * LATEST_ROWS + 10

    found = baseline(index_with([NORTH] * 5), index_with([EAST] * size, key=2), candidates=[3])

    assert found is not None
    assert found.rows.tolist() == [3, *range(5 + size - LATEST_ROWS, 5 + size)]
    assert found.vectors[0].tolist() == pytest.approx(NORTH)


def test_of_repeats_only_the_last_is_compared_with() -> None:
    timeline = timeline_of(index_of([*(said(n, f"the nightly build {n} passed") for n in range(3)), said(3, "tea")]))

    assert baseline_rows(timeline, timeline.by_user).tolist() == [False, False, True, True]


def test_without_vectors_of_the_model_there_is_no_baseline() -> None:
    assert baseline(index_with([EAST]), model="another") is None
