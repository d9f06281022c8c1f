"""Writes that wait for the next leader."""

import asyncio
from contextlib import aclosing
from pathlib import Path

import pytest

from engram.errors import OverloadedError
from engram.log import leader_wait
from engram.log.leader_wait import LeaderWait
from tests.deadlines import DEADLINE_S
from tests.log.nodes import until
from tests.log.test_driver import HandClock, append, elect, hung, node


async def test_a_write_is_tried_once_under_each_leader(tmp_path: Path) -> None:
    async with node(tmp_path / "raft.db") as (replica, _, _):
        wait, terms = LeaderWait(replica, DEADLINE_S), []
        asyncio.get_running_loop().call_soon(replica.receive, [append(1, [])])

        async with aclosing(wait.iter_leaders(0)) as leaders:
            async for _ in leaders:
                terms.append(replica.term)
                if len(terms) == 3:
                    break
                asyncio.get_running_loop().call_soon(replica.receive, [append(replica.term + 1, [])])

        assert terms == [1, 2, 3]


async def test_a_node_that_has_long_been_without_a_leader_lets_no_write_wait(tmp_path: Path) -> None:
    async with node(tmp_path / "raft.db") as (replica, _, _):
        assert [each async for each in LeaderWait(replica, 1000).iter_leaders(1000)] == []


async def test_a_leader_that_gave_up_without_a_successor_lets_no_write_wait(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock = HandClock()
    async with node(tmp_path / "raft.db", clock=clock) as (replica, log, others):
        await elect(replica, others)
        writing, _ = hung(log, monkeypatch)
        replica.propose(b"one")
        await writing.wait()
        clock.time_s += 2
        await until(lambda: not replica.is_leader, within_s=DEADLINE_S)

        assert [each async for each in LeaderWait(replica, 1000).iter_leaders(0)] == []


async def test_no_more_writes_wait_than_the_limit_allows(tmp_path: Path) -> None:
    async with node(tmp_path / "raft.db") as (replica, _, _):
        wait = LeaderWait(replica, DEADLINE_S)
        waiting = [wait.iter_leaders(0) for _ in range(leader_wait.WAITING_WRITES_MAX)]
        first_tries = asyncio.gather(*map(anext, waiting))
        await asyncio.wait([first_tries], timeout=0)

        with pytest.raises(OverloadedError, match="512 writes wait for a leader"):
            await anext(wait.iter_leaders(0))

        replica.receive([append(1, [])])
        await first_tries
        for leaders in waiting:
            await leaders.aclose()
        async with aclosing(wait.iter_leaders(0)) as leaders:
            await anext(leaders)
