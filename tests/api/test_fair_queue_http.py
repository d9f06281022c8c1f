"""Turns as clients see them: a node whose places are all taken."""

import asyncio

import pytest
from aiohttp import ClientSession

from engram.api.fair_queue import ACTIVE_REQUESTS_MAX, FairQueue
from tests.api.node import Node

pytestmark = pytest.mark.slow

MESSAGE = {"role": "user", "content": "I moved to Oslo."}


@pytest.fixture(autouse=True)
async def busy(node: Node) -> None:
    """Take every place, and let nobody wait for long."""
    node.turns = FairQueue(wait_s=0.05, long_wait_s=0.05)
    for slots in (node.turns.short_slots, node.turns.long_slots):
        while slots.try_acquire():
            pass
    assert node.turns.active_requests == ACTIVE_REQUESTS_MAX


async def test_a_request_without_a_slot_gets_retry_after_and_writes_nothing(node: Node, http: ClientSession) -> None:
    written = len(node.log.stored_entries)

    for text in ("short", "long " * 10_000):
        refused = await http.post("/sessions/s1/messages", json={"role": "user", "content": text})
        problem = await refused.json()
        assert (refused.status, problem["code"], refused.headers["Retry-After"]) == (503, "overloaded", "1")
    assert (await http.get("/sessions")).status == 503
    assert len(node.log.stored_entries) == written
    metrics = await (await http.get("/metrics")).text()
    assert 'engram_http_turned_away_total{reason="late"} 3' in metrics
    assert "engram_http_at_work 64" in metrics


async def test_a_request_begins_when_another_is_done(node: Node, http: ClientSession) -> None:
    node.turns.short_slots.release()

    for _ in range(3):
        assert (await http.post("/sessions/s1/messages", json=MESSAGE)).status == 204
        assert (await http.get("/sessions/s1/messages")).status == 200
        assert (await http.get("/sessions/unknown")).status == 404
    assert node.turns.active_requests == ACTIVE_REQUESTS_MAX - 1


async def test_long_texts_do_not_use_the_slots_of_short_ones(node: Node, http: ClientSession) -> None:
    node.turns.short_slots.release()

    refused = await http.post("/sessions/s1/messages", json={"role": "user", "content": "long " * 10_000})
    assert refused.status == 503
    assert (await http.post("/sessions/s1/messages", json=MESSAGE)).status == 204


@pytest.mark.parametrize("path", ["/health", "/ready", "/metrics", "/admin/verify", "/export"])
async def test_admin_routes_and_backups_are_not_queued(http: ClientSession, path: str) -> None:
    assert (await http.get(path)).status == 200


async def test_streams_are_not_held_up(http: ClientSession) -> None:
    async with http.get("/events", headers={"Accept": "text/event-stream"}) as stream:
        assert stream.status == 200
    assert (await http.get("/events")).status == 503


async def test_a_request_that_waits_for_an_erasure_holds_no_slot(node: Node, http: ClientSession) -> None:
    node.turns.short_slots.release()
    assert (await http.post("/sessions/s1/messages", json=MESSAGE)).status == 204
    node.may_erase.clear()

    async with asyncio.TaskGroup() as group:
        deleting = group.create_task(_delete(http, "/sessions/s1"))
        await node.waited_on.wait()
        assert (await http.get("/sessions")).status == 200
        assert not deleting.done()
        node.may_erase.set()
    assert deleting.result() == 204


async def _delete(http: ClientSession, path: str) -> int:
    async with http.delete(path) as response:
        return response.status
