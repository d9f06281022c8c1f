"""What holds when, by the cases that the rules for it were made from, and by what must be so of any statements."""

from collections.abc import Sequence
from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.knowledge.normalization import replaces_by_default
from engram.knowledge.statements import SourcedStatement, Statement, ValidityPeriod, history

NAMES = st.sampled_from(["Porto", "Oslo", "porto "])
DAYS = st.integers(1, 9)


def day(text: str) -> int:
    """Return the milliseconds of a day of 2026, as in `1 May`."""
    return int(datetime.strptime(f"{text} 2026 +0000", "%d %b %Y %z").timestamp() * 1000)


def said(
    thing: str,
    since: str | int | None = None,
    until: str | int | None = None,
    *,
    relation: str = "lives_in",
    replaces: bool | None = None,
    slot: int = 1,
    at: str = "1 Dec",
) -> SourcedStatement:
    """Return a statement about the user, stated on the day `at`."""
    statement = Statement(
        relation=relation, object=thing,
        replaces=replaces_by_default(relation) if replaces is None else replaces,
        valid_from_ms=day(since) if isinstance(since, str) else since,
        valid_to_ms=day(until) if isinstance(until, str) else until,
    )  # fmt: skip
    return SourcedStatement(statement, f"st-{slot}", slot, slot, day(at), "s1")


def told(held: ValidityPeriod) -> str:
    """Return something that held as `Porto 1 May to 1 Aug`."""
    since, until = (
        "" if ms is None else f"{(at := datetime.fromtimestamp(ms / 1000, UTC)).day} {at:%b}"
        for ms in (held.from_ms, held.to_ms)
    )
    return f"{held.object} {since} to {until}".strip()


def current(statements: Sequence[SourcedStatement], at: str = "1 Dec") -> list[str]:
    return [held.object for held in history(statements) if held.holds_at(day(at))]


PORTO, OSLO = said("Porto", "1 May"), said("Oslo", "1 Aug", slot=2)


def test_a_new_value_ends_the_one_before_it() -> None:
    assert [told(held) for held in history([PORTO, OSLO])] == ["Porto 1 May to 1 Aug", "Oslo 1 Aug to"]
    assert current([PORTO, OSLO]) == ["Oslo"]
    assert current([PORTO, OSLO], "15 Jun") == ["Porto"]


def test_the_order_of_writing_does_not_matter() -> None:
    late = [said("Oslo", "1 Aug"), said("Porto", "1 May", slot=2)]

    assert current(late) == ["Oslo"]


def test_the_value_before_a_forgotten_one_holds_again() -> None:
    assert [told(held) for held in history([PORTO])] == ["Porto 1 May to"]


def test_a_value_can_come_back() -> None:
    again = said("Porto", "1 Oct", slot=3)

    assert [told(held) for held in history([PORTO, OSLO, again])] == [
        "Porto 1 May to 1 Aug",
        "Oslo 1 Aug to 1 Oct",
        "Porto 1 Oct to",
    ]
    assert [told(held) for held in history([OSLO, again])] == ["Oslo 1 Aug to 1 Oct", "Porto 1 Oct to"]


def test_a_second_friend_does_not_end_the_first_one() -> None:
    friends = [said("Ana", relation="has_friend"), said("Ben", relation="has_friend", slot=2)]

    assert current(friends) == ["Ana", "Ben"]


@pytest.mark.parametrize("relation", ["lives_in", "has_friend"])
def test_a_value_ends_without_a_new_one(relation: str) -> None:
    ended = [said("Porto", "1 May", relation=relation), said("Porto", None, "1 Jul", relation=relation, slot=2)]

    assert (current(ended), current(ended, "15 Jun")) == ([], ["Porto"])
    [held] = history(ended)
    assert [each.statement_id for each in held.sources] == ["st-1", "st-2"]


def test_the_same_said_again_is_one_with_several_sources() -> None:
    [held] = history([PORTO, said(" PORTO", "1 Jun", relation="Lives in", slot=2)])

    assert told(held) == "Porto 1 May to"
    assert [each.slot for each in held.sources] == [1, 2]


@pytest.mark.parametrize("since", [None, "1 Jul", "1 Aug"])
@pytest.mark.parametrize("oslo_since", ["1 May", "1 Jul"])
def test_what_held_for_no_known_time_is_listed_and_ends_nothing(since: str | None, oslo_since: str) -> None:
    periods = history([said("Oslo", oslo_since), said("Porto", since, "1 Jul", slot=2)])

    assert list(map(told, periods)) == [f"Oslo {oslo_since} to", "Porto 1 Jul to 1 Jul"]


def test_what_is_replaced_at_once_is_listed() -> None:
    periods = history([said("Porto", "1 Jul"), said("Oslo", "1 Jul", slot=2)])

    assert list(map(told, periods)) == ["Porto 1 Jul to 1 Jul", "Oslo 1 Jul to"]


@st.composite
def statements(draw: st.DrawFn, *, replaces: bool | None = None) -> list[SourcedStatement]:
    """Some statements with one subject and relation."""
    count = draw(st.integers(0, 7))
    return [
        said(
            draw(NAMES), draw(DAYS), draw(st.none() | DAYS),
            replaces=draw(st.booleans()) if replaces is None else replaces, slot=slot,
        )
        for slot in range(count)
    ]  # fmt: skip


def ends_by_definition(group: Sequence[SourcedStatement], this: SourcedStatement) -> int | None:
    """Return when a statement ends, by comparing it with all others."""
    later = [each for each in group if (each.from_ms, each.slot) > (this.from_ms, this.slot)]
    ends = [this.statement.valid_to_ms]
    for each in later:
        if each.statement.object.strip().lower() == this.statement.object.strip().lower():
            ends.append(each.statement.valid_to_ms)
        elif each.statement.replaces:
            ends.append(each.from_ms)
    return min((end for end in ends if end is not None), default=None)


@given(statements(), DAYS)
def test_what_holds_is_what_the_definition_says(group: list[SourcedStatement], at_ms: int) -> None:
    ends = [(each, ends_by_definition(group, each)) for each in group]
    expected = {
        each.statement.object.strip().lower()
        for each, end in ends
        if each.from_ms <= at_ms and (end is None or at_ms < end)
    }

    found = [held.object.strip().lower() for held in history(group) if held.holds_at(at_ms)]

    assert sorted(found) == sorted(expected)


@given(statements(replaces=True), DAYS)
def test_where_each_replaces_one_object_is_current_at_most(group: list[SourcedStatement], at_ms: int) -> None:
    assert len([held for held in history(group) if held.holds_at(at_ms)]) <= 1


@given(statements().flatmap(lambda group: st.tuples(st.just(group), st.permutations(group))))
def test_statements_are_a_set(groups: tuple[list[SourcedStatement], list[SourcedStatement]]) -> None:
    group, shuffled = groups

    assert history(shuffled) == history(group)


@given(statements())
def test_every_statement_is_a_source_of_one_period(group: list[SourcedStatement]) -> None:
    sources = [source.slot for period in history(group) for source in period.sources]

    assert sorted(sources) == sorted(each.slot for each in group)
