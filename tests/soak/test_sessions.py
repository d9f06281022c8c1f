"""The soak's response checks: each of them can fail."""

import msgspec

from tests.projection_drill.expectations import ExpectedMessage, ExpectedSession
from tests.soak import notes, sessions
from tests.soak.sessions import PastState, Session


def session(*message_ids: str) -> Session:
    messages = {key: ExpectedMessage("user", f"text {sessions.unique_word('s-1', key)}") for key in message_ids}
    return Session(ExpectedSession("s-1", exists=True, messages=messages), messages_max=9)


def context(text: str, *, tokens: int = 10, **of_newest: int) -> dict[str, object]:
    items = [{"id": "m2", **of_newest}] if text else []
    return {"context": text, "tokens": tokens, "max_tokens": 20, "sections": [{"items": items}]}


def test_a_context_has_the_newest_message_and_keeps_to_its_budget() -> None:
    tracked_session = session("m1", "m2")

    assert sessions.check_context(tracked_session, context("user: text zqsx1m2k")) is None
    assert sessions.check_context(tracked_session, context("user: te[…]", left_out_tokens=9)) is None
    assert sessions.check_context(tracked_session, context("user: te")) is not None
    assert sessions.check_context(tracked_session, context("")) is not None
    assert sessions.check_context(tracked_session, context("user: text zqsx1m2k", tokens=21)) is not None


def test_as_of_read_lacks_only_forgotten_messages() -> None:
    tracked_session, then = session("m1", "m3"), PastState(7, ("m1", "m2"))

    assert sessions.check_as_of(tracked_session, then, {"messages": [{"id": "m1"}]}) is None
    assert sessions.check_as_of(tracked_session, then, {"messages": [{"id": "m1"}, {"id": "m2"}]}) is not None
    assert sessions.check_as_of(tracked_session, then, {"messages": [{"id": "m1"}, {"id": "m3"}]}) is not None


def test_an_export_is_whole_and_has_each_message_once() -> None:
    entry = {"index": 2, "events": [{"type": "MessageAppended", "message_id": "m1"}]}
    lines = [msgspec.json.encode(line) for line in ({"format": "engram-export"}, entry, {"end": True})]

    assert sessions.check_export(session("m1"), b"\n".join(lines)) is None
    assert sessions.check_export(session("m1"), b"\n".join(lines[:-1])) is not None
    assert sessions.check_export(session("m1"), b"\n".join([lines[0], lines[1], *lines[1:]])) is not None


def test_forgotten_word_is_detected_in_any_response() -> None:
    assert sessions.check_forgotten_absent(["zqak"], b"nothing of it") is None
    assert sessions.check_forgotten_absent(["zqak"], b'{"text": "some zqak"}') is not None


def test_counts_lists_and_the_order_of_events_are_compared() -> None:
    tracked_session = session("m1")

    assert sessions.check_counts(tracked_session, {"counts": {"messages": 1, "facts": 0}}) is None
    assert sessions.check_counts(tracked_session, {"counts": {"messages": 2, "facts": 0}}) is not None
    assert sessions.check_session_list(["a"], {"sessions": [{"session_id": "a"}]}) is None
    assert sessions.check_session_list(["a"], {"sessions": []}) is not None
    assert sessions.check_history({"events": [{"index": 3, "position": 0}, {"index": 2, "position": 1}]}) is None
    assert sessions.check_history({"events": [{"index": 2, "position": 0}, {"index": 2, "position": 1}]}) is not None


def test_a_stray_altered_doubled_or_missing_note_is_detected() -> None:
    tracked_session = session("m1", "m2")
    tracked_session.notes, tracked_session.read_ids = {"m1": "read", "m2": "not read yet"}, {"m1"}
    note = {"session_id": "s-1", "message_id": "m1", "text": "read"}

    def check(*listed: dict[str, str]) -> str | None:
        return notes.check_notes([tracked_session], {"notes": listed, "next_cursor": None})

    assert check(note) is None
    assert check(note, note | {"message_id": "m2", "text": "not read yet"}) is None
    assert check() is not None
    assert check(note, note) is not None
    assert check(note | {"text": "altered"}) is not None
    assert check(note, note | {"message_id": "deleted"}) is not None
    assert check(note, note | {"session_id": "of another user"}) is not None
