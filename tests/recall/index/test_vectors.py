"""Vectors of a session's rows: kept as bytes, several a row, replaced, late, or missing."""

from collections.abc import Sequence

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from benchmarks.recall.ranking import rank_indexes
from engram.projections.primary.rows import RecallDelta
from engram.recall.index.embedding_spaces import to_vectors_by_space
from engram.recall.index.session import SessionIndex
from engram.recall.index.vectors import (
    BLOCK_BYTES,
    FLOAT_BYTES,
    FLOAT_CACHE_BYTES,
    FLOAT_CACHE_SESSION_BYTES_MIN,
    FLOAT_CACHE_SESSION_DIVISOR,
    RowVectors,
    empty_similarities,
    empty_vectors,
)
from engram.recall.ranking.bm25 import CELLS_MAX
from engram.recall.ranking.rank import parse_query
from engram.util.allocator import MMAP_BYTES_MIN
from tests.recall.conversation import build_index, compute_similarities, make_message, make_vector

EAST = np.array([1.0, 0.0], np.float32)
WIDTH = 64
BLOCK_ROWS = BLOCK_BYTES // (FLOAT_BYTES * WIDTH)


def build_index_with_rows(rows: int) -> SessionIndex:
    return build_index([make_message(ordinal, "x") for ordinal in range(rows)])


def cosines(index: SessionIndex) -> list[float | None]:
    compared = compute_similarities(index, to_vectors_by_space(EAST))
    return [
        round(cosine, 2) if has_vector else None
        for cosine, has_vector in zip(compared.cosines.tolist(), compared.has_vector.tolist(), strict=True)
    ]


@given(st.integers(1, 3 * BLOCK_ROWS), st.integers(0, 2**32 - 1))
def test_quantized_cosines_are_within_a_percent_of_floats(rows: int, seed: int) -> None:
    random = np.random.default_rng(seed)
    floats = random.normal(size=(rows, WIDTH)).astype(np.float32)
    floats /= np.linalg.norm(floats, axis=1, keepdims=True)
    query = floats[0]
    vectors = RowVectors(empty_vectors())

    vectors.replace(floats, np.arange(rows))
    compared = empty_similarities(rows)
    vectors.compute_similarities(query, compared)

    np.testing.assert_allclose(compared.cosines, floats @ query, atol=0.01)


@pytest.mark.slow
@given(
    st.lists(st.lists(st.integers(0, 40), min_size=1, max_size=60), min_size=2, max_size=8), st.integers(0, 2**32 - 1)
)
def test_cached_floats_give_the_same_cosines(changes: Sequence[Sequence[int]], seed: int) -> None:
    """To the bit: floats are kept of them then, while some are added, replaced and dropped."""
    random = np.random.default_rng(seed)
    width = FLOAT_CACHE_SESSION_BYTES_MIN // FLOAT_BYTES // 4  # they are cached from four vectors on
    vectors, query = RowVectors(empty_vectors()), random.normal(size=width).astype(np.float32)
    for rows in changes:
        vectors.replace(random.normal(size=(len(rows), width)).astype(np.float32), np.array(rows))
        repeated, once = empty_similarities(41), empty_similarities(41)
        for _ in range(3):
            vectors.compute_similarities(query, repeated)
        RowVectors(vectors.chunks).compute_similarities(query, once)

        np.testing.assert_array_equal(repeated.cosines, once.cosines)


@pytest.mark.parametrize("rows", [127, 128, 129, 1000])
def test_cached_floats_give_the_same_cosines_across_blocks(rows: int) -> None:
    random = np.random.default_rng(rows)
    vectors, query = RowVectors(empty_vectors()), random.normal(size=256).astype(np.float32)
    vectors.replace(random.normal(size=(rows, 256)).astype(np.float32), np.arange(rows))
    once, repeated = empty_similarities(rows), empty_similarities(rows)

    vectors.compute_similarities(query, once)
    vectors.compute_similarities(query, repeated)

    assert vectors.has_cached_floats
    np.testing.assert_array_equal(repeated.cosines, once.cosines)


def test_the_floats_of_a_short_session_are_not_cached() -> None:
    vectors = RowVectors(empty_vectors())
    vectors.replace(np.ones((2, WIDTH), np.float32), np.arange(2))

    for _ in range(2):
        vectors.compute_similarities(np.ones(WIDTH, np.float32), empty_similarities(2))

    assert not vectors.has_cached_floats


def test_the_float_cache_is_bounded_and_keeps_the_latest() -> None:
    rows = FLOAT_CACHE_BYTES // FLOAT_CACHE_SESSION_DIVISOR // FLOAT_BYTES // WIDTH
    searched = [RowVectors(empty_vectors()) for _ in range(FLOAT_CACHE_SESSION_DIVISOR + 1)]
    for vectors in searched:
        vectors.replace(np.ones((rows, WIDTH), np.float32), np.arange(rows))
        for _ in range(2):
            vectors.compute_similarities(np.ones(WIDTH, np.float32), empty_similarities(rows))

    assert [vectors.has_cached_floats for vectors in searched] == [False] + [True] * FLOAT_CACHE_SESSION_DIVISOR


def test_the_block_size_stays_below_the_mmap_threshold() -> None:
    assert max(BLOCK_BYTES, FLOAT_BYTES * CELLS_MAX) < MMAP_BYTES_MIN


def test_similarity_is_clamped_to_1_despite_quantization() -> None:
    direction = np.array([2.0, 1.0], np.float32) / np.sqrt(np.float32(5))
    index = build_index([make_message(0, "x")], [make_vector(0, direction.tolist())])

    [hit] = rank_indexes([index], parse_query("x", 0), lambda _: direction, 1)

    assert compute_similarities(index, to_vectors_by_space(direction)).cosines[0] > 1
    assert hit.similarity == 1


def test_a_row_is_as_near_as_its_nearest_chunk() -> None:
    index = build_index_with_rows(3)

    index.fold(
        RecallDelta(
            [], [make_vector(0, [0, 1]), make_vector(1, [-1, 0]), make_vector(1, [0.6, 0.8]), make_vector(2, [1, 0])]
        )
    )

    assert cosines(index) == [0.0, 0.6, 1.0]


def test_rows_without_a_vector_have_no_similarity() -> None:
    index = build_index_with_rows(3)

    index.fold(RecallDelta([], [make_vector(1, [1, 0])]))

    assert cosines(index) == [None, 1.0, None]


def test_as_many_vectors_as_rows_need_not_be_one_each() -> None:
    index = build_index_with_rows(2)

    index.fold(RecallDelta([], [make_vector(0, [1, 0]), make_vector(0, [0, 1])]))

    assert cosines(index) == [1.0, None]


def test_new_vectors_replace_old_ones() -> None:
    index = build_index_with_rows(3)
    index.fold(RecallDelta([], [make_vector(ordinal, [1, 0]) for ordinal in range(3)]))

    index.fold(RecallDelta([], [make_vector(1, [0, 1])]))

    assert cosines(index) == [1.0, 0.0, 1.0]


def test_new_vectors_replace_those_of_a_reopened_index() -> None:
    index = build_index_with_rows(2)
    index.fold(RecallDelta([], [make_vector(0, [1, 0]), make_vector(1, [1, 0])]))
    data = index.to_bytes()
    reopened = SessionIndex.from_bytes(data)

    reopened.fold(RecallDelta([], [make_vector(1, [0, 1])]))

    assert cosines(reopened) == [1.0, 0.0]
    assert cosines(SessionIndex.from_bytes(data)) == [1.0, 1.0]


def test_a_different_number_of_chunks_replaces_all_of_them() -> None:
    index = build_index_with_rows(3)
    index.fold(
        RecallDelta(
            [], [make_vector(0, [0, 1]), make_vector(1, [1, 0]), make_vector(1, [0, 1]), make_vector(2, [0, 1])]
        )
    )

    index.fold(RecallDelta([], [make_vector(1, [0, 1])]))
    assert cosines(index) == [0.0, 0.0, 0.0]

    index.fold(RecallDelta([], [make_vector(1, [0, 1]), make_vector(1, [1, 0])]))
    assert cosines(index) == [0.0, 1.0, 0.0]


def test_a_delta_may_repeat_old_vectors_before_new_ones() -> None:
    index = build_index_with_rows(4)
    index.fold(RecallDelta([], [make_vector(0, [1, 0]), make_vector(1, [1, 0])]))

    index.fold(RecallDelta([], [make_vector(1, [1, 0]), make_vector(2, [0, 1]), make_vector(3, [1, 0])]))

    assert cosines(index) == [1.0, 1.0, 0.0, 1.0]


def test_vectors_of_unknown_messages_are_left_alone() -> None:
    index = build_index([make_message(0, "x"), make_message(3, "x")])

    index.fold(RecallDelta([], [make_vector(0, [1, 0]), make_vector(2, [1, 0]), make_vector(7, [1, 0])]))

    assert cosines(index) == [1.0, None]


@pytest.mark.parametrize("broken", [[0.0, 0.0], [float("nan"), 1.0], [float("inf"), 0.0]])
def test_a_vector_without_a_direction_is_ignored(broken: list[float]) -> None:
    index = build_index_with_rows(2)
    index.fold(RecallDelta([], [make_vector(0, [1, 0])]))

    index.fold(RecallDelta([], [make_vector(0, broken), make_vector(1, broken)]))

    assert cosines(index) == [None, None]


def test_vectors_of_another_dimension_replace_all_others() -> None:
    index = build_index_with_rows(2)
    index.fold(RecallDelta([], [make_vector(0, [1, 0, 0]), make_vector(1, [1, 0, 0])]))
    assert cosines(index) == [None, None]

    index.fold(RecallDelta([], [make_vector(1, [1, 0])]))

    assert cosines(index) == [None, 1.0]


def test_of_mixed_widths_the_latest_counts() -> None:
    index = build_index_with_rows(2)

    index.fold(RecallDelta([], [make_vector(0, [1, 0, 0]), make_vector(1, [1, 0])]))

    assert cosines(index) == [None, 1.0]
