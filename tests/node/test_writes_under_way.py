"""A write that began before a deletion brings nothing back, whichever process or member has received it."""

import asyncio
import sys
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from time import perf_counter

import pytest
from aiohttp import ClientSession

from engram.api.http.request_age import AGE_HEADER
from engram.events import MessageAppended, SessionCreated
from engram.import_export.export_format import FOREIGN_STORE_ID
from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.waiting import wait_until
from tests.import_export.exports import build_export
from tests.server_process import START_S_MAX, ServerProcess, find_free_port

pytestmark = [pytest.mark.node, pytest.mark.timeout(300)]

JSON = {"Content-Type": "application/json"}
MESSAGE = b'{"messages": [{"role": "user", "content": "late"}], "session": {"user_id": "ann"}}'


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), {"ENGRAM_FRONTS": "1"}) as node:
        yield node


@pytest.fixture
async def http(node: ServerProcess) -> AsyncIterator[ClientSession]:
    async def has_frontend() -> bool:
        return "a frontend is serving" in node.log

    await wait_until(has_frontend, "a frontend serves", within_s=START_S_MAX)
    async with ClientSession(node.url) as http:
        yield http


async def send(http: ClientSession, method: str, path: str, **options) -> int:
    async with http.request(method, path, **options) as response:
        return response.status


async def send_around(
    http: ClientSession, method: str, path: str, body: bytes, deletion: str, headers=JSON, pause_s=0.002
):
    """Begin a request, have a deletion acknowledged, and only then send the body."""

    async def send_body() -> AsyncIterator[bytes]:
        began_s = perf_counter()

        async def is_later() -> bool:  # times have whole milliseconds, and an age leaves out the way to the leader
            return perf_counter() > began_s + pause_s

        await wait_until(is_later, "the request is old enough", within_s=START_S_MAX)
        assert await send(http, "DELETE", deletion) < 300
        yield body

    async with http.request(method, path, data=send_body(), headers=headers, expect100=True) as response:
        return response.status, await response.json()


@pytest.mark.parametrize(
    ("method", "path", "deletion"),
    [
        ("PUT", "/files/a.txt?user_id=ann", "/users/ann"),
        ("PUT", "/files/a.txt?user_id=ann", "/files/a.txt?user_id=ann"),
        ("PUT", "/files/first.txt?user_id=cy", "/files/first.txt?user_id=cy"),
        ("PUT", "/files/u\u0308.txt?user_id=ann", "/files/\u00fc.txt?user_id=ann"),
        ("POST", "/sessions/new/messages", "/users/ann"),
    ],
)
async def test_a_write_under_way_is_refused_and_the_next_one_is_not(http, method, path, deletion) -> None:
    status, problem = await send_around(http, method, path, MESSAGE, deletion)

    assert (status, problem["code"]) == (409, "deleted_meanwhile")
    assert await send(http, "GET", path) == 404
    assert await send(http, method, path, data=MESSAGE, headers=JSON) < 300


@pytest.mark.parametrize("deletion", ["/users/bob", "/files/other.txt?user_id=ann", "/files/b.txt?agent_id=ann"])
async def test_other_deletions_do_not_concern_it(http, deletion) -> None:
    assert (await send_around(http, "PUT", "/files/b.txt?user_id=ann", deletion.encode(), deletion))[0] == 200


@pytest.mark.parametrize(("age", "status"), [("0", 204), ("600000", 409), ("-1", 400), ("9" * 13, 400)])
async def test_a_request_can_say_that_its_work_began_earlier(http, age, status) -> None:
    await send(http, "DELETE", "/sessions/cleared")

    actual = await send(http, "PUT", "/sessions/cleared/core-memory", json={"fact": "late"}, headers={AGE_HEADER: age})

    assert actual == status


@pytest.mark.parametrize(("store_id", "deletions"), [("a", "apply"), ("b", "undo"), (FOREIGN_STORE_ID, "apply")])
async def test_an_import_leaves_out_a_user_who_is_forgotten_meanwhile(http, store_id, deletions) -> None:
    forgotten, other = f"di-{store_id}", f"ed-{store_id}"
    entries = [
        [event]
        for name in (forgotten, other)
        for event in (
            SessionCreated(session_id=name, at_ms=1, user_id=name),
            MessageAppended(session_id=name, at_ms=2, message_id="m", role="user", text="late", tokens=1),
        )
    ]
    body, headers = b"".join(build_export(entries, store_id)), {"Content-Type": "application/x-ndjson"}

    status, counts = await send_around(
        http, "POST", f"/import?deletions={deletions}", body, f"/users/{forgotten}", headers
    )

    assert (status, counts["forgotten"], counts["recorded"]) == (200, 2, 2)
    assert [await send(http, "GET", f"/sessions/{name}") for name in (forgotten, other)] == [404, 200]


async def test_a_command_that_adds_a_folder_does_not_bring_its_user_back(node, http, tmp_path: Path) -> None:
    for number in range(1_000):
        (tmp_path / f"{number}.md").write_text(f"Note {number}.")
    arguments = ["-m", "engram", "add", tmp_path, "--user", "flo", "--url", node.url]
    command = await asyncio.create_subprocess_exec(sys.executable, *arguments, stderr=asyncio.subprocess.PIPE)

    async def exists() -> bool:
        return await send(http, "GET", "/users/flo") == 200

    await wait_until(exists, "the first file is stored", within_s=START_S_MAX)
    await send(http, "DELETE", "/users/flo")
    _, errors = await command.communicate()

    assert (command.returncode, await exists()) == (1, False)
    assert b"deleted_meanwhile" in errors


async def test_a_follower_tells_the_leader_when_a_write_began(tmp_path: Path) -> None:
    options = ClusterOptions(
        heartbeat_ms=200, election_ms=3000, environ={"ENGRAM_OPERATOR_KEY": "o" * 40, "ENGRAM_AUTH": "optional"}
    )
    headers = {"X-API-Key": "o" * 40, "Engram-Tenant": "default"}  # a request with a key is forwarded
    async with Cluster.running(tmp_path, options) as cluster:
        follower = min(set(cluster.ports) - {await cluster.find_leader(set(cluster.ports))})
        async with ClientSession(f"http://127.0.0.1:{cluster.ports[follower]}", headers=headers) as http:

            async def accepts_files() -> bool:
                return await send(http, "PUT", "/files/a.txt?user_id=ann", data=b"first") < 300

            await wait_until(accepts_files, "the members know each other's versions", within_s=START_S_MAX)
            for method, path in (("PUT", "/files/a.txt?user_id=ann"), ("POST", "/sessions/s/messages")):
                assert (await send_around(http, method, path, MESSAGE, "/users/ann", pause_s=1))[0] == 409
                assert await send(http, method, path, data=MESSAGE, headers=JSON) < 300
