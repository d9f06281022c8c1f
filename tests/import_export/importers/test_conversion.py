"""What becomes of conversations: sessions whose ids name nobody, and lines that say what earlier versions made of them."""

from collections.abc import Iterable
from typing import Any

import pytest

from engram.events import Event, FactPinned, MessageAppended, SessionCreated
from engram.import_export.export_format import ExportEntry, ExportReader
from engram.import_export.importers.conversion import Conversion, ConversionOptions
from engram.import_export.importers.sessions import SessionOwners

NOW_MS = 1_800_000_000_000
THEN_MS = 1_777_626_000_000


class OldNode:
    """Has the sessions of an agent's memories under their first ids."""

    def owners(self, session_id: str) -> SessionOwners | None:
        return {"mem0-cook": SessionOwners(None), "mem0-cook-ben": SessionOwners("ben")}.get(session_id)

    def text(self, session_id: str, message_id: str) -> None:
        return None


def conversion(*, user_id: str | None = None, may_be_there: bool = False) -> Conversion:
    return Conversion(ConversionOptions(NOW_MS, user_id, len, OldNode() if may_be_there else None))


def entries(made: Conversion, kind: str, found: Iterable[dict[str, Any]]) -> list[ExportEntry]:
    """Return what is made of the records in a file."""
    content = made.begin() + b"".join(made.add(kind, found, THEN_MS, "a.json")) + made.end()
    reader = ExportReader()
    return [*reader.feed(content)]


def memory(**changed: object) -> dict[str, Any]:
    return {"id": "m1", "memory": "Rows", "user_id": "ann@example.org", "created_at": "2026-05-01T09:00:00Z", **changed}


def events(found: list[ExportEntry]) -> list[Event]:
    return [event for entry in found for event in entry.events]


def sessions(found: list[ExportEntry]) -> set[str]:
    return {event.session_id for event in events(found)}


def test_no_id_has_a_part_of_whom_it_belongs_to() -> None:
    ann = sessions(entries(conversion(), "mem0", [memory()]))
    again = sessions(entries(conversion(), "mem0", [memory(id="m2")]))
    ben = sessions(entries(conversion(user_id="ben"), "mem0", [memory(user_id=None)]))
    cook = sessions(entries(conversion(), "mem0", [memory(user_id=None, agent_id="Cook")]))

    assert ann == again
    assert len(ann | ben | cook) == 3
    assert not any(name in each for each in ann | ben | cook for name in ("ann", "example", "ben", "Cook"))


@pytest.mark.parametrize(
    ("user_id", "changed", "wanted"),
    [
        (None, {}, "mem0-ann@example.org"),
        ("ben", {"user_id": None}, "mem0-ben"),
        (None, {"user_id": None}, ""),
        (None, {"user_id": None, "agent_id": "cook"}, "mem0-cook"),
        ("ben", {"user_id": None, "agent_id": "cook"}, "mem0-cook-ben"),
    ],
)
def test_a_node_that_runs_is_told_what_earlier_versions_called_a_session(
    user_id: str | None, changed: dict[str, object], wanted: str
) -> None:
    found = entries(conversion(user_id=user_id, may_be_there=True), "mem0", [memory(**changed)])

    assert found[-1].formerly == wanted
    created = [event for event in found[-1].events if isinstance(event, SessionCreated)]
    assert len(created) == (1 if wanted else 0)


def test_where_nothing_is_nothing_is_said_twice() -> None:
    found = entries(conversion(), "mem0", [memory(), memory(id="m2")])

    assert [type(event) for event in events(found)] == [SessionCreated, MessageAppended, MessageAppended]
    assert {entry.formerly for entry in found} == {""}


def test_lists_are_metadata_too() -> None:
    [_, said] = events(entries(conversion(), "mem0", [memory(metadata={"tags": ["a"], "place": "lake"})]))

    assert isinstance(said, MessageAppended)
    assert said.labels == {"tags": ("a",), "place": "lake"}


def test_only_the_latest_of_what_a_user_told_counts() -> None:
    def conversation(at_s: int, told: str) -> dict[str, Any]:
        metadata = {"user_context_message_data": {"about_user_message": told}}
        said = {"author": {"role": "user"}, "content": {"parts": ["Hi"]}, "metadata": metadata}
        return {"id": told, "create_time": at_s, "mapping": {"a": {"parent": None, "message": said}}}

    found = entries(conversion(), "chatgpt", [conversation(1_700_000_000, "new"), conversation(1_600_000_000, "old")])

    assert [event.text for event in events(found) if isinstance(event, FactPinned)] == ["new"]


def test_times_that_are_not_certain_are_those_before_and_named() -> None:
    made = conversion()
    found = entries(made, "mem0", [memory(created_at="01/02/2026")])

    assert events(found)[0].at_ms == THEN_MS
    assert any("are not certain" in reason for reason in made.left_out)


@pytest.mark.parametrize(("following", "hints"), [("https://example.org/?page=2", 1), (None, 0)])
def test_a_page_says_that_there_are_more(following: str | None, hints: int) -> None:
    made = conversion()

    entries(made, "mem0", [memory(), {"count": 300, "next": following, "previous": None}])

    assert len(made.hints) == hints
    assert not +made.left_out
