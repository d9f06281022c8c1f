"""Questions and answers between two ends of a socket, as two processes have them."""

import asyncio
import socket
from collections.abc import AsyncIterator, Awaitable
from contextlib import asynccontextmanager
from functools import partial
from types import NoneType
from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt
import pytest

from engram.api.http.errors import RedirectError
from engram.errors import ConflictError, EngramError, FatalError, NotFoundError, NotLeaderError, TimedOutError
from engram.processes.rpc import RpcChannel, open_channel
from engram.processes.rpc_method import DeferredResponse, RpcHandler, RpcMethod, optional_type


class Point(NamedTuple):
    """Something with an array in it."""

    name: str
    coordinates: npt.NDArray[np.float32]


DOUBLE = RpcMethod("double", int, int)
BYTES = RpcMethod("bytes", bytes, bytes)
SOON, LATE = RpcMethod("soon", int, int), RpcMethod("late", int, int)
STOP = RpcMethod("stop", NoneType, NoneType)
FIND = RpcMethod("find", str, optional_type(Point))


def double(number: int) -> int:
    return 2 * number


@asynccontextmanager
async def pair(*handlers: RpcHandler) -> AsyncIterator[tuple[RpcChannel, RpcChannel]]:
    """Two ends, both with these answers."""
    ours, theirs = socket.socketpair()
    async with open_channel(ours, handlers) as asking, open_channel(theirs, handlers) as answering:
        yield asking, answering


async def test_concurrent_calls_get_their_own_responses_in_both_directions() -> None:
    async with pair(DOUBLE.bind_handler(double)) as (local, remote):
        calls = [end.call(DOUBLE, number) for number in range(500) for end in (local, remote)]
        responses = await asyncio.gather(*calls)

    assert responses == [2 * number for number in range(500) for _ in range(2)]


async def test_slow_response_delays_no_other() -> None:
    late = asyncio.Event()

    async def wait(number: int) -> int:
        await late.wait()
        return number

    async with pair(LATE.bind_handler(wait), SOON.bind_handler(double)) as (local, _), asyncio.TaskGroup() as tasks:
        waiting = tasks.create_task(local.call(LATE, 1))
        assert await local.call(SOON, 2) == 4
        assert not waiting.done()
        late.set()
        assert await waiting == 1


@pytest.mark.slow
async def test_a_large_message_arrives_whole() -> None:
    data = bytes(range(256)) * 40_000

    async with pair(BYTES.bind_handler(lambda payload: payload[::-1])) as (local, _):
        assert await local.call(BYTES, data) == data[::-1]


async def test_responses_keep_their_type_and_may_be_none() -> None:
    stopped = asyncio.Event()

    def find(name: str) -> Point | None:
        return Point(name, np.array([[1.5, 2.0]], np.float32)) if name == "here" else None

    async with pair(FIND.bind_handler(find), STOP.bind_handler(stopped.set)) as (end, _):
        point, missing = await end.call(FIND, "here"), await end.call(FIND, "nowhere")
        end.notify(STOP)
        await stopped.wait()

    assert point is not None
    assert (point.name, point.coordinates.dtype.name, point.coordinates.tolist()) == ("here", "float32", [[1.5, 2.0]])
    assert missing is None


async def test_handlers_and_background_tasks_can_be_added_later() -> None:
    ended = asyncio.Event()

    async def work() -> None:
        try:
            await asyncio.Event().wait()
        finally:
            ended.set()

    async with pair() as (local, remote):
        with pytest.raises(FatalError, match="'double' is not a known RPC method"):
            await local.call(DOUBLE, 1)
        remote.add_handlers([DOUBLE.bind_handler(double)])
        remote.start_background_task(work())
        assert await local.call(DOUBLE, 1) == 2
        assert not ended.is_set()

    assert ended.is_set()


@pytest.mark.parametrize("is_late", [False, True])
@pytest.mark.parametrize(
    "error",
    [
        NotFoundError("session", "s1"),
        ConflictError("taken", code="message_conflict"),
        NotLeaderError(3),
        RedirectError(2, "http://there/x"),
        TimedOutError("unknown"),
    ],
    ids=lambda error: type(error).__name__,
)
async def test_an_error_arrives_as_it_was_raised(error: EngramError, *, is_late: bool) -> None:
    def fail() -> None:
        raise error

    async def fail_late() -> None:
        raise error

    async with pair(STOP.bind_handler(fail_late if is_late else fail)) as (local, _):
        with pytest.raises(type(error)) as caught:
            await local.call(STOP)

    assert (str(caught.value), vars(caught.value), caught.value.code) == (str(error), vars(error), error.code)


async def test_handler_bug_fails_only_its_call(caplog: pytest.LogCaptureFixture) -> None:
    async def divide(number: int) -> int:
        return 1 // number

    async with pair(LATE.bind_handler(divide), SOON.bind_handler(lambda number: 1 // number)) as (local, _):
        for topic in (LATE, SOON):
            with pytest.raises(FatalError, match="ZeroDivisionError"):
                await local.call(topic, 0)
            assert await local.call(topic, 1) == 1

    assert [record.message for record in caplog.records] == ["an RPC handler failed"] * 2


async def test_calls_fail_when_the_other_end_is_gone() -> None:
    begun = asyncio.Event()

    async def wait() -> None:
        begun.set()
        await asyncio.Event().wait()

    async with pair(STOP.bind_handler(wait)) as (local, remote), asyncio.TaskGroup() as tasks:
        waiting = tasks.create_task(_outcome(local.call(STOP)))
        await begun.wait()
        remote.close()

        assert isinstance(await waiting, TimedOutError)
        await local.ended.wait()
        assert isinstance(await _outcome(local.call(STOP)), TimedOutError)


async def test_deferred_response_behaves_like_a_coroutine() -> None:
    results: dict[int, asyncio.Future[int]] = {}

    def begin(number: int) -> DeferredResponse[int]:
        if number < 0:
            raise ConflictError("no", code="message_conflict")
        results[number] = asyncio.get_running_loop().create_future()
        return DeferredResponse(results[number], partial(max, number))

    async with pair(SOON.bind_handler(begin), DOUBLE.bind_handler(double)) as (local, _), asyncio.TaskGroup() as tasks:
        good, bad = tasks.create_task(local.call(SOON, 3)), tasks.create_task(_outcome(local.call(SOON, 4)))
        assert await local.call(DOUBLE, 1) == 2
        results[3].set_result(7)
        results[4].set_exception(TimedOutError("unknown"))

        assert await good == 7
        assert isinstance(await bad, TimedOutError)
        assert isinstance(await _outcome(local.call(SOON, -1)), ConflictError)


async def _outcome(pending_call: Awaitable[Any]) -> object:
    try:
        return await pending_call
    except EngramError as error:
        return error
