import pytest

from engram_client import ConflictError, Engram, InvalidError, Session, UnavailableError
from engram_client.export_splitting import PART_LINES, ExportSplitter


class TestSessions:
    def test_sessions_are_listed_by_user(self, engram: Engram, session_id: str) -> None:
        ids = [engram.create_session(user_id=session_id, metadata={"n": number}).session_id for number in range(3)]

        listed = engram.sessions(user_id=session_id).all()
        assert [each.session_id for each in listed] == ids
        assert listed[2].metadata == {"n": 2}

    def test_sessions_are_listed_by_id_prefix(self, engram: Engram, session_id: str) -> None:
        for number in range(2):
            engram.create_session(f"{session_id}/{number}")

        assert [each.session_id for each in engram.sessions(prefix=f"{session_id}/1")] == [f"{session_id}/1"]

    def test_an_id_that_is_taken_is_a_conflict(self, engram: Engram, session_id: str) -> None:
        engram.create_session(session_id, user_id="ann")

        with pytest.raises(ConflictError):
            engram.create_session(session_id, user_id="ben")


class TestEvents:
    def test_event_stream_yields_past_and_new_events(self, engram: Engram, session: Session) -> None:
        first = session.add("One")
        events = engram.events(after=first.index - 1, session_id=session.session_id)

        assert [next(events).type for _ in range(2)] == ["MessageAppended", "MessageEmbedded"]
        session.add("Two")
        assert next(events).text == "Two"
        events.close()

    def test_event_stream_resumes_within_an_entry(self, engram: Engram, session: Session) -> None:
        written = session.add("One")
        events = engram.events(after=written.index - 1, session_id=session.session_id)
        next(events)
        events.close()

        rest = engram.events(after=events.last_id, session_id=session.session_id)
        assert next(rest).type == "MessageEmbedded"
        rest.close()


class TestMovingData:
    def test_importing_an_own_export_changes_nothing(self, engram: Engram, session: Session) -> None:
        session.add_all([("user", "One"), ("user", "Two")])
        data = b"".join(engram.export(session_id=session.session_id))

        imported = engram.import_events([data[:50], data[50:]])
        assert (imported.entries, imported.recorded, imported.there) == (1, 0, 4)

    def test_import_with_undo_restores_a_deleted_session(self, engram: Engram, session: Session) -> None:
        for number in range(3):
            session.add(f"message {number}", id=f"m{number}")
        data = b"".join(engram.export(session_id=session.session_id))
        session.delete()

        engram.import_events([data], deletions="undo")
        assert [each.id for each in session.messages()] == ["m0", "m1", "m2"]

    def test_a_long_export_is_sent_in_parts(self, engram: Engram, session: Session) -> None:
        session.add("One")
        head, entry, _ = b"".join(engram.export(session_id=session.session_id)).splitlines(keepends=True)
        cutter = ExportSplitter()
        parts = list(cutter.feed(head + entry * PART_LINES + b"\n" + entry))

        assert [part.first_line for part in parts] == [2]
        assert parts[0].data.startswith(head + entry)
        assert parts[0].data.count(b"\n") == PART_LINES + 2

    @pytest.mark.parametrize(
        ("change", "reason"),
        [
            (lambda data: data[:-20], "line 3 of the export cannot be read"),
            (lambda data: data[: data.index(b'{"end"')], "ends too early, after line 2"),
            (lambda data: data.replace(b"One", b"Two"), "line 3 of the export has another SHA-256"),
            (lambda data: b"[]\n", "no export of engram"),
        ],
    )
    def test_a_damaged_export_is_refused(self, engram: Engram, session: Session, change, reason: str) -> None:  # type: ignore[no-untyped-def]
        session.add("One")
        data = b"".join(engram.export(session_id=session.session_id))

        with pytest.raises(InvalidError, match=reason):
            engram.import_events([change(data)])


def test_ready_lists_the_nodes_dependencies(engram: Engram) -> None:
    assert engram.ready().status == "ready"
    with pytest.raises(UnavailableError) as caught:
        engram.cluster()
    assert caught.value.code == "not_clustered"


def test_an_operator_may_verify_a_node(engram: Engram) -> None:
    assert engram.admin.start_verify().what == "verify"
    assert engram.admin.get_verify().state in {"running", "done"}
    assert next(engram.admin.backup())
