"""Two messages for one node, said as one: what the other end is told is the same."""

import msgspec
import pytest

from engram.log.consensus.types import Entry, Message, MessageType
from engram.log.wire.outbox import merge_messages


def entries(*indexes: int, term: int = 3) -> tuple[Entry, ...]:
    return tuple(Entry(term, index, data=b"x") for index in indexes)


def append(index: int, *indexes: int, commit: int = 0, log_term: int = 3, session: int = 1) -> Message:
    return Message(
        type=MessageType.APPEND,
        to=2,
        sender=1,
        term=3,
        log_term=log_term,
        index=index,
        entries=entries(*indexes),
        commit=commit,
        session=session,
    )


def append_response(index: int, *, reject: bool = False, term: int = 3, session: int = 1) -> Message:
    return Message(
        type=MessageType.APPEND_RESPONSE, to=1, sender=2, term=term, index=index, reject=reject, session=session
    )


def test_contiguous_appends_are_merged() -> None:
    both = merge_messages(append(7, 8, 9, commit=5), append(9, 10, commit=7))

    assert both == append(7, 8, 9, 10, commit=7)


def test_commit_notice_merges_into_the_previous_append() -> None:
    assert merge_messages(append(7, 8, commit=5), append(8, commit=8)) == append(7, 8, commit=8)


def test_entries_merge_into_the_previous_commit_notice() -> None:
    assert merge_messages(append(7, commit=7), append(7, 8, commit=7)) == append(7, 8, commit=7)


def test_merging_keeps_the_higher_commit_index() -> None:
    assert merge_messages(append(7, 8, commit=6), append(8, 9, commit=5)) == append(7, 8, 9, commit=6)


@pytest.mark.parametrize(
    "later",
    [
        pytest.param(append(9, 10), id="a gap"),
        pytest.param(append(7, 8), id="the same again"),
        pytest.param(append(8, 9, log_term=2), id="behind an entry of another term"),
        pytest.param(append(8, 9, session=2), id="another stay of the member"),
        pytest.param(msgspec.structs.replace(append(8, 9), term=4), id="another term"),
        pytest.param(append_response(8), id="another kind"),
    ],
)
def test_non_contiguous_append_is_not_merged(later: Message) -> None:
    assert merge_messages(append(7, 8), later) is None


def test_acknowledgement_replaces_lower_ones() -> None:
    assert merge_messages(append_response(7), append_response(9)) == append_response(9)


@pytest.mark.parametrize(
    ("earlier", "later"),
    [
        pytest.param(append_response(9), append_response(7), id="an older one"),
        pytest.param(append_response(7, reject=True), append_response(9), id="after a rejection"),
        pytest.param(append_response(7), append_response(9, reject=True), id="before a rejection"),
        pytest.param(append_response(7, term=2), append_response(9), id="another term"),
        pytest.param(append_response(7), append_response(9, session=2), id="another stay of the member"),
    ],
)
def test_other_responses_are_not_merged(earlier: Message, later: Message) -> None:
    assert merge_messages(earlier, later) is None


@pytest.mark.parametrize("kind", [MessageType.HEARTBEAT, MessageType.VOTE, MessageType.SNAPSHOT])
def test_no_other_kind_is_merged(kind: MessageType) -> None:
    message = Message(type=kind, to=2, sender=1, term=3)

    assert merge_messages(message, message) is None
