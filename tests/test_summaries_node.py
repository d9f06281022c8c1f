"""Real nodes summarize long conversations automatically, once, and identically on every node, even if a node dies."""

import asyncio
import json
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.http_requests import get_json, send_request
from tests.cluster.waiting import wait_until
from tests.fake_openai import FakeOpenAI
from tests.node.test_server import samples
from tests.server_process import ServerProcess

pytestmark = pytest.mark.node

WITHIN_S = 60.0
EAGER = {"CONSOLIDATION_THRESHOLD": "12", "CONSOLIDATION_TARGET_WINDOW": "5"}
"""60 messages are more than four times this threshold, so summarizing does not wait for the conversation to go idle."""

Json = dict[str, Any]


async def write(port: int, count: int, first: int = 0) -> None:
    messages = [
        {"id": f"m{number}", "role": "user", "content": f"I have {number} apples in house {number * 7}."}
        for number in range(first, first + count)
    ]
    response = await send_request(port, "POST", "/sessions/s1/messages", {"messages": messages})
    assert response is not None
    assert response.status == 200, response.body


async def summaries(port: int, count: int) -> list[Json]:
    """Wait until there are `count` summaries, and return them."""
    listed: list[Json] = []

    async def has_all_summaries() -> bool:
        response = await get_json(port, "/sessions/s1/summaries")
        listed[:] = [] if response is None else response["summaries"]
        return len(listed) == count

    await wait_until(has_all_summaries, f"{count} summaries on port {port}", within_s=WITHIN_S)
    return listed


async def consolidate(port: int) -> tuple[int, Json]:
    response = await send_request(port, "POST", "/sessions/s1/consolidate")
    assert response is not None
    return response.status, json.loads(response.body) if response.body else {}


async def metrics(port: int) -> dict[str, float]:
    response = await send_request(port, "GET", "/metrics")
    assert response is not None
    return samples(response.body.decode())


async def is_waiting(port: int) -> bool:
    return (await metrics(port))["engram_consolidation_queue_size"] == 1


async def test_a_long_conversation_is_summarized_by_itself_and_stays_so(tmp_path: Path, free_port: int) -> None:
    server = ServerProcess(tmp_path, free_port, EAGER)
    await asyncio.to_thread(server.start)
    try:
        await write(free_port, 13)
        await wait_until(partial(is_waiting, free_port), "the conversation waits for its end", within_s=WITHIN_S)
        await write(free_port, 47, first=13)
        first_summaries = await summaries(free_port, 2)
        moved = await metrics(free_port)
        server.kill()
        await asyncio.to_thread(server.start)

        assert [summary["consumed_count"] for summary in first_summaries] == [28, 27]
        assert "apples" in first_summaries[0]["text"]
        assert await summaries(free_port, 2) == first_summaries
        assert moved["engram_consolidations_total"] == moved["engram_summaries"] == 2
        assert moved["engram_messages_consolidated_total"] == 55
        assert moved["engram_summarization_duration_seconds_count"] == 2
        assert await asyncio.to_thread(server.stop) == 0
    finally:
        server.kill()


async def test_remote_summarizer_is_used(tmp_path: Path, free_port: int) -> None:
    async with FakeOpenAI() as openai:
        openai.chat_reply = "The user has 0 apples in a house."
        environ = {
            "SUMMARIZER": "openai",
            "SUMMARIZER_MODEL": "m",
            "EMBEDDER": "builtin",
            "OPENAI_BASE_URL": openai.url,
        }
        server = ServerProcess(tmp_path, free_port, environ)
        await asyncio.to_thread(server.start)
        try:
            await write(free_port, 21)
            response = await consolidate(free_port)
            (summary,) = await summaries(free_port, 1)

            assert response == (202, {"status": "consolidation enqueued", "messages": 1})
            assert (summary["text"], summary["model"]) == ("The user has 0 apples in a house.", "m")
            assert await asyncio.to_thread(server.stop) == 0
        finally:
            server.kill()


async def test_every_node_has_the_same_summaries_and_the_next_leader_goes_on(tmp_path: Path) -> None:
    async with Cluster.running(tmp_path, ClusterOptions(environ=EAGER)) as cluster:
        leader = await cluster.find_leader()
        others = [node_id for node_id in cluster.nodes if node_id != leader]
        await write(cluster.ports[leader], 7)

        assert (await consolidate(cluster.ports[others[0]]))[0] == 307
        assert (await consolidate(cluster.ports[leader]))[0] == 202
        first_summaries = await summaries(cluster.ports[leader], 1)

        assert first_summaries[0]["consumed_count"] == 2
        assert (await consolidate(cluster.ports[leader]))[1]["code"] == "nothing_to_summarize"
        for node_id in others:
            assert await summaries(cluster.ports[node_id], 1) == first_summaries

        await cluster.nodes[leader].kill_now()
        successor = await cluster.find_leader(others)
        await write(cluster.ports[successor], 60, first=7)

        later = await summaries(cluster.ports[successor], 3)
        assert later[0] == first_summaries[0]
        assert sum(summary["consumed_count"] for summary in later) == 62
        for node_id in others:
            assert await summaries(cluster.ports[node_id], 3) == later
