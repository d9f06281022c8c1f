"""Questions about reads: many who ask share one, and none is left without an answer."""

import asyncio

import pytest

from engram.errors import NotReadyError
from engram.log.consensus.types import ReadState
from engram.log.request_batching import PendingReads

PREFIX = bytes(8)


async def test_concurrent_reads_share_one_request() -> None:
    reads, requests = PendingReads(PREFIX), list[bytes]()
    waiting = [reads.add_waiter() for _ in range(3)]

    reads.send_request(requests.append)
    later = reads.add_waiter()
    reads.send_request(requests.append)
    reads.resolve(ReadState(7, requests[0]))

    assert await asyncio.gather(*waiting) == [7, 7, 7]
    assert not later.done()
    assert len(set(requests)) == 2


async def test_no_request_is_sent_without_waiting_reads() -> None:
    requests = list[bytes]()

    PendingReads(PREFIX).send_request(requests.append)

    assert requests == []


async def test_response_to_another_nodes_request_is_ignored() -> None:
    reads, requests = PendingReads(PREFIX), list[bytes]()
    waiting = reads.add_waiter()
    reads.send_request(requests.append)

    reads.resolve(ReadState(9, b"another"))

    assert not waiting.done()


async def test_cancelled_read_does_not_affect_others() -> None:
    reads, requests = PendingReads(PREFIX), list[bytes]()
    gave_up, stays = reads.add_waiter(), reads.add_waiter()
    reads.send_request(requests.append)

    gave_up.cancel()
    reads.resolve(ReadState(7, requests[0]))

    assert await stays == 7


async def test_failure_reaches_all_waiting_reads() -> None:
    reads, requests = PendingReads(PREFIX), list[bytes]()
    first = reads.add_waiter()
    reads.send_request(requests.append)
    second = reads.add_waiter()

    reads.fail_all(NotReadyError("the node has stopped"))

    for waiting in (first, second):
        with pytest.raises(NotReadyError):
            await waiting
