"""Vectors of several makers in one index: never compared with one another, put on a common scale."""

import itertools

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from benchmarks.recall.ranking import rank_indexes
from engram.projections.as_of.reads import RecallIndexRewind
from engram.projections.primary.rows import EmbeddingSpace, RecallDelta
from engram.recall.index.as_of_index import view_index_as_of
from engram.recall.index.embedding_spaces import DEVIATIONS_MAX, MultiModelVectors, normalize_across_models
from engram.recall.index.session import SessionIndex
from engram.recall.index.vectors import Similarities
from engram.recall.ranking.rank import parse_query
from tests.recall.conversation import START_MS, build_index, compute_similarities, make_message, make_vector

OLD, NEW, WIDE = EmbeddingSpace("old", 2), EmbeddingSpace("new", 2), EmbeddingSpace("wide", 3)
EAST, NORTH = np.array([1, 0], np.float32), np.array([0, 1], np.float32)
UP = np.array([0, 0, 1], np.float32)


def build_two_model_index() -> SessionIndex:
    """Return rows 0 and 2 by one maker, 1 by another one, 3 by nobody."""
    messages = [make_message(ordinal, f"word{ordinal}") for ordinal in range(4)]
    return build_index(
        messages, [make_vector(0, [1, 0], "old"), make_vector(1, [1, 0], "new"), make_vector(2, [0, 1], "old")]
    )


def test_a_row_is_compared_only_with_the_query_vector_of_its_model() -> None:
    compared = compute_similarities(build_two_model_index(), {OLD: EAST, NEW: NORTH})

    assert compared.cosines.tolist() == pytest.approx([1, 0, 0, 0], abs=0.01)
    assert compared.has_vector.tolist() == [True, True, True, False]


def test_rows_of_a_model_without_query_vector_have_no_similarity() -> None:
    compared = compute_similarities(build_two_model_index(), {NEW: EAST})

    assert compared.has_vector.tolist() == [False, True, False, False]
    assert compared.cosines.tolist() == pytest.approx([0, 1, 0, 0], abs=0.01)


def test_new_vectors_replace_those_of_another_model() -> None:
    index = build_two_model_index()

    index.fold(RecallDelta([], [make_vector(0, [0, 0, 1], "wide")]))
    compared = compute_similarities(index, {OLD: EAST, NEW: EAST, WIDE: UP})

    assert sorted(index.chunks) == [NEW, OLD, WIDE]
    assert compared.cosines.tolist() == pytest.approx([1, 1, 0, 0], abs=0.01)
    assert not compute_similarities(index, {OLD: EAST}).has_vector[0]


def test_the_old_model_is_dropped_once_all_rows_are_reembedded() -> None:
    index = build_two_model_index()

    index.fold(RecallDelta([], [make_vector(ordinal, [0, 1], "new") for ordinal in range(4)]))

    assert list(index.chunks) == [NEW]
    assert compute_similarities(index, {NEW: NORTH}).has_vector.all()


def test_the_later_vector_wins_when_a_delta_has_two_models() -> None:
    index = build_index([make_message(0, "a")], [make_vector(0, [1, 0], "old"), make_vector(0, [0, 1], "new")])

    assert list(index.chunks) == [NEW]


def test_a_serialized_index_keeps_its_models() -> None:
    index = build_two_model_index()

    reopened = SessionIndex.from_bytes(index.to_bytes())

    assert sorted(reopened.chunks) == [NEW, OLD]
    query = {OLD: EAST, NEW: NORTH}
    assert compute_similarities(reopened, query).cosines.tolist() == compute_similarities(index, query).cosines.tolist()


@pytest.mark.slow
@given(st.permutations(range(12)), st.integers(1, 12))
def test_the_order_of_reembedding_does_not_matter(order: list[int], count: int) -> None:
    messages = [make_message(ordinal, f"word{ordinal}") for ordinal in range(12)]
    step = build_index(messages, [make_vector(ordinal, [1, ordinal], "old") for ordinal in range(12)])
    moved = order[:count]

    for ordinal in moved:
        step.fold(RecallDelta([], [make_vector(ordinal, [ordinal, 1, 1], "wide")]))
    stay = [make_vector(ordinal, [1, ordinal], "old") for ordinal in range(12) if ordinal not in moved]
    at_once = build_index(messages, stay + [make_vector(ordinal, [ordinal, 1, 1], "wide") for ordinal in moved])

    assert step.to_bytes() == at_once.to_bytes()


def test_an_as_of_index_has_the_vectors_and_models_of_that_time() -> None:
    index = build_index(
        [make_message(0, "a"), make_message(1, "b")], [make_vector(0, [0, 0, 1], "wide"), make_vector(1, [1, 0], "old")]
    )
    cut = RecallIndexRewind(2, [0], [make_vector(0, [0, 1], "old")], frozenset({"old"}))

    then = compute_similarities(view_index_as_of(index, cut), {OLD: NORTH, WIDE: UP})

    assert then.cosines.tolist() == pytest.approx([1, 0], abs=0.01)


def normalize(cosines: list[float], spaces: list[int]) -> list[float]:
    has_vector = np.array([space >= 0 for space in spaces])
    numbers = np.maximum(np.array(spaces), 0).astype(np.uint8)
    scores: list[float] = normalize_across_models(
        Similarities(np.array(cosines, np.float32), has_vector, numbers)
    ).tolist()
    return scores


def test_cosines_of_a_single_model_are_not_normalized() -> None:
    assert normalize([0.5, 0.25, 0.0], [0, 0, -1]) == [0.5, 0.25, 0.0]
    assert normalize([0.5, 0.25, 0.0], [1, 1, -1]) == [0.5, 0.25, 0.0]


def test_a_model_with_high_cosines_has_no_advantage() -> None:
    shy, keen = [0.0, 0.1, 0.2, 0.5] * 10, [0.7, 0.71, 0.72, 0.75] * 10

    scores = normalize(shy + keen, [0] * 40 + [1] * 40)

    assert scores[3] > scores[40]
    assert scores[43] > scores[0]
    assert scores[3] > scores[42]


def test_the_first_reembedded_row_does_not_count_as_average() -> None:
    scores = normalize([0.1, 0.0, 0.2, 0.1, 0.9], [0, 0, 0, 0, 1])

    assert scores[4] == max(scores)
    assert scores[4] > 1


@given(st.lists(st.tuples(st.floats(-1, 1, width=32), st.integers(-1, 2)), min_size=1, max_size=30))
def test_normalized_scores_are_bounded_and_keep_each_models_order(rows: list[tuple[float, int]]) -> None:
    cosines = [cosine if space >= 0 else 0.0 for cosine, space in rows]
    spaces = [space for _, space in rows]

    scores = normalize(cosines, spaces)

    assert all(np.isfinite(scores))
    assert all(abs(value) <= DEVIATIONS_MAX for value in scores)
    assert all(value == 0 for value, space in zip(scores, spaces, strict=True) if space < 0)
    for maker in range(3):
        own = sorted(
            (cosines[position], scores[position]) for position in range(len(rows)) if spaces[position] == maker
        )
        assert all(lower[1] <= higher[1] + 1e-6 for lower, higher in itertools.pairwise(own))


def test_one_outlier_does_not_flatten_the_other_scores() -> None:
    scores = normalize([0.0] * 60 + [1.0] + [0.0, 0.1] * 10, [0] * 61 + [1] * 20)

    assert scores[60] == 4


def test_an_as_of_index_has_no_vector_for_a_row_that_was_pending() -> None:
    index = build_index(
        [make_message(0, "a"), make_message(1, "b")], [make_vector(0, [0, 0, 1], "wide"), make_vector(1, [1, 0], "old")]
    )

    then = compute_similarities(
        view_index_as_of(index, RecallIndexRewind(2, [0], [], frozenset())), {OLD: NORTH, WIDE: UP}
    )

    assert then.has_vector.tolist() == [False, True]


def test_rows_of_both_models_are_found_by_meaning() -> None:
    messages = [make_message(ordinal, f"word{ordinal}") for ordinal in range(20)]
    vectors = [make_vector(ordinal, [1, 0] if ordinal == 3 else [0, 1], "old") for ordinal in range(10)]
    vectors += [make_vector(ordinal, [0, 0, 1] if ordinal == 15 else [0, 1, 0], "wide") for ordinal in range(10, 20)]

    hits = rank_indexes(
        [build_index(messages, vectors)], parse_query("elsewhere", START_MS), lambda _: {OLD: EAST, WIDE: UP}, 2
    )

    assert {row.ordinal for row in hits} == {3, 15}


def test_no_vectors_leave_no_space() -> None:
    vectors = MultiModelVectors({})

    vectors.replace(OLD, np.zeros((0, 2), np.float32), np.zeros(0, np.uint32))

    assert vectors.by_space == {}


def test_a_vector_that_cannot_be_used_leaves_no_space() -> None:
    assert build_index([make_message(0, "tea")], [make_vector(0, [0, 0], "old")]).chunks == {}
