"""Vectors of a session's rows: kept as bytes, several a row, replaced, late, or missing."""

from collections.abc import Sequence

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.projections.primary.rows import RecallDelta
from engram.recall.index.embedding_spaces import by_space
from engram.recall.index.session import SessionIndex
from engram.recall.index.vectors import (
    BLOCK_BYTES,
    FLOAT_BYTES,
    WARM_BYTES,
    WARM_PART,
    RowVectors,
    no_chunks,
    none_known,
)
from engram.recall.ranking.bm25 import CELLS_MAX
from engram.recall.ranking.rank import rank, understand
from engram.util.allocator import MMAP_BYTES_MIN
from tests.recall.conversation import index_of, said, similarities, vector

EAST = np.array([1.0, 0.0], np.float32)
WIDTH = 64
BLOCK_ROWS = BLOCK_BYTES // (FLOAT_BYTES * WIDTH)


def talk(rows: int) -> SessionIndex:
    return index_of([said(ordinal, "x") for ordinal in range(rows)])


def cosines(index: SessionIndex) -> list[float | None]:
    found = similarities(index, by_space(EAST))
    return [
        round(cosine, 2) if known else None
        for cosine, known in zip(found.cosines.tolist(), found.known.tolist(), strict=True)
    ]


@given(st.integers(1, 3 * BLOCK_ROWS), st.integers(0, 2**32 - 1))
def test_bytes_are_as_near_as_floats_to_a_percent(rows: int, seed: int) -> None:
    random = np.random.default_rng(seed)
    floats = random.normal(size=(rows, WIDTH)).astype(np.float32)
    floats /= np.linalg.norm(floats, axis=1, keepdims=True)
    query = floats[0]
    vectors = RowVectors(no_chunks())

    vectors.replace(floats, np.arange(rows))
    found = none_known(rows)
    vectors.compare(query, found)

    np.testing.assert_allclose(found.cosines, floats @ query, atol=0.01)


@given(
    st.lists(st.lists(st.integers(0, 40), min_size=1, max_size=60), min_size=2, max_size=8), st.integers(0, 2**32 - 1)
)
def test_vectors_that_are_searched_again_and_again_are_as_near_as_the_first_time(
    changes: Sequence[Sequence[int]], seed: int
) -> None:
    """To the bit: floats are kept of them then, while some are added, replaced and dropped."""
    random = np.random.default_rng(seed)
    vectors, query = RowVectors(no_chunks()), random.normal(size=WIDTH).astype(np.float32)
    for rows in changes:
        vectors.replace(random.normal(size=(len(rows), WIDTH)).astype(np.float32), np.array(rows))
        again, once = none_known(41), none_known(41)
        for _ in range(3):
            vectors.compare(query, again)
        RowVectors(vectors.chunks).compare(query, once)

        np.testing.assert_array_equal(again.cosines, once.cosines)


@pytest.mark.parametrize("rows", [127, 128, 129, 1000])
def test_so_are_those_of_several_blocks(rows: int) -> None:
    random = np.random.default_rng(rows)
    vectors, query = RowVectors(no_chunks()), random.normal(size=256).astype(np.float32)
    vectors.replace(random.normal(size=(rows, 256)).astype(np.float32), np.arange(rows))
    once, again = none_known(rows), none_known(rows)

    vectors.compare(query, once)
    vectors.compare(query, again)

    assert vectors.is_warm
    np.testing.assert_array_equal(again.cosines, once.cosines)


def test_floats_are_kept_within_a_bound_and_of_what_was_searched_last() -> None:
    rows = WARM_BYTES // WARM_PART // FLOAT_BYTES // WIDTH
    searched = [RowVectors(no_chunks()) for _ in range(WARM_PART + 1)]
    for vectors in searched:
        vectors.replace(np.ones((rows, WIDTH), np.float32), np.arange(rows))
        for _ in range(2):
            vectors.compare(np.ones(WIDTH, np.float32), none_known(rows))

    assert [vectors.is_warm for vectors in searched] == [False] + [True] * WARM_PART


def test_what_a_search_works_on_at_once_is_no_new_memory_from_the_system() -> None:
    assert max(BLOCK_BYTES, FLOAT_BYTES * CELLS_MAX) < MMAP_BYTES_MIN


def test_a_text_is_no_nearer_to_itself_than_1_though_its_bytes_are_rounded_up() -> None:
    direction = np.array([2.0, 1.0], np.float32) / np.sqrt(np.float32(5))
    index = index_of([said(0, "x")], [vector(0, direction.tolist())])

    [found] = rank([index], understand("x", 0), lambda _: direction, 1)

    assert similarities(index, by_space(direction)).cosines[0] > 1
    assert found.similarity == 1


def test_a_row_is_as_near_as_its_nearest_chunk() -> None:
    index = talk(3)

    index.fold(RecallDelta([], [vector(0, [0, 1]), vector(1, [-1, 0]), vector(1, [0.6, 0.8]), vector(2, [1, 0])]))

    assert cosines(index) == [0.0, 0.6, 1.0]


def test_rows_without_a_vector_are_not_known() -> None:
    index = talk(3)

    index.fold(RecallDelta([], [vector(1, [1, 0])]))

    assert cosines(index) == [None, 1.0, None]


def test_as_many_vectors_as_rows_need_not_be_one_each() -> None:
    index = talk(2)

    index.fold(RecallDelta([], [vector(0, [1, 0]), vector(0, [0, 1])]))

    assert cosines(index) == [1.0, None]


def test_new_vectors_replace_old_ones() -> None:
    index = talk(3)
    index.fold(RecallDelta([], [vector(ordinal, [1, 0]) for ordinal in range(3)]))

    index.fold(RecallDelta([], [vector(1, [0, 1])]))

    assert cosines(index) == [1.0, 0.0, 1.0]


def test_new_vectors_replace_those_of_a_reopened_index() -> None:
    index = talk(2)
    index.fold(RecallDelta([], [vector(0, [1, 0]), vector(1, [1, 0])]))
    data = index.to_bytes()
    reopened = SessionIndex.from_bytes(data)

    reopened.fold(RecallDelta([], [vector(1, [0, 1])]))

    assert cosines(reopened) == [1.0, 0.0]
    assert cosines(SessionIndex.from_bytes(data)) == [1.0, 1.0]


def test_a_different_number_of_chunks_replaces_all_of_them() -> None:
    index = talk(3)
    index.fold(RecallDelta([], [vector(0, [0, 1]), vector(1, [1, 0]), vector(1, [0, 1]), vector(2, [0, 1])]))

    index.fold(RecallDelta([], [vector(1, [0, 1])]))
    assert cosines(index) == [0.0, 0.0, 0.0]

    index.fold(RecallDelta([], [vector(1, [0, 1]), vector(1, [1, 0])]))
    assert cosines(index) == [0.0, 1.0, 0.0]


def test_a_delta_may_repeat_old_vectors_before_new_ones() -> None:
    index = talk(4)
    index.fold(RecallDelta([], [vector(0, [1, 0]), vector(1, [1, 0])]))

    index.fold(RecallDelta([], [vector(1, [1, 0]), vector(2, [0, 1]), vector(3, [1, 0])]))

    assert cosines(index) == [1.0, 1.0, 0.0, 1.0]


def test_vectors_of_unknown_messages_are_left_alone() -> None:
    index = index_of([said(0, "x"), said(3, "x")])

    index.fold(RecallDelta([], [vector(0, [1, 0]), vector(2, [1, 0]), vector(7, [1, 0])]))

    assert cosines(index) == [1.0, None]


@pytest.mark.parametrize("broken", [[0.0, 0.0], [float("nan"), 1.0], [float("inf"), 0.0]])
def test_a_vector_without_a_direction_is_none(broken: list[float]) -> None:
    index = talk(2)
    index.fold(RecallDelta([], [vector(0, [1, 0])]))

    index.fold(RecallDelta([], [vector(0, broken), vector(1, broken)]))

    assert cosines(index) == [None, None]


def test_vectors_of_another_width_start_everything_again() -> None:
    index = talk(2)
    index.fold(RecallDelta([], [vector(0, [1, 0, 0]), vector(1, [1, 0, 0])]))
    assert cosines(index) == [None, None]

    index.fold(RecallDelta([], [vector(1, [1, 0])]))

    assert cosines(index) == [None, 1.0]


def test_of_mixed_widths_the_latest_counts() -> None:
    index = talk(2)

    index.fold(RecallDelta([], [vector(0, [1, 0, 0]), vector(1, [1, 0])]))

    assert cosines(index) == [None, 1.0]
