"""Long bodies come in at a pace; short requests, and a single batch, are not held up."""

import asyncio
import random

import msgspec
import pytest

from engram.api.app import build_application
from engram.api.http import body_rate_limit
from engram.api.http.body_rate_limit import BURST_S, RATE_BYTES_PER_S, BodyRateLimiter
from engram.api.server import HttpServer
from tests.api.node import Node
from tests.api.wire import exchange, request
from tests.cluster.waiting import wait_until

MEGABYTE = 1_000_000
LONG = "All work and no play. " * 10_000


def test_one_batch_is_not_delayed_and_many_are_rate_limited() -> None:
    coming = BodyRateLimiter()

    assert coming.consume(MEGABYTE, 100.0) == 0
    waits = [coming.consume(MEGABYTE, 100.0) for _ in range(100)]

    assert waits == sorted(waits)
    assert round(waits[-1] + BURST_S, 3) == 101 * MEGABYTE / RATE_BYTES_PER_S


def test_a_sender_below_the_rate_never_waits() -> None:
    coming, rng, now_s = BodyRateLimiter(), random.Random(1), 0.0

    for _ in range(1000):
        now_s += 0.02
        assert coming.consume(rng.randrange(MEGABYTE), now_s) == 0


@pytest.mark.slow
async def test_long_bodies_arrive_whole_and_a_short_request_is_answered_meanwhile(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(body_rate_limit, "RATE_BYTES_PER_S", 2 * MEGABYTE)
    batch = msgspec.json.encode({"messages": [{"role": "user", "content": LONG}] * 5})
    server = HttpServer(build_application(node.services()), host="127.0.0.1", port=0, stop_s=1)
    await server.start()

    async def are_coming() -> bool:
        return server.connection_count == len(long)

    try:
        async with asyncio.TaskGroup() as tasks:
            long = [
                tasks.create_task(exchange(server, request("POST", f"/sessions/s{number}/messages", batch)))
                for number in range(3)
            ]
            await wait_until(are_coming, "they are read", within_s=30)
            assert (await exchange(server, request("GET", "/sessions"))).status == 200
            assert not any(each.done() for each in long)
    finally:
        await server.stop()
    assert [each.result().status for each in long] == [200] * len(long)
