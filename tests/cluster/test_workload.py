"""The workload's clients keep track of acknowledged writes, and detect when a node loses one."""

import asyncio
import random
import signal
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from time import perf_counter

import pytest

from tests.cluster.checks import NO_FINDINGS, check_nodes
from tests.cluster.cluster_process import Node
from tests.cluster.connections import Access
from tests.cluster.http_requests import send_request
from tests.cluster.waiting import WaitTimeoutError
from tests.cluster.workload import GuaranteeViolationError, Workload, WorkloadOptions
from tests.server_process import find_free_port

pytestmark = pytest.mark.slow

OPTIONS = WorkloadOptions(writers=3, pause_s=0.001, timeout_s=0.5, batch_share=0.3, read_every_s=0.005)

Answering = Callable[[str], Awaitable[bytes]]
"""Takes the first line of a request, returns the response."""


def response(status: int, *headers: str, body: str = "") -> bytes:
    lines = [f"HTTP/1.1 {status} Said", f"Content-Length: {len(body)}", *headers]
    return ("\r\n".join(lines) + "\r\n\r\n" + body).encode()


@asynccontextmanager
async def fake_node(answering: Answering) -> AsyncIterator[int]:
    """Serve on a free port whatever `answering` returns."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while True:
                head = (await reader.readuntil(b"\r\n\r\n")).decode()
                length = head.partition("Content-Length: ")[2].partition("\r\n")[0]
                await reader.readexactly(int(length))
                writer.write(await answering(head.partition("\r\n")[0]))
        except asyncio.IncompleteReadError, ConnectionError:
            pass
        finally:
            writer.close()

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    async with server:
        yield server.sockets[0].getsockname()[1]


async def accepting(line: str) -> bytes:
    return response(204 if line.startswith("POST") else 200, "Engram-Index: 7")


async def refusing(line: str) -> bytes:
    return response(503, "Retry-After: 1")


async def hanging(line: str) -> bytes:
    return b""


async def write_some(
    ports: dict[int, int], *, but_by: tuple[int, ...] = (), options: WorkloadOptions = OPTIONS
) -> Workload:
    async with Workload(ports, random.Random(1), options) as workload:
        for _ in range(20):
            await workload.wait_written(perf_counter(), excluded_ids=but_by, within_s=10)
    return workload


@pytest.mark.slow
async def test_workload_detects_loss_and_crash_loses_nothing(tmp_path: Path) -> None:
    node = Node(1, tmp_path, port=find_free_port(), raft_port=find_free_port(), announced_port=0)
    await asyncio.to_thread(node.start)
    try:
        async with Workload({1: node.port}, random.Random(1), OPTIONS) as workload:
            await workload.wait_written(perf_counter(), excluded_ids=(), within_s=10)
            node.signal(signal.SIGKILL)
            await node.wait_ended()
            await asyncio.to_thread(node.start)
            await workload.wait_written(perf_counter(), excluded_ids=(), within_s=10)

        assert workload.outcomes()["not connected"] > 0
        assert await check_nodes({1: node.port}, workload) == (NO_FINDINGS, [])
        await send_request(node.port, "DELETE", "/sessions/s-1/messages/m0", timeout_s=10)
        assert await check_nodes({1: node.port}, workload) == (NO_FINDINGS._replace(lost=["node 1: s-1/m0"]), [])
    finally:
        await asyncio.to_thread(node.kill)


async def test_a_node_that_refuses_is_left_for_another() -> None:
    async with fake_node(refusing) as one, fake_node(accepting) as other:
        workload = await write_some({1: one, 2: other})

    assert {done.node_id for done in workload.acknowledgements()} == {2}


async def test_a_node_that_hangs_is_left_for_another_in_time() -> None:
    options = WorkloadOptions(writers=2, pause_s=0.001, timeout_s=0.2, batch_share=0)
    async with fake_node(hanging) as one, fake_node(accepting) as other:
        workload = await write_some({1: one, 2: other}, options=options)

    assert {done.node_id for done in workload.acknowledgements()} == {2}
    assert workload.outcomes()["no answer"] > 0


async def test_a_redirect_is_followed_at_once() -> None:
    async with fake_node(accepting) as leader:

        async def redirecting(line: str) -> bytes:
            return response(307, f"Location: http://127.0.0.1:{leader}{line.split()[1]}")

        async with fake_node(redirecting) as follower:
            workload = await write_some({1: leader, 2: follower})

    assert {done.node_id for done in workload.acknowledgements()} == {1}
    assert max(done.attempts for done in workload.acknowledgements()) == 1


async def test_a_writer_with_a_key_uses_all_members() -> None:
    async with fake_node(accepting) as one, fake_node(accepting) as other:
        workload = await write_some({1: one, 2: other}, options=replace(OPTIONS, writers=0, access=Access(key="k")))

    assert {done.node_id for done in workload.acknowledgements()} == {1, 2}


async def test_redirect_of_a_request_with_a_key_ends_the_drill() -> None:
    async def redirecting(line: str) -> bytes:
        return response(307, "Location: http://127.0.0.1:1/")

    async with fake_node(redirecting) as one:
        with pytest.raises(ExceptionGroup) as caught:
            await write_some({1: one}, options=replace(OPTIONS, access=Access(key="k")))

    assert caught.group_contains(GuaranteeViolationError)


async def test_nodes_that_redirect_to_one_another_are_no_endless_loop() -> None:
    redirect_ports: list[int] = []

    async def redirecting(line: str) -> bytes:
        return response(307, f"Location: http://127.0.0.1:{redirect_ports[0]}{line.split()[1]}")

    async with fake_node(redirecting) as one, fake_node(redirecting) as other:
        redirect_ports.append(one)
        with pytest.raises(ExceptionGroup) as caught:
            async with Workload({1: one, 2: other}, random.Random(1), OPTIONS) as workload:
                await workload.wait_written(perf_counter(), excluded_ids=(), within_s=0.2)

    assert caught.group_contains(WaitTimeoutError)
    assert workload.outcomes()["redirected twice"] > 0


@pytest.mark.slow
async def test_informed_client_skips_avoided_nodes() -> None:
    async with fake_node(hanging) as one, fake_node(accepting) as other:
        workload = Workload({1: one, 2: other}, random.Random(1), WorkloadOptions(writers=0, timeout_s=2))
        workload.writers[0].caller.node_id = 1
        async with workload:
            workload.avoid_nodes([1])
            await workload.wait_written(perf_counter(), excluded_ids=[1], within_s=1)

    assert {done.node_id for done in workload.acknowledgements()} == {2}


async def test_unexpected_response_ends_the_drill() -> None:
    async def failing(line: str) -> bytes:
        return response(400)

    async with fake_node(failing) as one:
        with pytest.raises(ExceptionGroup) as caught:
            await write_some({1: one})

    assert caught.group_contains(GuaranteeViolationError)


async def test_a_node_that_fails_is_left_for_another_and_noted() -> None:
    async def failing(line: str) -> bytes:
        return response(500)

    async with fake_node(failing) as one, fake_node(accepting) as other:
        workload = await write_some({1: one, 2: other})

    assert {done.node_id for done in workload.acknowledgements()} == {2}
    assert set(workload.failures()) == {"node 1 answered 500: "}


@pytest.mark.parametrize("stale", [response(404), response(200, "Engram-Index: 6")], ids=["gone", "of before"])
async def test_stale_read_is_recorded(stale: bytes) -> None:
    async def forgetting(line: str) -> bytes:
        return await accepting(line) if line.startswith("POST") else stale

    async with fake_node(forgetting) as one:
        workload = await write_some({1: one})

    assert all(reader.stale for reader in workload.readers)


async def test_refused_read_is_not_stale() -> None:
    async def busy(line: str) -> bytes:
        return await accepting(line) if line.startswith("POST") else response(503)

    async with fake_node(busy) as one:
        workload = await write_some({1: one})

    assert not any(reader.stale for reader in workload.readers)
    assert all(reader.unanswered.total() for reader in workload.readers)


async def test_write_gap_spans_last_write_before_to_first_after() -> None:
    released = asyncio.Event()
    released.set()

    async def waiting(line: str) -> bytes:
        await released.wait()
        return await accepting(line)

    async with fake_node(waiting) as one:
        async with Workload({1: one}, random.Random(1), WorkloadOptions(writers=2, timeout_s=60)) as workload:
            await workload.wait_written(perf_counter(), excluded_ids=(), within_s=10)
            released.clear()
            from_s = perf_counter()
            with pytest.raises(WaitTimeoutError):
                await workload.wait_written(from_s + 0.05, excluded_ids=(), within_s=0.3)
            released.set()
            to_s = await workload.wait_written(from_s + 0.05, excluded_ids=(), within_s=10)

        assert 0.2 < workload.longest_gap_s(from_s, to_s) <= to_s - from_s + 0.05
        assert workload.slowest_s(from_s, to_s) > 0.2
