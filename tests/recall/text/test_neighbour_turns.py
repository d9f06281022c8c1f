"""Which rows are turns of talk, and what is around them."""

import numpy as np
import numpy.typing as npt
import pytest
from hypothesis import given
from hypothesis import strategies as st

from benchmarks.recall.ranking import rank_indexes
from engram.recall.index.session import SessionIndex
from engram.recall.ranking import bm25
from engram.recall.ranking.rank import parse_query
from engram.recall.text.neighbour_turns import (
    TURNS_REACH,
    TalkTurns,
    assign_table_columns,
    find_neighbouring_turns,
    find_talk_turns,
    sum_neighbouring_columns,
    sum_with_neighbours,
)
from tests.recall.conversation import DAY_MS, build_index, make_message

NOBODY_YET = SessionIndex.empty()


def make_turns(*speakers: int, starts: tuple[int, ...] = ()) -> TalkTurns:
    """Turns of people; 0 stands for an assistant."""
    numbers = np.array(speakers, np.uint16)
    begins = np.zeros(len(speakers), np.bool_)
    begins[[0, *starts]] = True
    return find_talk_turns(numbers > 0, begins, numbers, np.full(len(speakers), 10, np.uint32))


@st.composite
def rows(draw: st.DrawFn) -> tuple[TalkTurns, npt.NDArray[np.float32]]:
    speakers = draw(st.lists(st.integers(0, 3), min_size=1, max_size=30))
    starts = draw(st.sets(st.integers(0, len(speakers) - 1)))
    count = st.sampled_from([0, 0, 0, 0, 1, 3])
    counts = draw(st.lists(count, min_size=len(speakers), max_size=len(speakers)))
    return make_turns(*speakers, starts=tuple(starts)), np.array(counts, np.float32)


def test_one_person_after_another_is_talk() -> None:
    assert make_turns(1, 2, 1).is_reply.tolist() == [False, True, True]
    assert make_turns(1, 2, 1).counts.tolist() == [3, 3, 3]
    assert make_turns(1, 2, 1).lengths.tolist() == [30, 30, 30]


@pytest.mark.parametrize("speakers", [(1, 0, 1, 0), (1, 1, 1), (0, 0), (1,)])
def test_with_an_assistant_or_alone_there_is_no_talk(speakers: tuple[int, ...]) -> None:
    talk_turns = make_turns(*speakers)

    assert not talk_turns.is_reply.any()
    assert talk_turns.counts.tolist() == [1] * len(speakers)
    assert talk_turns.lengths.tolist() == [10] * len(speakers)


def test_an_episode_ends_a_talk() -> None:
    assert make_turns(1, 2, 1, 2, starts=(2,)).counts.tolist() == [2, 2, 2, 2]


def test_a_turn_has_two_turns_around_it_on_either_side() -> None:
    talk_turns = make_turns(1, 2, 1, 2, 1, 2, 1)

    assert talk_turns.counts.tolist() == [3, 4, 5, 5, 5, 4, 3]
    assert sum_with_neighbours(np.array([1, 0, 0, 0, 0, 0, 7], np.uint32), talk_turns.is_reply).tolist() == [
        1,
        1,
        1,
        0,
        7,
        7,
        7,
    ]


def test_what_tools_and_systems_say_is_no_talk() -> None:
    index = build_index(
        [
            make_message(0, "hi", name="Ann"),
            make_message(1, "ok", "tool", name="search"),
            make_message(2, "be kind", "system"),
        ]
    )

    assert not index.turns.is_reply.any()


def test_people_are_told_apart_by_their_names() -> None:
    named = build_index(
        [
            make_message(0, "Ann: hi"),
            make_message(1, "Bob: hi"),
            make_message(2, "hi", name="Ann"),
            make_message(3, "Ann: bye"),
        ]
    )
    nameless = build_index([make_message(n, "hi") for n in range(3)])

    assert named.turns.is_reply.tolist() == [False, True, True, False]
    assert not nameless.turns.is_reply.any()


def test_messages_days_apart_are_no_talk() -> None:
    assert not build_index(
        [make_message(n, "hi", name=name, when_ms=n * DAY_MS) for n, name in enumerate("AB")]
    ).turns.is_reply.any()


def test_an_index_without_rows_has_no_turns() -> None:
    assert [len(array) for array in NOBODY_YET.turns] == [0, 0, 0]


@given(rows())
def test_turns_near_rows_are_those_that_have_one_around_them(drawn: tuple[TalkTurns, npt.NDArray[np.float32]]) -> None:
    talk_turns, counts = drawn

    reached = find_neighbouring_turns(np.flatnonzero(counts), talk_turns)

    expected = (sum_with_neighbours(counts, talk_turns.is_reply) > 0) & (talk_turns.counts > 1)
    assert reached.tolist() == np.flatnonzero(expected).tolist()


@pytest.mark.slow
@given(rows())
def test_a_table_of_turns_side_by_side_sums_as_the_rows_do(drawn: tuple[TalkTurns, npt.NDArray[np.float32]]) -> None:
    talk_turns, counts = drawn
    some = find_neighbouring_turns(np.flatnonzero(counts), talk_turns)
    if not len(some):
        return
    columns = assign_table_columns(some, talk_turns)

    table = np.zeros((2, int(columns[-1]) + 1 + TURNS_REACH), np.float32)
    table[1, columns] = counts[some]
    summed = sum_neighbouring_columns(table)

    assert not summed[0].any()
    assert summed[1][columns - TURNS_REACH].tolist() == sum_with_neighbours(counts, talk_turns.is_reply)[some].tolist()


def test_a_talk_of_which_only_the_end_is_near_stays_apart_from_the_talk_before() -> None:
    talk_turns = make_turns(1, 2, 1, 2, 1, 2, 1, 2, starts=(2,))
    counts = np.array([0, 5, 0, 0, 0, 0, 0, 7], np.float32)
    some = find_neighbouring_turns(np.flatnonzero(counts), talk_turns)
    assert some.tolist() == [0, 1, 5, 6, 7]

    columns = assign_table_columns(some, talk_turns)
    table = np.zeros((1, int(columns[-1]) + 1 + TURNS_REACH), np.float32)
    table[0, columns] = counts[some]

    assert sum_neighbouring_columns(table)[0][columns - TURNS_REACH].tolist() == [5, 5, 7, 7, 7]


def test_many_terms_are_summed_in_blocks(monkeypatch: pytest.MonkeyPatch) -> None:
    texts = ["lake violin tea", "seven gardens", "paint the sunset", "tea tea"]
    index = build_index(
        [make_message(n, text, name=name) for n, (text, name) in enumerate(zip(texts, "ABAB", strict=True))]
    )
    query = parse_query("lake tea garden sunset seven", 0)
    at_once = rank_indexes([index], query, lambda _: None, 9)

    monkeypatch.setattr(bm25, "CELLS_MAX", 1)

    in_blocks = rank_indexes([index], query, lambda _: None, 9)
    assert [row.ordinal for row in in_blocks] == [row.ordinal for row in at_once]
    assert [row.score for row in in_blocks] == pytest.approx([row.score for row in at_once], abs=1e-6)
    assert find_neighbouring_turns(np.array([0]), index.turns).tolist() == [0, 1, 2]
