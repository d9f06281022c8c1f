"""What becomes of conversations: sessions whose ids name nobody, and lines that say what earlier versions made of them."""

from collections.abc import Iterable
from typing import Any

import pytest

from engram.events import Event, FactPinned, MessageAppended, SessionCreated
from engram.import_export.export_format import ExportEntry, ExportReader
from engram.import_export.importers.conversion import ConversionOptions, ExportConverter
from engram.import_export.importers.session_resolver import SessionOwners

NOW_MS = 1_800_000_000_000
THEN_MS = 1_777_626_000_000


class OldNode:
    """Has the sessions of an agent's memories under their first ids."""

    def get_session_owners(self, session_id: str) -> SessionOwners | None:
        return {"mem0-cook": SessionOwners(None), "mem0-cook-ben": SessionOwners("ben")}.get(session_id)

    def get_message(self, session_id: str, message_id: str) -> None:
        return None


def conversion(*, user_id: str | None = None, has_old_node: bool = False) -> ExportConverter:
    return ExportConverter(ConversionOptions(NOW_MS, user_id, len, OldNode() if has_old_node else None))


def entries(converter: ExportConverter, kind: str, records: Iterable[dict[str, Any]]) -> list[ExportEntry]:
    """Return what is made of the records in a file."""
    content = (
        converter.encode_header()
        + b"".join(converter.convert_records(kind, records, THEN_MS, "a.json"))
        + converter.finish()
    )
    reader = ExportReader()
    return [*reader.feed(content)]


def memory(**changed: object) -> dict[str, Any]:
    return {"id": "m1", "memory": "Rows", "user_id": "ann@example.org", "created_at": "2026-05-01T09:00:00Z", **changed}


def events(export_entries: list[ExportEntry]) -> list[Event]:
    return [event for entry in export_entries for event in entry.events]


def sessions(export_entries: list[ExportEntry]) -> set[str]:
    return {event.session_id for event in events(export_entries)}


def test_session_ids_contain_no_owner_id() -> None:
    ann = sessions(entries(conversion(), "mem0", [memory()]))
    repeated = sessions(entries(conversion(), "mem0", [memory(id="m2")]))
    ben = sessions(entries(conversion(user_id="ben"), "mem0", [memory(user_id=None)]))
    cook = sessions(entries(conversion(), "mem0", [memory(user_id=None, agent_id="Cook")]))

    assert ann == repeated
    assert len(ann | ben | cook) == 3
    assert not any(name in each for each in ann | ben | cook for name in ("ann", "example", "ben", "Cook"))


@pytest.mark.parametrize(
    ("user_id", "changed", "expected"),
    [
        (None, {}, "mem0-ann@example.org"),
        ("ben", {"user_id": None}, "mem0-ben"),
        (None, {"user_id": None}, ""),
        (None, {"user_id": None, "agent_id": "cook"}, "mem0-cook"),
        ("ben", {"user_id": None, "agent_id": "cook"}, "mem0-cook-ben"),
    ],
)
def test_lines_for_a_running_node_carry_the_former_session_id(
    user_id: str | None, changed: dict[str, object], expected: str
) -> None:
    export_entries = entries(conversion(user_id=user_id, has_old_node=True), "mem0", [memory(**changed)])

    assert export_entries[-1].formerly == expected
    created = [event for event in export_entries[-1].events if isinstance(event, SessionCreated)]
    assert len(created) == (1 if expected else 0)


def test_new_node_gets_each_session_created_once() -> None:
    export_entries = entries(conversion(), "mem0", [memory(), memory(id="m2")])

    assert [type(event) for event in events(export_entries)] == [SessionCreated, MessageAppended, MessageAppended]
    assert {entry.formerly for entry in export_entries} == {""}


def test_lists_are_metadata_too() -> None:
    [_, appended] = events(entries(conversion(), "mem0", [memory(metadata={"tags": ["a"], "place": "lake"})]))

    assert isinstance(appended, MessageAppended)
    assert appended.labels == {"tags": ("a",), "place": "lake"}


def test_only_the_latest_custom_instructions_are_imported() -> None:
    def conversation(at_s: int, about_user: str) -> dict[str, Any]:
        metadata = {"user_context_message_data": {"about_user_message": about_user}}
        message = {"author": {"role": "user"}, "content": {"parts": ["Hi"]}, "metadata": metadata}
        return {"id": about_user, "create_time": at_s, "mapping": {"a": {"parent": None, "message": message}}}

    export_entries = entries(
        conversion(), "chatgpt", [conversation(1_700_000_000, "new"), conversation(1_600_000_000, "old")]
    )

    assert [event.text for event in events(export_entries) if isinstance(event, FactPinned)] == ["new"]


def test_ambiguous_times_fall_back_and_are_reported() -> None:
    converter = conversion()
    export_entries = entries(converter, "mem0", [memory(created_at="01/02/2026")])

    assert events(export_entries)[0].at_ms == THEN_MS
    assert any("are not certain" in reason for reason in converter.left_out)


@pytest.mark.parametrize(("following", "hints"), [("https://example.org/?page=2", 1), (None, 0)])
def test_page_with_a_next_page_gives_a_hint(following: str | None, hints: int) -> None:
    converter = conversion()

    entries(converter, "mem0", [memory(), {"count": 300, "next": following, "previous": None}])

    assert len(converter.hints) == hints
    assert not +converter.left_out
