"""Which sessions wait to be written to Redis, and when the server is asked to rewrite its files."""

from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.projections.primary.rows import SessionName
from engram.projections.redis.client import RedisFailedError, RedisStore
from engram.projections.redis.layout import KeySpace
from engram.projections.redis.pending_work import PAUSE_MAX_S, POLL_S, RETRY_MAX_S, ChangedSessions, RedisFileScrubber
from tests.cluster.waiting import wait_until
from tests.projections.redis_scene import WITHIN_S, needs_redis
from tests.redis_server import RedisServer
from tests.server_process import find_free_port
from tests.workers.memory import Clock

A, B, C = (SessionName("t", name) for name in "abc")


def test_a_session_waits_until_it_is_written() -> None:
    changes = ChangedSessions()
    changes.add([A, B], 5)

    assert A in changes
    assert list(changes.take_batch(1)) == [A]
    assert A in changes
    changes.mark_written([A])
    assert A not in changes
    assert B in changes


def test_a_session_that_changes_while_it_is_written_waits_again() -> None:
    changes = ChangedSessions()
    changes.add([A], 5)
    changes.take_batch(9)
    changes.add([A], 6)
    changes.mark_written([A])

    assert A in changes
    assert changes.first_pending_index() == 6


def test_unwritten_sessions_are_taken_again() -> None:
    changes = ChangedSessions()
    changes.add([A], 1)
    changes.add([B], 2)
    changes.take_batch(1)

    assert list(changes.take_batch(2)) == [A, B]


def test_session_taken_again_includes_its_later_changes() -> None:
    changes = ChangedSessions()
    changes.add([A, B], 1)
    changes.take_batch(2)
    changes.add([A], 5)
    changes.take_batch(2)
    changes.mark_written([A])

    assert A not in changes


def test_the_first_entry_that_waits_is_known() -> None:
    changes = ChangedSessions()
    assert changes.first_pending_index() is None
    changes.add([A], 3)
    changes.add([B], 4)
    changes.add([A], 9)

    assert changes.first_pending_index() == 3
    changes.take_batch(1)
    assert changes.first_pending_index(without={A}) == 4
    changes.mark_written([A])
    assert changes.first_pending_index() == 4


def test_too_many_changes_overflow() -> None:
    changes = ChangedSessions(changes_max=2)
    changes.add([A, B, C], 1)

    assert changes.has_overflowed
    assert len(changes) == 0
    changes.clear()
    assert not changes.has_overflowed


@given(st.lists(st.tuples(st.sampled_from(["add", "take", "done", "part"]), st.sampled_from([A, B, C])), max_size=30))
def test_no_change_is_lost(steps: list[tuple[str, SessionName]]) -> None:
    changes = ChangedSessions()
    unwritten: dict[SessionName, int] = {}
    in_flight: dict[SessionName, int] = {}
    for index, (step, name) in enumerate(steps, start=1):
        if step == "add":
            changes.add([name], index)
            unwritten.setdefault(name, index)
        elif step == "take":
            for each in changes.take_batch(2):
                in_flight[each] = index
        else:
            done = list(in_flight) if step == "done" else list(in_flight)[:1]
            changes.mark_written(done)
            for each in done:
                since = in_flight.pop(each)
                later = [
                    n for n, (what, who) in enumerate(steps[:index], 1) if what == "add" and who == each and n > since
                ]
                unwritten.pop(each, None)
                if later:
                    unwritten[each] = later[0]

        assert {each for each in (A, B, C) if each in changes} == set(unwritten)
        assert changes.first_pending_index() == min(unwritten.values(), default=None)


pytestmark = needs_redis


@pytest.fixture
def server(tmp_path: Path) -> Iterator[RedisServer]:
    with RedisServer(tmp_path / "redis", find_free_port(), appendonly=True) as started:
        yield started


def allow(server: RedisServer, *rules: str) -> None:
    with server.client() as client:
        client.execute_command("ACL", "SETUSER", "default", *rules)


@pytest.mark.slow
async def test_files_are_never_clean_if_the_server_does_not_rewrite_them(server: RedisServer) -> None:
    allow(server, "-bgrewriteaof", "-bgsave")
    redis, clock = RedisStore(server.url, KeySpace(1), window=1), Clock()
    scrubbing = RedisFileScrubber(redis, clock)
    scrubbing.request_rewrite()

    for _ in range(4):
        clock.now_s += RETRY_MAX_S
        with pytest.raises(RedisFailedError, match="bgrewriteaof"):
            await scrubbing.step()
        scrubbing.postpone()
        assert not await scrubbing.step()

    async def is_clean() -> bool:
        clock.now_s += RETRY_MAX_S
        return await scrubbing.step()

    allow(server, "+bgrewriteaof", "+bgsave")
    await wait_until(is_clean, "they are written", within_s=WITHIN_S, every_s=0.01)
    await redis.close()


@pytest.mark.node
async def test_frequent_deletions_share_rewrites_and_a_lone_one_does_not_wait(server: RedisServer) -> None:
    redis = RedisStore(server.url, KeySpace(1), window=1)
    clock = Clock()
    scrubber = RedisFileScrubber(redis, clock)

    async def is_idle() -> bool:
        return not (await redis.read_persistence_info()).is_writing

    async def delete_each_second(count: int) -> list[int]:
        """Return the seconds in which a rewrite began."""
        starts = []
        for second in range(count):
            scrubber.request_rewrite()
            for _ in range(round(1 / POLL_S)):
                await scrubber.step()
                if scrubber.is_under_way:
                    starts.append(second)
                    await wait_until(is_idle, "the files are written", within_s=WITHIN_S, every_s=0.01)
                clock.now_s += POLL_S
        return starts

    busy = await delete_each_second(130)
    clock.now_s += 3 * PAUSE_MAX_S
    after_a_rest = await delete_each_second(2)
    await redis.close()

    assert len(busy) <= 11
    assert max(later - earlier for earlier, later in pairwise(busy)) <= PAUSE_MAX_S + 1
    assert after_a_rest == [0, 1]
