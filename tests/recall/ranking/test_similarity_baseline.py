"""What is typical among the users' messages, and which of them resemble one another."""

from collections.abc import Sequence

import numpy as np
import pytest

from engram.projections.primary.rows import EmbeddingSpace
from engram.recall.index.session import SessionIndex
from engram.recall.ranking.scope_rows import build_scope_frame
from engram.recall.ranking.similarity_baseline import (
    LATEST_ROWS,
    Baseline,
    build_baseline,
    compute_redundancy,
    select_baseline_rows,
)
from engram.recall.ranking.timeline import Timeline
from tests.recall.conversation import build_index, make_message, make_vector
from tests.recall.rows import session

EAST, NORTH, NORTH_EAST = (1.0, 0.0), (0.0, 1.0), (0.6, 0.8)


def index_with(directions: Sequence[Sequence[float]], key: int = 1) -> SessionIndex:
    messages = [make_message(n, f"session{key} word{n}", session_key=key) for n in range(len(directions))]
    return build_index(messages, [make_vector(n, direction) for n, direction in enumerate(directions)])


def make_timeline(*indexes: SessionIndex) -> Timeline:
    return Timeline([session(key) for key in range(1, len(indexes) + 1)], indexes, build_scope_frame(indexes))


def make_baseline(*indexes: SessionIndex, candidates: Sequence[int] = (0,), model: str = "") -> Baseline | None:
    timeline = make_timeline(*indexes)
    compared = select_baseline_rows(timeline, timeline.by_user)
    return build_baseline(indexes, EmbeddingSpace(model, 2), compared, np.array(candidates))


def test_a_message_like_most_others_is_typical() -> None:
    computed = make_baseline(index_with([EAST] * 9), index_with([NORTH], key=2))

    assert computed is not None
    common, rare = computed.typicality[computed.rows.searchsorted([0, 9])]
    assert rare < 0 < common


def test_messages_are_compared_across_sessions() -> None:
    computed = make_baseline(index_with([NORTH, EAST, NORTH]), index_with([EAST, NORTH_EAST], key=2))

    assert computed is not None
    assert computed.compute_cosines(np.array([0]), np.array([1, 3, 4])).argmax() == 2


@pytest.mark.slow
def test_a_large_scope_gives_its_latest_rows_and_the_candidates() -> None:
    size = 2 * LATEST_ROWS + 10

    computed = make_baseline(index_with([NORTH] * 5), index_with([EAST] * size, key=2), candidates=[3])

    assert computed is not None
    assert computed.rows.tolist() == [3, *range(5 + size - LATEST_ROWS, 5 + size)]
    assert computed.vectors[0].tolist() == pytest.approx(NORTH)


def test_of_repeats_only_the_last_is_compared_with() -> None:
    timeline = make_timeline(
        build_index([*(make_message(n, f"the nightly build {n} passed") for n in range(3)), make_message(3, "tea")])
    )

    assert select_baseline_rows(timeline, timeline.by_user).tolist() == [False, False, True, True]


def test_without_vectors_of_the_model_there_is_no_baseline() -> None:
    assert make_baseline(index_with([EAST]), model="another") is None


@pytest.mark.slow
def test_a_message_is_redundant_by_others_and_not_by_itself_also_if_it_is_older_than_the_baseline() -> None:
    index = index_with([EAST, (0.0, -1.0), *[EAST, NORTH] * LATEST_ROWS, (-1.0, 0.0)])
    rows = np.array([0, 1, len(index) - 1])

    old_common, old_rare, new_rare = compute_redundancy(
        make_baseline(index, candidates=[5]), make_timeline(index), rows, 1
    )

    assert old_common == pytest.approx(1, abs=0.01)
    assert max(old_rare, new_rare) < 0.7
