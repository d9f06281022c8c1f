"""Imports into a node that runs: once is enough, times are kept, and what does not fit is named by its line."""

import gzip
from collections.abc import AsyncIterator, Sequence
from pathlib import Path
from typing import Any
from uuid import UUID

import aiohttp
import msgspec
import pytest

from engram.api.app import build_application
from engram.api.server import HttpServer
from engram.cli import import_online
from engram.cli.progress import ProgressReporter
from engram.errors import NoLeaderError, OverloadedError
from engram.events import (
    Chunk,
    Event,
    FactPinned,
    FactUnpinned,
    MessageAppended,
    MessageDeleted,
    MessageEmbedded,
    SessionCreated,
    SessionDeleted,
    VisibilityChanged,
    WorkAbandoned,
)
from engram.import_export import export_splitting
from engram.import_export import import_online as intake
from engram.import_export.export_format import FOREIGN_STORE_ID, ExportHeader, ExportWriter
from tests.api.fake_cluster import FakeCluster
from tests.api.node import NOW_MS, Node, running_node

THEN_MS = NOW_MS - 86_400_000
HEADERS = {"Content-Type": "application/x-ndjson"}

Entry = Sequence[Event]


def message(
    message_id: str, text: str = "the cat is called Tom", *, session_id: str = "s", at_ms: int = THEN_MS
) -> Event:
    return MessageAppended(
        session_id=session_id, at_ms=at_ms, message_id=message_id, role="user", text=text, tokens=999
    )


def vectors(message_id: str, *, model: str = "letters", source_index: int = 0, value: bytes = b"\0<") -> Event:
    chunk = Chunk(start=0, end=7, vector=value + bytes(14))
    return MessageEmbedded(
        session_id="s",
        at_ms=THEN_MS,
        message_id=message_id,
        source_index=source_index,
        model=model,
        dimension=8,
        chunks=[chunk],
    )


def pinned(fact_id: str, text: str, at_ms: int = THEN_MS) -> Event:
    return FactPinned(session_id="s", at_ms=at_ms, fact_id=fact_id, text=text, tokens=1)


def build_export(*entries: Entry, end: bool = True, store_id: str = "other", formerly: str = "") -> bytes:
    writer = ExportWriter()
    head = ExportHeader(engram="0", created_at_ms=NOW_MS, store_id=store_id, cluster_id="", after=0, session_id=None)
    lines = writer.encode_header(head) + b"".join(
        writer.encode_entry(10 * (n + 1), entry, formerly) for n, entry in enumerate(entries)
    )
    return lines + writer.encode_trailer(10 * len(entries)) if end else lines


async def send(http: aiohttp.ClientSession, content: bytes, query: str = "") -> tuple[int, Any]:
    async with http.post(f"/import{query}", data=content, headers=HEADERS) as response:
        return response.status, await response.json()


async def import_export(http: aiohttp.ClientSession, content: bytes, query: str = "") -> Any:
    status, body = await send(http, content, query)
    assert status == 200, body
    return body


CONVERSATION: Sequence[Entry] = (
    [SessionCreated(session_id="s", at_ms=THEN_MS, agent_id="a", user_id="u", metadata={"team": "red"})],
    [message("m1"), vectors("m1")],
    [message("m2", "and the dog Rex"), message("m3", "both like milk")],
    [pinned("f1", "likes animals")],
    [VisibilityChanged(session_id="s", at_ms=THEN_MS + 1, visibility="shared")],
    [VisibilityChanged(session_id="s", at_ms=THEN_MS + 2, visibility="private")],
)


@pytest.fixture
async def other(tmp_path: Path) -> AsyncIterator[aiohttp.ClientSession]:
    """Return a client of another node, with nothing in it."""
    (tmp_path / "other").mkdir()
    async with running_node(tmp_path / "other") as node:
        server = HttpServer(build_application(node.services()), host="127.0.0.1", port=0, stop_s=1)
        await server.start()
        async with aiohttp.ClientSession(server.url) as http:
            yield http
        await server.stop()


async def test_an_import_keeps_ids_and_times(http: aiohttp.ClientSession) -> None:
    done = await import_export(http, build_export(*CONVERSATION))

    messages = (await (await http.get("/sessions/s/messages")).json())["messages"]
    assert [each["id"] for each in messages] == ["m1", "m2", "m3"]
    assert {each["timestamp"] for each in messages} == {"2026-04-30T00:00:00.000Z"}
    session = await (await http.get("/sessions/s")).json()
    assert (session["agent_id"], session["visibility"], session["counts"]["facts"]) == ("a", "Private", 1)
    assert (done["entries"], done["recorded"], done["last_line"]) == (6, 8, 8)


async def test_a_foreign_message_converted_differently_counts_as_existing(http: aiohttp.ClientSession) -> None:
    await import_export(http, build_export([message("m1", "as it was read first")], store_id=FOREIGN_STORE_ID))

    repeated = await import_export(http, build_export([message("m1", "as it is read now")], store_id=FOREIGN_STORE_ID))

    assert (repeated["recorded"], repeated["there"]) == (0, 1)
    assert (await send(http, build_export([message("m1", "as it is read now")])))[0] == 409


@pytest.mark.slow
async def test_items_under_a_sessions_former_id_are_not_imported_again(http: aiohttp.ClientSession) -> None:
    await import_export(
        http, build_export([message("m1"), message("m2")], [pinned("f1", "likes tea")], [pinned("f2", "likes gin")])
    )
    for path in ("/sessions/s/messages/m2", "/sessions/s/core-memory/f2"):
        assert (await http.delete(path)).ok
    created = SessionCreated(session_id="new", at_ms=THEN_MS, user_id="u")

    def renamed(*events: Event) -> list[Event]:
        return [msgspec.structs.replace(event, session_id="new") for event in (created, *events)]

    existing = [renamed(message("m1", "read otherwise")), renamed(message("m2")), renamed(pinned("f3", "likes tea"))]
    deleted = [renamed(pinned("f2", "likes gin"))]
    nothing = await import_export(http, build_export(*existing, *deleted, store_id=FOREIGN_STORE_ID, formerly="s"))
    one = await import_export(http, build_export(renamed(message("m3")), store_id=FOREIGN_STORE_ID, formerly="s"))

    assert (nothing["recorded"], nothing["there"], nothing["forgotten"]) == (0, 2, 2)
    assert one["recorded"] == 2
    sessions = (await (await http.get("/sessions")).json())["sessions"]
    assert [(each["session_id"], each["counts"]["messages"]) for each in sessions] == [("s", 1), ("new", 1)]


async def test_items_deleted_under_a_sessions_former_id_stay_deleted(http: aiohttp.ClientSession) -> None:
    await import_export(http, build_export([message("m1")]))
    assert (await http.delete("/sessions/s")).ok

    repeated = await import_export(
        http, build_export([message("m1", session_id="new")], store_id=FOREIGN_STORE_ID, formerly="s")
    )

    assert (repeated["recorded"], repeated["forgotten"]) == (0, 1)


async def test_the_same_export_twice_changes_nothing(http: aiohttp.ClientSession, node: Node) -> None:
    deleted: Sequence[Event] = [
        SessionDeleted(session_id="s", at_ms=THEN_MS - 9),
        FactUnpinned(session_id="s", at_ms=1, fact_id="f1"),
    ]
    content = build_export(
        [deleted[0]], *CONVERSATION, [deleted[1]], [MessageDeleted(session_id="s", at_ms=THEN_MS + 3, message_id="m9")]
    )
    await import_export(http, content)
    before, digest = len(node.log.stored_entries), await node.store.digest()

    repeated = await import_export(http, content)

    assert repeated["recorded"] == 0
    assert repeated["index"] is None
    assert len(node.log.stored_entries) == before
    assert await node.store.digest() == digest


@pytest.mark.slow
async def test_an_export_of_a_node_makes_the_same_read_models_elsewhere(
    http: aiohttp.ClientSession, other: aiohttp.ClientSession, node: Node
) -> None:
    await import_export(http, build_export(*CONVERSATION))
    for content in (
        {"role": "user", "content": "hello there", "id": "m4"},
        {"role": "tool", "content": "ok", "id": "m5", "tool_call_id": "c1", "timestamp": "2026-04-01T23:00:00-05:00"},
        {"role": "assistant", "content": None, "id": "m6", "tool_calls": [{"id": "c2"}], "data": {"a": [1]}},
        {"role": "user", "content": "tagged", "id": "m7", "metadata": {"tags": ["red", 2]}},
    ):
        await http.post("/sessions/s/messages", json=content)
    await http.delete("/sessions/s/messages/m2")
    exported = await (await http.get("/export")).read()

    await import_export(other, exported)

    for path in ("/sessions/s/messages", "/sessions/s/core-memory", "/sessions/s/context?max_tokens=500"):
        ours, theirs = [await (await client.get(path)).json() for client in (http, other)]
        assert strip(ours) == strip(theirs)


def strip(value: Any) -> Any:
    """Return an answer without log indexes, which are each node's own."""
    if isinstance(value, list):
        return [strip(each) for each in value]
    if not isinstance(value, dict):
        return value
    return {name: strip(each) for name, each in value.items() if "index" not in name}


async def test_an_interrupted_import_resumes_when_sent_again(http: aiohttp.ClientSession, node: Node) -> None:
    status, problem = await send(http, build_export(*CONVERSATION, end=False))

    assert status == 400
    assert "the export ends too early, after line 7: it was cut off" in problem["detail"]
    assert (await import_export(http, build_export(*CONVERSATION, [message("m4")])))["recorded"] == 1


@pytest.mark.parametrize(
    ("mine", "code", "named"),
    [
        ([message("m1", "something else")], "message_conflict", "message 'm1'"),
        ([pinned("f1", "hates animals")], "fact_conflict", "fact 'f1'"),
        ([SessionCreated(session_id="s", at_ms=THEN_MS, agent_id="b")], "session_conflict", "another agent"),
    ],
)
async def test_a_conflict_stops_the_import_and_names_its_line(
    http: aiohttp.ClientSession, node: Node, mine: Entry, code: str, named: str
) -> None:
    await import_export(http, build_export(*CONVERSATION))
    content = build_export([message("m7")], mine, [message("m8")])

    status, problem = await send(http, content)

    assert (status, problem["code"]) == (409, code)
    assert problem["detail"].startswith("line 3: ")
    assert named in problem["detail"]
    assert isinstance(node.entries[-1][0], MessageAppended)
    assert node.entries[-1][0].message_id == "m7"


async def test_a_conflict_can_be_skipped(http: aiohttp.ClientSession) -> None:
    await import_export(http, build_export(*CONVERSATION))
    content = build_export([message("m1", "something else"), message("m6")], [message("m8")])

    done = await import_export(http, content, "?on_conflict=skip&first_line=100")

    assert [(each["line"], each["code"]) for each in done["refusals"]] == [(100, "message_conflict")]
    assert (done["refused"], done["recorded"]) == (1, 1)
    assert (await http.get("/sessions/s/messages/m6")).status == 404


@pytest.mark.parametrize(
    ("event", "expected_detail"),
    [
        (message("m1", " "), "content must not be blank"),
        (message("m\n"), "control character"),
        (SessionCreated(session_id="", at_ms=THEN_MS), "session_id has 0 characters"),
        (vectors("m1", value=b"\0"), "a vector has 15 bytes"),
    ],
)
async def test_an_event_that_no_command_would_write_is_refused(
    http: aiohttp.ClientSession, node: Node, event: Event, expected_detail: str
) -> None:
    status, problem = await send(http, build_export([message("m0")], [event]))

    assert status == 400
    assert "line 3: " in problem["detail"]
    assert expected_detail in problem["detail"]
    assert len(node.entries) == 1


async def test_a_future_timestamp_is_moved_to_just_after_the_previous_event(
    http: aiohttp.ClientSession, node: Node
) -> None:
    later_ms, generated_ms = NOW_MS + 3_600_000, THEN_MS + 500
    generated_id = str(UUID(int=generated_ms << 80 | 7 << 76 | 2 << 62))
    spoiled = [
        message("m1"),
        message("m2", at_ms=later_ms),
        message(generated_id, at_ms=later_ms),
        message("m4", at_ms=later_ms),
    ]

    await import_export(http, build_export(*([event] for event in spoiled)))
    repeated = await import_export(http, build_export(*([event] for event in spoiled)))

    assert [event.at_ms - THEN_MS for entry in node.entries for event in entry[:1]] == [0, 1, 500, 501]
    assert repeated["recorded"] == 0


async def test_tokens_are_counted_anew(http: aiohttp.ClientSession) -> None:
    await import_export(http, build_export([message("m1", "three words here")]))

    assert (await (await http.get("/sessions/s/messages/m1")).json())["tokens"] == 3


async def test_vectors_of_this_model_are_imported_and_others_recomputed(
    http: aiohttp.ClientSession, node: Node
) -> None:
    unsound = vectors("m3", value=b"\0\x7c")  # infinite

    done = await import_export(
        http,
        build_export(
            [message("m1"), vectors("m1")], [message("m2"), vectors("m2", model="x")], [message("m3"), unsound]
        ),
    )

    stored_vectors = [
        event.chunks[0].vector[:2] for entry in node.entries for event in entry if isinstance(event, MessageEmbedded)
    ]
    assert len(stored_vectors) == 3
    assert stored_vectors[0] == b"\0<"
    assert stored_vectors[1] == stored_vectors[2] != b"\0<"
    assert done["left_out"] == 2


async def test_vectors_that_came_later_find_their_message(http: aiohttp.ClientSession, node: Node) -> None:
    """A message whose vectors are lacking gets those of a later line, which names another node's log index."""
    services = node.services()
    assert services.importer is not None
    services.ingest._embedder = None  # noqa: SLF001 - as where a remote model embeds later
    server = HttpServer(build_application(services), host="127.0.0.1", port=0, stop_s=1)
    await server.start()
    async with aiohttp.ClientSession(server.url) as client:
        failed = WorkAbandoned(session_id="s", at_ms=1, work="embedding", message_id="m0", error="away", attempts=5)
        await import_export(
            client, build_export([message("m0")], [failed], [message("m1")], [vectors("m1", source_index=30)])
        )
        status = (await (await client.get("/sessions/s/messages/m1")).json())["embedding"]
    await server.stop()

    assert status == "done"


async def test_an_imported_deletion_erases_older_data(http: aiohttp.ClientSession) -> None:
    await import_export(http, build_export(*CONVERSATION, [message("n1", session_id="t")]))
    later = build_export(
        [MessageDeleted(session_id="s", at_ms=THEN_MS + 5, message_id="m1")],
        [FactUnpinned(session_id="s", at_ms=THEN_MS + 5, fact_id="f1")],
        [SessionDeleted(session_id="t", at_ms=THEN_MS + 5)],
    )

    skipped = await import_export(http, later, "?deletions=skip")
    done = await import_export(http, later)

    assert (skipped["unwanted"], skipped["recorded"], done["recorded"]) == (3, 0, 3)
    assert (await http.get("/sessions/s/messages/m1")).status == 404
    assert (await http.get("/sessions/t")).status == 404
    assert (await (await http.get("/sessions/s/core-memory")).json())["facts"] == []


async def test_a_message_outlives_a_deletion_that_came_before_it(http: aiohttp.ClientSession, node: Node) -> None:
    """Deleting what is unknown is no error, so a message may come behind a deletion of its id."""
    content = build_export([MessageDeleted(session_id="s", at_ms=THEN_MS - 1, message_id="m1")], *CONVERSATION)
    await import_export(http, content)
    before = len(node.log.stored_entries)

    repeated = await import_export(http, content)

    assert (repeated["recorded"], repeated["left_out"], len(node.log.stored_entries)) == (0, 1, before)
    assert (await http.get("/sessions/s/messages/m1")).status == 200


async def test_an_older_event_does_not_revert_a_sessions_last_change(http: aiohttp.ClientSession) -> None:
    await http.post("/sessions/s/messages", json={"role": "user", "content": "hello", "id": "m0"})
    before = await (await http.get("/sessions/s")).json()

    await import_export(http, build_export([message("m1"), vectors("m1")], [pinned("f1", "likes animals")]))

    after = await (await http.get("/sessions/s")).json()
    assert after["counts"]["messages"] == 2
    assert (after["updated_at"], after["created_at"]) == (before["updated_at"], before["created_at"])
    past = await (await http.get(f"/sessions/s?as_of={after['index']}")).json()
    assert past["updated_at"] == after["updated_at"]


async def test_a_session_that_was_made_again_outlives_an_older_deletion(http: aiohttp.ClientSession) -> None:
    await import_export(http, build_export([message("m1", at_ms=THEN_MS + 9)]))

    await import_export(http, build_export([SessionDeleted(session_id="s", at_ms=THEN_MS)]))

    assert (await http.get("/sessions/s/messages/m1")).status == 200


async def test_locally_deleted_data_stays_deleted(http: aiohttp.ClientSession) -> None:
    await import_export(http, build_export(*CONVERSATION))
    await http.delete("/sessions/s/messages/m2")

    done = await import_export(http, build_export(*CONVERSATION))

    assert (done["forgotten"], done["recorded"]) == (1, 0)
    assert (await http.get("/sessions/s/messages/m2")).status == 404


async def test_a_workers_failure_is_not_imported(http: aiohttp.ClientSession, node: Node) -> None:
    failed = WorkAbandoned(session_id="s", at_ms=1, work="embedding", message_id="m1", error="away", attempts=5)

    done = await import_export(http, build_export([message("m1")], [failed]))

    assert (done["left_out"], len(node.entries)) == (1, 1)


@pytest.mark.slow
async def test_many_lines_are_imported_in_order(http: aiohttp.ClientSession, node: Node) -> None:
    entries = [[message(f"m{number}", f"number {number}", session_id=f"s{number % 3}")] for number in range(500)]

    done = await import_export(http, build_export(*entries))

    assert done["recorded"] == 500
    appended = [entry[0] for entry in node.entries if isinstance(entry[0], MessageAppended)]
    assert [event.message_id for event in appended] == [f"m{number}" for number in range(500)]


async def test_another_media_type_is_refused(http: aiohttp.ClientSession) -> None:
    async with http.post("/import", data=b"{}", headers={"Content-Type": "text/plain"}) as response:
        assert response.status == 415
        assert "it takes application/x-ndjson" in (await response.json())["detail"]


@pytest.mark.parametrize("content", [b"", b"\n", b"{}\n", b'{"format":"other"}\n', gzip.compress(b"{}", mtime=0)])
async def test_a_body_that_is_not_an_export_is_refused(http: aiohttp.ClientSession, content: bytes) -> None:
    status, problem = await send(http, content)

    assert status == 400
    assert problem["detail"].startswith("this is not an engram export: it ")
    assert "imported" not in problem["detail"]


@pytest.mark.slow
async def test_an_import_into_an_overloaded_log_fails_and_can_be_retried(
    http: aiohttp.ClientSession, node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(intake, "OVERLOAD_WAIT_MAX_S", 0.1)
    node.log.refuse_with = OverloadedError("full")
    status, problem = await send(http, build_export(*CONVERSATION))
    node.log.refuse_with = None

    assert (status, problem["code"]) == (503, "overloaded")
    assert problem["detail"].startswith("line 2: full")
    assert (await import_export(http, build_export(*CONVERSATION)))["recorded"] == 8


async def test_a_log_without_a_leader_says_where_the_import_stopped(http: aiohttp.ClientSession, node: Node) -> None:
    node.log.refuse_with = NoLeaderError("no leader is known")

    status, problem = await send(http, build_export(*CONVERSATION))

    assert (status, problem["code"]) == (503, "no_leader")
    assert "line 2: " in problem["detail"]


async def test_concurrent_imports_are_limited(http: aiohttp.ClientSession, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(intake, "IMPORTS_MAX", 0)

    assert (await send(http, build_export(*CONVERSATION)))[0] == 503


async def test_an_import_is_redirected_to_the_leader(node: Node, cluster: FakeCluster, server: HttpServer) -> None:
    cluster.leader_id = 2
    async with (
        aiohttp.ClientSession(server.url) as http,
        http.post("/import", data=build_export(*CONVERSATION), headers=HEADERS, allow_redirects=False) as response,
    ):
        assert response.status == 307
        assert response.headers["Location"].endswith("/import")


async def test_the_command_corrects_times_over_all_parts_of_a_file(
    server: HttpServer, node: Node, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(export_splitting, "PART_LINES", 1)
    year_2100_ms = 4_102_444_800_000
    spoiled = [message("m1"), *(message(name, at_ms=year_2100_ms) for name in ("m2", "m3"))]
    path = tmp_path / "spoiled.jsonl"
    path.write_bytes(build_export(*([event] for event in spoiled)))

    await import_online.import_into_node(
        server.url,
        [str(path)],
        import_online.ImportPolicy(on_conflict="stop", deletions="apply", from_line=2),
        ProgressReporter(),
    )

    assert [entry[0].at_ms - THEN_MS for entry in node.entries] == [0, 1, 2]


def visibility(value: str, after_ms: int) -> Entry:
    return [VisibilityChanged(session_id="s", at_ms=THEN_MS + after_ms, visibility=value)]


@pytest.mark.parametrize(
    ("here", "imported", "expected"),
    [
        ([[message("m", at_ms=THEN_MS + 9)]], visibility("shared", 5), "Shared"),
        ([visibility("shared", 1), [message("m", at_ms=THEN_MS + 9)]], visibility("private", 5), "Private"),
        ([visibility("shared", 1), visibility("private", 9)], visibility("shared", 1), "Private"),
    ],
)
async def test_only_a_later_change_of_visibility_outdates_an_imported_one(
    http: aiohttp.ClientSession, here: Sequence[Entry], imported: Entry, expected: str
) -> None:
    await import_export(http, build_export(*here))

    await import_export(http, build_export(imported))

    assert (await (await http.get("/sessions/s")).json())["visibility"] == expected
