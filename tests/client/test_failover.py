"""Leaders of three real nodes are killed, and stand still, under clients that notice nothing but a delay."""

import asyncio
import signal
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from engram_client import AsyncEngram
from tests.cluster.cluster_process import FAST_ELECTIONS, Cluster
from tests.cluster.waiting import pause, wait_until

CLIENTS = 4
THINK_S = 0.02
"""Between two writes of a client: with none, all processors are busy, and nodes start slowly."""
KILLS = 5
WRITES_BETWEEN = 20
"""Of each client, before something happens to the leader, and after it."""


class Writer:
    """A client with a session of its own, which it writes to and reads as an agent does: no error is caught."""

    def __init__(self, number: int, urls: list[str]) -> None:
        self.session_id = f"session-{number}"
        self.written: list[str] = []
        self.longest_s = 0.0
        self._urls = urls

    async def run(self, stopping: asyncio.Event) -> None:
        """Write until told to stop."""
        async with AsyncEngram(self._urls) as engram:
            session = engram.session(self.session_id)
            while not stopping.is_set():
                written = await self._timed(session.add(f"message {len(self.written)}"))
                assert written.status == "created"
                self.written.append(written.id)
                [latest] = await self._timed(session.latest(1))
                assert latest.id == written.id, "a read missed what its own client had written"
                await pause(THINK_S)

    async def _timed[T](self, call: Awaitable[T]) -> T:
        started_s = time.perf_counter()
        try:
            return await call
        finally:
            self.longest_s = max(self.longest_s, time.perf_counter() - started_s)


class Follower:
    """A client that follows the log."""

    def __init__(self, urls: list[str]) -> None:
        self.seen: Counter[tuple[str, str | None]] = Counter()
        self._urls = urls

    async def run(self) -> None:
        """Note each message, for as long as it is let."""
        async with AsyncEngram(self._urls) as engram:
            async for event in engram.events():
                if event.type == "MessageAppended":
                    self.seen[event.session_id, event.message_id] += 1


@asynccontextmanager
async def clients(cluster: Cluster) -> AsyncIterator[list[Writer]]:
    """Let clients write and read meanwhile; at the end all that they wrote must be there once, and have been told of once."""
    urls = [f"http://127.0.0.1:{port}" for port in cluster.ports.values()]
    writers, follower = [Writer(number, urls) for number in range(CLIENTS)], Follower(urls)
    stopping = asyncio.Event()
    async with asyncio.TaskGroup() as group:
        following = group.create_task(follower.run())
        async with asyncio.TaskGroup() as writing:
            for writer in writers:
                writing.create_task(writer.run(stopping))
            yield writers
            stopping.set()
        written = {(writer.session_id, message_id) for writer in writers for message_id in writer.written}

        async def has_seen_all() -> bool:
            return follower.seen.keys() >= written

        await wait_until(has_seen_all, "the stream of events has all messages", within_s=60)
        following.cancel()
    assert follower.seen == dict.fromkeys(written, 1)
    async with AsyncEngram(urls, consistency="linearizable") as engram:
        for writer in writers:
            assert [each.id async for each in engram.session(writer.session_id).messages()] == writer.written


async def wait_for_more_writes(writers: list[Writer]) -> None:
    """Return when each client has written some more."""
    target_counts = {writer.session_id: len(writer.written) + WRITES_BETWEEN for writer in writers}

    async def are_done() -> bool:
        return all(len(writer.written) >= target_counts[writer.session_id] for writer in writers)

    await wait_until(are_done, "every client has written on", within_s=60)


def print_statistics(writers: list[Writer]) -> None:
    """Print what the reader of a run wants to know."""
    longest_ms = 1000 * max(writer.longest_s for writer in writers)
    print(f"{sum(len(writer.written) for writer in writers)} messages; the longest call took {longest_ms:.0f} ms")  # noqa: T201


@pytest.mark.node
@pytest.mark.timeout(300)
async def test_writes_continue_when_leaders_are_killed(tmp_path: Path) -> None:
    async with Cluster.running(tmp_path, FAST_ELECTIONS) as cluster:
        async with clients(cluster) as writers:
            for _ in range(KILLS):
                await wait_for_more_writes(writers)
                leader_id = await cluster.find_leader()
                await cluster.nodes[leader_id].kill_now()
                await wait_for_more_writes(writers)
                await cluster.launch(leader_id)
                await cluster.wait_caught_up(leader_id, await cluster.find_leader(set(cluster.ports) - {leader_id}))
        print_statistics(writers)


@pytest.mark.drill
@pytest.mark.timeout(300)
async def test_writes_continue_when_the_leader_is_paused(tmp_path: Path) -> None:
    """Its connections stay open, and nothing comes."""
    async with Cluster.running(tmp_path, FAST_ELECTIONS) as cluster:
        async with clients(cluster) as writers:
            await wait_for_more_writes(writers)
            leader = cluster.nodes[await cluster.find_leader()]
            leader.signal(signal.SIGSTOP)
            await wait_for_more_writes(writers)
            leader.signal(signal.SIGCONT)
            await wait_for_more_writes(writers)
        print_statistics(writers)
