"""What holds when, by the cases that the rules for it were made from, and by what must be so of any statements."""

from collections.abc import Sequence
from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.knowledge.normalization import replaces_by_default
from engram.knowledge.statements import SourcedStatement, Statement, ValidityPeriod, compute_validity_periods

NAMES = st.sampled_from(["Porto", "Oslo", "porto "])
DAYS = st.integers(1, 9)


def day(text: str) -> int:
    """Return the milliseconds of a day of 2026, as in `1 May`."""
    return int(datetime.strptime(f"{text} 2026 +0000", "%d %b %Y %z").timestamp() * 1000)


def make_statement(
    object_name: str,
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
        relation=relation, object=object_name,
        replaces=replaces_by_default(relation) if replaces is None else replaces,
        valid_from_ms=day(since) if isinstance(since, str) else since,
        valid_to_ms=day(until) if isinstance(until, str) else until,
    )  # fmt: skip
    return SourcedStatement(statement, f"st-{slot}", slot, slot, day(at), "s1")


def format_period(period: ValidityPeriod) -> str:
    """Return something that held as `Porto 1 May to 1 Aug`."""
    since, until = (
        "" if ms is None else f"{(at := datetime.fromtimestamp(ms / 1000, UTC)).day} {at:%b}"
        for ms in (period.from_ms, period.to_ms)
    )
    return f"{period.object} {since} to {until}".strip()


def current(statements: Sequence[SourcedStatement], at: str = "1 Dec") -> list[str]:
    return [period.object for period in compute_validity_periods(statements) if period.holds_at(day(at))]


PORTO, OSLO = make_statement("Porto", "1 May"), make_statement("Oslo", "1 Aug", slot=2)


def test_a_new_value_ends_the_one_before_it() -> None:
    assert [format_period(period) for period in compute_validity_periods([PORTO, OSLO])] == [
        "Porto 1 May to 1 Aug",
        "Oslo 1 Aug to",
    ]
    assert current([PORTO, OSLO]) == ["Oslo"]
    assert current([PORTO, OSLO], "15 Jun") == ["Porto"]


def test_the_order_of_writing_does_not_matter() -> None:
    late = [make_statement("Oslo", "1 Aug"), make_statement("Porto", "1 May", slot=2)]

    assert current(late) == ["Oslo"]


def test_the_value_before_a_forgotten_one_holds_again() -> None:
    assert [format_period(period) for period in compute_validity_periods([PORTO])] == ["Porto 1 May to"]


def test_a_value_can_come_back() -> None:
    porto_again = make_statement("Porto", "1 Oct", slot=3)

    assert [format_period(period) for period in compute_validity_periods([PORTO, OSLO, porto_again])] == [
        "Porto 1 May to 1 Aug",
        "Oslo 1 Aug to 1 Oct",
        "Porto 1 Oct to",
    ]
    assert [format_period(period) for period in compute_validity_periods([OSLO, porto_again])] == [
        "Oslo 1 Aug to 1 Oct",
        "Porto 1 Oct to",
    ]


def test_a_second_friend_does_not_end_the_first_one() -> None:
    friends = [make_statement("Ana", relation="has_friend"), make_statement("Ben", relation="has_friend", slot=2)]

    assert current(friends) == ["Ana", "Ben"]


@pytest.mark.parametrize("relation", ["lives_in", "has_friend"])
def test_a_value_ends_without_a_new_one(relation: str) -> None:
    ended = [
        make_statement("Porto", "1 May", relation=relation),
        make_statement("Porto", None, "1 Jul", relation=relation, slot=2),
    ]

    assert (current(ended), current(ended, "15 Jun")) == ([], ["Porto"])
    [period] = compute_validity_periods(ended)
    assert [each.statement_id for each in period.sources] == ["st-1", "st-2"]


def test_repeated_statement_is_one_period_with_several_sources() -> None:
    [period] = compute_validity_periods([PORTO, make_statement(" PORTO", "1 Jun", relation="Lives in", slot=2)])

    assert format_period(period) == "Porto 1 May to"
    assert [each.slot for each in period.sources] == [1, 2]


@pytest.mark.parametrize("since", [None, "1 Jul", "1 Aug"])
@pytest.mark.parametrize("oslo_since", ["1 May", "1 Jul"])
def test_statement_without_duration_is_listed_and_ends_nothing(since: str | None, oslo_since: str) -> None:
    periods = compute_validity_periods(
        [make_statement("Oslo", oslo_since), make_statement("Porto", since, "1 Jul", slot=2)]
    )

    assert list(map(format_period, periods)) == [f"Oslo {oslo_since} to", "Porto 1 Jul to 1 Jul"]


def test_immediately_replaced_statement_is_listed() -> None:
    periods = compute_validity_periods([make_statement("Porto", "1 Jul"), make_statement("Oslo", "1 Jul", slot=2)])

    assert list(map(format_period, periods)) == ["Porto 1 Jul to 1 Jul", "Oslo 1 Jul to"]


@st.composite
def statements(draw: st.DrawFn, *, replaces: bool | None = None) -> list[SourcedStatement]:
    """Some statements with one subject and relation."""
    count = draw(st.integers(0, 7))
    return [
        make_statement(
            draw(NAMES), draw(DAYS), draw(st.none() | DAYS),
            replaces=draw(st.booleans()) if replaces is None else replaces, slot=slot,
        )
        for slot in range(count)
    ]  # fmt: skip


def _ends_at_once(group: Sequence[SourcedStatement], this: SourcedStatement) -> bool:
    """Return whether it, or a later statement with the same object, ends where it begins."""
    return any(
        other.statement.valid_to_ms == this.from_ms
        for other in group
        if (other.from_ms, other.slot) >= (this.from_ms, this.slot)
        and other.statement.object.strip().lower() == this.statement.object.strip().lower()
    )


def ends_by_definition(group: Sequence[SourcedStatement], this: SourcedStatement) -> int | None:
    """Return when a statement ends, by comparing it with all others."""
    later = [each for each in group if (each.from_ms, each.slot) > (this.from_ms, this.slot)]
    ends = [this.statement.valid_to_ms]
    for each in later:
        if each.statement.object.strip().lower() == this.statement.object.strip().lower():
            ends.append(each.statement.valid_to_ms)
        elif each.statement.replaces and not _ends_at_once(group, each):
            ends.append(each.from_ms)
    return min((end for end in ends if end is not None), default=None)


@given(statements(), DAYS)
def test_current_objects_match_the_definition(group: list[SourcedStatement], at_ms: int) -> None:
    ends = [(each, ends_by_definition(group, each)) for each in group]
    expected = {
        each.statement.object.strip().lower()
        for each, end in ends
        if each.from_ms <= at_ms and (end is None or at_ms < end)
    }

    actual = [period.object.strip().lower() for period in compute_validity_periods(group) if period.holds_at(at_ms)]

    assert sorted(actual) == sorted(expected)


@given(statements(replaces=True), DAYS)
def test_replacing_statements_leave_at_most_one_current_object(group: list[SourcedStatement], at_ms: int) -> None:
    assert len([period for period in compute_validity_periods(group) if period.holds_at(at_ms)]) <= 1


@given(statements().flatmap(lambda group: st.tuples(st.just(group), st.permutations(group))))
def test_history_does_not_depend_on_statement_order(
    groups: tuple[list[SourcedStatement], list[SourcedStatement]],
) -> None:
    group, shuffled = groups

    assert compute_validity_periods(shuffled) == compute_validity_periods(group)


@given(statements())
def test_every_statement_is_a_source_of_one_period(group: list[SourcedStatement]) -> None:
    sources = [source.slot for period in compute_validity_periods(group) for source in period.sources]

    assert sorted(sources) == sorted(each.slot for each in group)
