"""Who has applied what: a key is revoked when all members say so."""

import asyncio
from contextlib import suppress
from pathlib import Path

import pytest

import engram.log.cluster
from engram.log.wire.codec import Introduction
from engram.log.wire.grpc_io import StreamError
from tests.log.clusters import Node, formed

pytestmark = pytest.mark.usefixtures("channels_end_here")


def drop_requests(requester: Node, target_id: int, monkeypatch: pytest.MonkeyPatch, *, count: int) -> None:
    """Let the next `count` questions of a node to another one have no answer, until whoever asks gives up."""
    transport = requester.exchange.transport
    introduce, lost = transport.request_introduction, iter(range(count))

    async def request(node_id: int, address: str, timeout_s: float) -> Introduction:
        if node_id == target_id and next(lost, None) is not None:
            with suppress(TimeoutError):
                async with asyncio.timeout(timeout_s):
                    await asyncio.Event().wait()
            raise StreamError("no answer")
        return await introduce(node_id, address, timeout_s)

    monkeypatch.setattr(transport, "request_introduction", request)


@pytest.mark.slow
async def test_only_members_that_do_not_answer_are_behind(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with formed(tmp_path) as cluster:
        leader = cluster.leader
        index = (await leader.commit(b"x")).log_index
        silent = next(node.id for node in cluster.running if node is not leader)
        drop_requests(leader, silent, monkeypatch, count=1_000)

        assert await leader.cluster.find_lagging_members(index, 1.0) == [silent]


@pytest.mark.slow
async def test_lost_index_request_is_repeated(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(engram.log.cluster, "INDEX_REQUEST_TIMEOUT_S", 0.2)
    async with formed(tmp_path) as cluster:
        leader = cluster.leader
        index = (await leader.commit(b"x")).log_index
        for node in cluster.running:
            if node is not leader:
                drop_requests(leader, node.id, monkeypatch, count=2)

        assert await leader.cluster.find_lagging_members(index, 30.0) == []
        assert len(await leader.cluster.find_lagging_members(index + 1, 0.2)) == 2
