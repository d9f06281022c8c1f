"""The checker for append-only lists, on valid histories and on one history for each kind of fault."""

from collections.abc import Callable

import pytest

from tests.linearizability.history import (
    AddMessages,
    DeleteMessage,
    DoneReply,
    MessageListReply,
    MessageReply,
    Outcome,
    ReadMessage,
    ReadMessages,
)
from tests.linearizability.history_builder import HistoryBuilder
from tests.linearizability.lists import find_faults


def test_sequential_appends_and_reads_have_no_faults() -> None:
    builder = HistoryBuilder()
    builder.read()
    builder.append("a", at=1)
    builder.append("b", "c", at=2)
    builder.append("a", at=1, word="duplicate")
    builder.read(("a", 1), ("b", 2), ("c", 2))
    builder.read(("a", 1), min_index=1)

    assert find_faults(builder.operations) == []


def test_a_write_of_unknown_outcome_may_be_there_or_not() -> None:
    builder = HistoryBuilder()
    builder.append("a", at=0, outcome=Outcome.UNKNOWN)
    builder.append("b", at=0, outcome=Outcome.UNKNOWN)
    builder.read()
    builder.read(("a", 7))

    assert find_faults(builder.operations) == []


def test_a_read_during_a_write_may_see_it_or_not() -> None:
    builder = HistoryBuilder()
    builder.append("a", at=1, between=(10, 90))
    builder.read(between=(20, 30))
    builder.read(("a", 1), between=(40, 50))

    assert find_faults(builder.operations) == []


def test_writes_at_the_same_time_may_be_in_either_order() -> None:
    builder = HistoryBuilder()
    builder.append("a", at=2, between=(10, 40))
    builder.append("b", at=1, between=(20, 30))
    builder.read(("b", 1), ("a", 2))

    assert find_faults(builder.operations) == []


def test_prefix_check_is_skipped_for_sessions_with_deletions() -> None:
    builder = HistoryBuilder()
    builder.append("a", at=1)
    builder.append("b", at=2)
    builder.add_operation(DeleteMessage("a"), DoneReply(), log_index=3)
    builder.read(("b", 2))

    assert find_faults(builder.operations) == []


def stale_read(builder: HistoryBuilder) -> None:
    builder.append("a", at=1)
    builder.read()


def lost_write(builder: HistoryBuilder) -> None:
    builder.append("a", at=1)
    builder.append("b", at=2)
    builder.read(("b", 2))


def read_that_goes_back(builder: HistoryBuilder) -> None:
    builder.append("a", at=1, outcome=Outcome.UNKNOWN)
    builder.read(("a", 1))
    builder.read()


def twice_in_a_list(builder: HistoryBuilder) -> None:
    builder.append("a", at=1)
    builder.read(("a", 1), ("a", 1))


def two_log_indexes(builder: HistoryBuilder) -> None:
    builder.append("a", at=1)
    builder.append("a", at=2, word="duplicate")


def unknown_write_that_happens_twice(builder: HistoryBuilder) -> None:
    builder.append("a", at=1, outcome=Outcome.UNKNOWN)
    builder.read(("a", 1))
    builder.append("a", at=3)


def one_log_index_for_two_messages(builder: HistoryBuilder) -> None:
    builder.append("a", at=1)
    builder.append("b", at=1)


def one_log_index_for_two_sessions(builder: HistoryBuilder) -> None:
    builder.append("a", at=1)
    builder.append("a", at=1, session_id="other")


def order_against_real_time(builder: HistoryBuilder) -> None:
    builder.append("a", at=2)
    builder.append("b", at=1)


def order_against_real_time_of_an_unknown_write(builder: HistoryBuilder) -> None:
    builder.append("a", at=2)
    builder.append("b", at=0, outcome=Outcome.UNKNOWN)
    builder.read(("b", 1), ("a", 2))


def order_against_real_time_between_sessions(builder: HistoryBuilder) -> None:
    builder.append("a", at=2, session_id="other")
    builder.append("b", at=1)


def lists_that_contradict_each_other(builder: HistoryBuilder) -> None:
    builder.append("a", at=1, outcome=Outcome.UNKNOWN)
    builder.append("b", at=2, outcome=Outcome.UNKNOWN)
    builder.read(("a", 1), ("b", 2))
    builder.read(("b", 2))


def list_in_another_order_than_the_log(builder: HistoryBuilder) -> None:
    builder.append("a", at=1, between=(10, 90))
    builder.append("b", at=2, between=(11, 90))
    builder.read(("b", 2), ("a", 1))


def half_a_batch(builder: HistoryBuilder) -> None:
    builder.append("a", "b", at=1, outcome=Outcome.UNKNOWN)
    builder.read(("a", 1))


def read_from_the_future(builder: HistoryBuilder) -> None:
    builder.read(("a", 1))
    builder.append("a", at=1)


def message_that_nobody_wrote(builder: HistoryBuilder) -> None:
    builder.read(("a", 1))


def failed_write_that_is_visible(builder: HistoryBuilder) -> None:
    builder.append("a", at=1, outcome=Outcome.FAILED)
    builder.read(("a", 1))


def another_text(builder: HistoryBuilder) -> None:
    builder.append("a", at=1)
    builder.read(("a", 1))
    builder.add_operation(ReadMessages(), MessageListReply((("a", "says nothing", 1),)))


def read_below_min_index(builder: HistoryBuilder) -> None:
    builder.append("a", at=5)
    builder.read(("a", 5), min_index=5, seen=4)


def read_missing_message_at_min_index(builder: HistoryBuilder) -> None:
    builder.append("a", at=5)
    builder.read(min_index=5, seen=5)


def node_behind_what_was_acknowledged_elsewhere(builder: HistoryBuilder) -> None:
    builder.append("a", at=5, session_id="other")
    builder.add_operation(ReadMessage("b"), MessageReply(None), log_index=4)


BAD: dict[str, tuple[Callable[[HistoryBuilder], None], str]] = {
    "stale read": (stale_read, "does not have s/a"),
    "lost write": (lost_write, "does not have s/a"),
    "a read that goes back": (read_that_goes_back, "does not have s/a"),
    "twice in a list": (twice_in_a_list, "twice in one list"),
    "two places": (two_log_indexes, "several places"),
    "an unknown write that happens twice": (unknown_write_that_happens_twice, "several places"),
    "one place for two": (one_log_index_for_two_messages, "has the place 1"),
    "one place for two sessions": (one_log_index_for_two_sessions, "has the place 1"),
    "order against real time": (order_against_real_time, "stands before it: 1 < 2"),
    "of an unknown write": (order_against_real_time_of_an_unknown_write, "stands before it: 1 < 2"),
    "between sessions": (order_against_real_time_between_sessions, "stands before it: 1 < 2"),
    "lists that contradict each other": (lists_that_contradict_each_other, "is no beginning of"),
    "not in the order of the log": (list_in_another_order_than_the_log, "not in the order of the log"),
    "half a batch": (half_a_batch, "was written with"),
    "from the future": (read_from_the_future, "nobody had asked for yet"),
    "nobody wrote it": (message_that_nobody_wrote, "no request can have written it"),
    "said not to be written": (failed_write_that_is_visible, "no request can have written it"),
    "another text": (another_text, "several texts"),
    "not seen what it asked for": (read_below_min_index, "and should up to 5"),
    "without what it asked for": (read_missing_message_at_min_index, "does not have s/a"),
    "behind what was acknowledged": (node_behind_what_was_acknowledged_elsewhere, "and should up to 5"),
}


@pytest.mark.parametrize("name", BAD)
def test_a_bad_history_has_the_fault_that_was_put_in(name: str) -> None:
    make, fault = BAD[name]
    builder = HistoryBuilder()
    make(builder)

    faults = find_faults(builder.operations)

    assert any(fault in reported for reported in faults), faults


def test_a_batch_that_was_never_written_is_no_fault() -> None:
    builder = HistoryBuilder()
    builder.add_operation(AddMessages((("a", "x"), ("b", "y"))), None, outcome=Outcome.FAILED)
    builder.read()

    assert find_faults(builder.operations) == []
