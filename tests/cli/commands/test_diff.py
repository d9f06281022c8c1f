"""`engram diff`: on the data folder of a stopped node, and against one that serves HTTP."""

import asyncio
import json
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from aiohttp import ClientSession

from engram.api.app import build_application
from engram.api.server import HttpServer
from engram.events import FactUnpinned, MessageDeleted, VisibilityChanged, encode
from tests.api.node import running_node
from tests.cli.conftest import Run
from tests.cli.data_folder import AT_MS, TEXT, DataFolder, conversation, document, message
from tests.deadlines import DEADLINE_S
from tests.node.test_server import request
from tests.projections.histories import appended, summarized
from tests.server_process import ServerProcess

pytestmark = pytest.mark.slow


@pytest.fixture
async def url(tmp_path: Path) -> AsyncIterator[str]:
    """Return the address of a node with a session `s/1` of two messages."""
    (tmp_path / "node").mkdir()
    async with running_node(tmp_path / "node") as node:
        server = HttpServer(build_application(node.services()), host="127.0.0.1", port=0, stop_s=1)
        await server.start()
        for number in (1, 2):
            node.log.propose(encode([appended(f"m{number}", f"hello {number}", session_id="s/1")]))
        await node.projector.wait_applied(2, timeout_s=DEADLINE_S)
        yield server.url
        await server.stop()


@pytest.mark.node
def test_diff_and_replay_see_the_last_write_of_a_node_that_was_killed(tmp_path: Path, free_port: int, run: Run) -> None:
    with ServerProcess(tmp_path, free_port) as server:
        request(f"{server.url}/sessions/s1/messages", "POST", {"role": "user", "content": "last words"})
        server.kill()

    assert "last words" in run("diff", "--session", "s1", "--from", "1", "--data-dir", str(server.data)).out
    assert (
        "last words"
        in run("replay", "--to", "2099-01-01T00:00:00Z", "--session", "s1", "--data-dir", str(server.data)).out
    )


def test_diff_prints_one_line_per_change(folder: DataFolder, run: Run) -> None:
    asyncio.run(
        folder.write(
            [
                *conversation(messages=2),
                message("s1", "m9", f"{TEXT}\nas ever"),
                [MessageDeleted(session_id="s1", at_ms=AT_MS, message_id="m0")],
                [FactUnpinned(session_id="s1", at_ms=AT_MS, fact_id="f1")],
                [VisibilityChanged(session_id="s1", at_ms=AT_MS, visibility="shared")],
                [summarized("m1", "m9", source_index=5, text="coffee, twice", session_id="s1")],
            ]
        )
    )

    result = run("diff", "--session", "s1", "--from", "4")

    assert (result.code, result.err) == (0, "")
    assert result.out.splitlines() == [
        "session s1, from entry 4 (2023-11-14T22:13:20.000Z) to entry 9 (2023-11-14T22:13:20.000Z)",
        f"+        5 message m9 user: {TEXT} as ever",
        "-        6 message m0",
        "~        5 vectors of message m9 by wordllama-l2-supercat-256",
        "+        9 summary of 2 messages: coffee, twice",
        "-        7 fact f1",
        "visibility: Private -> Shared",
        "messages: 1 -> 2",
        "facts: 0 -> 0",
        "tokens: 9 -> 18",
    ]


def test_diff_includes_entries_that_are_not_folded_yet(folder: DataFolder, run: Run) -> None:
    asyncio.run(folder.write(conversation(messages=3), folded=2))

    result = run("diff", "--session", "s1", "--json")

    diff = json.loads(result.out)
    assert (result.code, diff["counts_after"]["messages"], diff["to_index"]) == (0, 3, 5)


def test_diff_shows_context_changes_for_a_query(folder: DataFolder, run: Run) -> None:
    asyncio.run(folder.write(conversation(messages=3)))

    result = run("diff", "--session", "s1", "--from", "3", "--to", "4", "--query", "coffee")

    assert result.out.splitlines()[-2:] == [
        "context for 'coffee':",
        f"+        4 conversation: m2 of session s1: {TEXT}, says number 2",
    ]


DOCUMENTS = [
    document("home", '{"city":"Porto"}'),
    document("home", '{"city":"Rome"}'),
    document("pet", '{"cat":"Tom"}'),
]


def test_document_diff_shows_both_values(folder: DataFolder, run: Run) -> None:
    asyncio.run(folder.write(DOCUMENTS))

    result = run("diff", "--namespace", "users.ann", "--from", "2")
    nothing = run("diff", "--namespace", "users.ann", "--from", "4")

    assert (result.code, result.err) == (0, "")
    assert result.out.splitlines()[1:] == [
        '-        2 document home: {"city":"Porto"}',
        '+        3 document home: {"city":"Rome"}',
        '+        4 document pet: {"cat":"Tom"}',
    ]
    assert nothing.out.splitlines()[1:] == ["nothing changed"]


async def test_document_diff_works_against_a_running_node(run: Run, url: str) -> None:
    async with ClientSession(url) as http:
        await http.put("/documents/users.ann/home", json={"value": {"city": "Porto"}})

    result = await asyncio.to_thread(run, "diff", "--namespace", "users.ann", "--url", url)

    assert result.out.splitlines()[1:] == ['+        3 document home: {"city":"Porto"}']


@pytest.mark.slow
@pytest.mark.parametrize(
    ("argv", "complaint"),
    [
        (["--session", "s1", "--from", "soon"], "--from is 'soon'; it takes a log index, or an RFC 3339 time"),
        (["--session", "s1", "--to", "99"], "--to is 99; this node has applied the log up to entry 5"),
        (["--session", "s1", "--from", "4", "--to", "3"], "--from is log entry 4, which is after --to, log entry 3"),
        (["--session", "s2"], "session 's2' is unknown as of log entry 5"),
        (["--namespace", "a", "--query", "x"], "--query compares contexts, which only sessions and users have"),
    ],
)
def test_invalid_comparison_is_reported_in_one_line(
    folder: DataFolder, run: Run, argv: list[str], complaint: str
) -> None:
    asyncio.run(folder.write(conversation(messages=3)))

    result = run("diff", *argv)

    assert (result.code, result.out) == (1, "")
    assert result.err.startswith(f"engram: {complaint}")


async def test_running_node_gives_the_same_diff(run: Run, url: str) -> None:
    result = await asyncio.to_thread(run, "diff", "--session", "s/1", "--from", "1", "--url", url)

    assert result.out.splitlines()[1:3] == ["+        2 message m2 user: hello 2", "messages: 1 -> 2"]


async def test_rejection_by_a_running_node_is_printed_with_its_code(run: Run, url: str) -> None:
    result = await asyncio.to_thread(run, "diff", "--session", "nobody", "--url", url)

    assert (result.code, result.out) == (1, "")
    assert "(session_not_found)" in result.err


@pytest.mark.parametrize("user_id", ["..", "a/b?c%20"])
async def test_running_node_compares_a_user_of_any_name(run: Run, url: str, user_id: str) -> None:
    async with ClientSession(url) as http:
        body = {"id": "m1", "role": "user", "content": "hello", "session": {"user_id": user_id}}
        await http.post("/sessions/s2/messages", json=body)

    result = await asyncio.to_thread(run, "diff", "--user", user_id, "--url", url)

    assert result.out.splitlines()[1:] == ["+        3 message m1 user of session s2: hello", "new sessions: s2"]
