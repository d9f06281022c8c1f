"""Filters decide for all rows of a scope at once what they would decide for each message by itself."""

from collections.abc import Sequence

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.events import MetadataValue, Scalar
from engram.projections.primary.rows import LabelRow, MessageRow, SessionRow
from engram.recall.hits.search_types import SearchRequest
from engram.recall.ranking.filters import (
    AllOf,
    AnyOf,
    Comparison,
    Condition,
    MessageLabels,
    Negation,
    Operator,
    build_row_mask,
    may_match_session,
)
from engram.recall.ranking.metadata_cache import LabelCache
from tests.recall.conversation import START_MS, MemoryReads, build_index, make_message
from tests.recall.test_search import open_searcher

KEYS = ("a", "b", "c.d")
TEXTS = ("", "x", "xy", "Ann", "ann", "10", "9")
SCALARS: Sequence[Scalar] = (None, True, False, 0, 1, 1.0, -2.5, 10, 2**62, *TEXTS)
TIMES = [START_MS + n * 60_000 for n in range(6)]


LISTS = st.lists(st.sampled_from([each for each in SCALARS if each is not None]), max_size=3).map(tuple)


@st.composite
def messages(draw: st.DrawFn) -> list[MessageRow]:
    rows = []
    for ordinal in sorted(draw(st.sets(st.integers(0, 12), max_size=8))):
        row = make_message(
            ordinal, "tea", draw(st.sampled_from(["user", "assistant", "tool"])), when_ms=draw(st.sampled_from(TIMES))
        )
        labels = draw(st.dictionaries(st.sampled_from(KEYS), st.sampled_from(SCALARS) | LISTS))
        rows.append(row._replace(name=draw(st.none() | st.sampled_from(TEXTS)), metadata=labels))
    return rows


@st.composite
def comparisons(draw: st.DrawFn) -> Comparison:
    field = draw(
        st.sampled_from(
            ["role", "name", "timestamp", "agent_id", "user_id", "session_id", *(f"metadata.{key}" for key in KEYS)]
        )
    )
    values: st.SearchStrategy[Scalar] = st.sampled_from(TIMES) if field == "timestamp" else st.sampled_from(SCALARS)
    orders: list[Operator] = ["eq", "gt", "gte", "lt", "lte", "in"]
    operator = draw(st.sampled_from(orders if field == "timestamp" else [*orders, "contains"]))
    most = 3 if operator == "in" else 1
    return Comparison(field, operator, draw(st.lists(values, min_size=1, max_size=most)))


conditions: st.SearchStrategy[Condition] = st.recursive(
    comparisons(),
    lambda inner: st.lists(inner, max_size=3).map(AllOf) | st.lists(inner, max_size=3).map(AnyOf) | inner.map(Negation),
    max_leaves=6,
)


def reference_matches(condition: Condition, session: SessionRow, message: MessageRow) -> bool:
    """The definition, for one message."""
    if isinstance(condition, AllOf):
        return all(reference_matches(part, session, message) for part in condition.parts)
    if isinstance(condition, AnyOf):
        return any(reference_matches(part, session, message) for part in condition.parts)
    if isinstance(condition, Negation):
        return not reference_matches(condition.part, session, message)
    fields: dict[str, MetadataValue] = {
        "role": message.role,
        "name": message.name,
        "timestamp": message.when_ms,
        "agent_id": session.agent_id,
        "user_id": session.user_id,
        "session_id": session.session_id,
        **{f"metadata.{key}": value for key, value in message.metadata.items()},
    }
    if condition.field not in fields:
        return False
    return any(reference_compare(fields[condition.field], condition.operator, value) for value in condition.values)


def reference_compare(actual: MetadataValue, operator: Operator, operand: Scalar) -> bool:
    if isinstance(actual, tuple):
        return operator in {"eq", "in", "contains"} and any(reference_compare(item, "eq", operand) for item in actual)
    if operator in {"eq", "in"}:
        return actual == operand and isinstance(actual, bool) == isinstance(operand, bool)
    if operator == "contains":
        return isinstance(actual, str) and isinstance(operand, str) and operand in actual
    if isinstance(actual, str) and isinstance(operand, str):
        order = (actual > operand) - (actual < operand)
    elif is_number(actual) and is_number(operand):
        order = (actual > operand) - (actual < operand)  # type: ignore[operator]
    else:
        return False
    return {"gt": order > 0, "gte": order >= 0, "lt": order < 0, "lte": order <= 0}[operator]


def is_number(value: Scalar) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool)


def make_labels(rows: Sequence[MessageRow]) -> MessageLabels:
    return MessageLabels(
        np.array([row.ordinal for row in rows], np.uint32),
        [row.role for row in rows],
        [row.name for row in rows],
        [row.metadata for row in rows],
    )


@pytest.mark.slow
@given(messages(), conditions, st.none() | st.sampled_from(TEXTS))
def test_a_session_ruled_out_by_its_fields_has_no_matching_message(
    rows: list[MessageRow], condition: Condition, user: str | None
) -> None:
    session = MemoryReads().row()._replace(user_id=user)

    assert (
        may_match_session(condition, session)
        or not build_row_mask(condition, session, build_index(rows).rows, make_labels(rows)).any()
    )


def test_session_fields_decide_a_condition_without_messages() -> None:
    session = MemoryReads().row()._replace(user_id="ann")
    hers, from_user = Comparison("user_id", "eq", ["ann"]), Comparison("role", "eq", ["user"])

    assert may_match_session(hers, session)
    assert may_match_session(AllOf([hers, from_user]), session)
    assert may_match_session(Negation(from_user), session)
    assert not may_match_session(Negation(hers), session)
    assert not may_match_session(AllOf([Negation(hers), from_user]), session)
    assert not may_match_session(Negation(AnyOf([hers, from_user])), session)


@pytest.mark.slow
@given(messages(), conditions, st.none() | st.sampled_from(TEXTS))
def test_the_row_mask_equals_the_reference_implementation(
    rows: list[MessageRow], condition: Condition, user: str | None
) -> None:
    session = MemoryReads().row()._replace(user_id=user)

    row_mask = build_row_mask(condition, session, build_index(rows).rows, make_labels(rows))

    assert row_mask.tolist() == [reference_matches(condition, session, row) for row in rows]


def test_labels_and_rows_need_not_be_of_the_same_moment() -> None:
    rows = [make_message(ordinal, "tea") for ordinal in range(5)]
    condition = Comparison("role", "eq", ["user"])

    later = build_row_mask(condition, MemoryReads().row(), build_index(rows[:3]).rows, make_labels(rows))
    deleted = build_row_mask(
        condition, MemoryReads().row(), build_index(rows).rows, make_labels([*rows[:1], *rows[3:]])
    )

    assert later.tolist() == [True] * 3
    assert deleted.tolist() == [True, False, False, True, True]


def add_labelled_message(reads: MemoryReads, text: str, session_key: int = 1, **metadata: Scalar) -> None:
    ordinal = reads.add_message(text, session_key=session_key)
    stored = reads.held[session_key].messages
    stored[ordinal] = stored[ordinal]._replace(metadata=metadata)


async def test_a_filter_reaches_to_the_last_row_of_the_scope() -> None:
    reads = MemoryReads()
    for number in range(600):
        add_labelled_message(reads, f"violin number {number}", 1 + number % 2)
    add_labelled_message(reads, "a lake", 2, place="north")

    async with open_searcher(reads) as searcher:
        scope = [reads.row(1), reads.row(2)]
        where = Comparison("metadata.place", "eq", ["north"])
        search_result = await searcher.search(
            scope, SearchRequest("violin", top_k=3, now_ms=None, where=where, explain=True)
        )

    assert [hit.message.text for hit in search_result.hits] == ["a lake"]
    assert search_result.explained is not None
    assert (
        search_result.explained.sessions,
        search_result.explained.messages,
        search_result.explained.filtered_out,
    ) == (2, 601, 600)


async def test_a_filter_changes_neither_scores_nor_order() -> None:
    reads = MemoryReads()
    for number in range(40):
        add_labelled_message(reads, f"violin {'tea ' * (number % 5)}{number}", even=number % 2 == 0)

    async with open_searcher(reads) as searcher:
        everything = await searcher.search(
            [reads.row()], SearchRequest("violin tea", top_k=40, now_ms=None, include_repeats=True)
        )
        where = Comparison("metadata.even", "eq", [True])
        some = await searcher.search(
            [reads.row()], SearchRequest("violin tea", top_k=5, now_ms=None, where=where, include_repeats=True)
        )

    assert some.hits == [hit for hit in everything.hits if hit.message.metadata["even"]][:5]


async def test_labels_are_read_once_and_then_only_what_came_since() -> None:
    reads = MemoryReads()
    labels = LabelCache(reads)
    add_labelled_message(reads, "one", n=1)
    first = await labels.get_labels(reads.row())
    second = await labels.get_labels(reads.row())
    add_labelled_message(reads, "two", n=2)
    later = await labels.get_labels(reads.row())

    assert first is second
    assert reads.calls == ["labels"] * 2
    assert [each["n"] for each in first.metadata] == [1]
    assert [each["n"] for each in later.metadata] == [1, 2]


async def test_labels_of_a_deleted_message_are_forgotten() -> None:
    reads = MemoryReads()
    labels = LabelCache(reads)
    for n in range(3):
        add_labelled_message(reads, "tea", n=n)
    await labels.get_labels(reads.row())
    reads.delete(1)

    assert [each["n"] for each in (await labels.get_labels(reads.row())).metadata] == [0, 2]


@pytest.mark.slow
async def test_labels_of_long_sessions_are_read_in_pages_and_the_cache_has_a_bound() -> None:
    class Endless(MemoryReads):
        async def message_labels(self, session_key: int, *, first: int, limit: int) -> list[LabelRow]:
            self.calls.append("labels")
            return [LabelRow(n, "user", None, {"n": n}) for n in range(first, min(first + limit, 10_000))]

    reads = Endless()
    labels = LabelCache(reads, bytes_max=2_000_000)
    row = reads.row()._replace(next_ordinal=10_000)

    for key in (1, 2, 1):
        loaded = await labels.get_labels(row._replace(session_key=key))
        assert len(loaded.ordinals) == 10_000
        assert [each["n"] for each in loaded.metadata] == list(range(10_000))

    assert labels.size_bytes < 2_000_000
    assert reads.calls == ["labels"] * 9
