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
from engram.processes.rpc import Channel, connected
from engram.processes.rpc_method import Answer, Begun, RpcMethod, optional


class Point(NamedTuple):
    """Something with an array in it."""

    name: str
    place: npt.NDArray[np.float32]


DOUBLE = RpcMethod("double", int, int)
BYTES = RpcMethod("bytes", bytes, bytes)
SOON, LATE = RpcMethod("soon", int, int), RpcMethod("late", int, int)
STOP = RpcMethod("stop", NoneType, NoneType)
FIND = RpcMethod("find", str, optional(Point))


def double(number: int) -> int:
    return 2 * number


@asynccontextmanager
async def pair(*answers: Answer) -> AsyncIterator[tuple[Channel, Channel]]:
    """Two ends, both with these answers."""
    ours, theirs = socket.socketpair()
    async with connected(ours, answers) as asking, connected(theirs, answers) as answering:
        yield asking, answering


async def test_many_questions_at_a_time_get_their_own_answers_in_both_directions() -> None:
    async with pair(DOUBLE.by(double)) as (here, there):
        questions = [end.ask(DOUBLE, number) for number in range(500) for end in (here, there)]
        answers = await asyncio.gather(*questions)

    assert answers == [2 * number for number in range(500) for _ in range(2)]


async def test_a_late_answer_holds_up_no_other() -> None:
    late = asyncio.Event()

    async def wait(number: int) -> int:
        await late.wait()
        return number

    async with pair(LATE.by(wait), SOON.by(double)) as (here, _), asyncio.TaskGroup() as tasks:
        waiting = tasks.create_task(here.ask(LATE, 1))
        assert await here.ask(SOON, 2) == 4
        assert not waiting.done()
        late.set()
        assert await waiting == 1


async def test_a_large_message_arrives_whole() -> None:
    data = bytes(range(256)) * 40_000

    async with pair(BYTES.by(lambda given: given[::-1])) as (here, _):
        assert await here.ask(BYTES, data) == data[::-1]


async def test_what_is_said_keeps_its_type_and_may_be_nothing() -> None:
    stopped = asyncio.Event()

    def find(name: str) -> Point | None:
        return Point(name, np.array([[1.5, 2.0]], np.float32)) if name == "here" else None

    async with pair(FIND.by(find), STOP.by(stopped.set)) as (end, _):
        found, missing = await end.ask(FIND, "here"), await end.ask(FIND, "nowhere")
        end.tell(STOP)
        await stopped.wait()

    assert found is not None
    assert (found.name, found.place.dtype.name, found.place.tolist()) == ("here", "float32", [[1.5, 2.0]])
    assert missing is None


async def test_who_begins_later_learns_more_answers_and_works_until_the_end() -> None:
    ended = asyncio.Event()

    async def work() -> None:
        try:
            await asyncio.Event().wait()
        finally:
            ended.set()

    async with pair() as (here, there):
        with pytest.raises(FatalError, match="'double' is not a known RPC method"):
            await here.ask(DOUBLE, 1)
        there.learn([DOUBLE.by(double)])
        there.meanwhile(work())
        assert await here.ask(DOUBLE, 1) == 2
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

    async with pair(STOP.by(fail_late if is_late else fail)) as (here, _):
        with pytest.raises(type(error)) as caught:
            await here.ask(STOP)

    assert (str(caught.value), vars(caught.value), caught.value.code) == (str(error), vars(error), error.code)


async def test_a_bug_in_an_answer_is_an_error_of_the_question_alone(caplog: pytest.LogCaptureFixture) -> None:
    async def divide(number: int) -> int:
        return 1 // number

    async with pair(LATE.by(divide), SOON.by(lambda number: 1 // number)) as (here, _):
        for topic in (LATE, SOON):
            with pytest.raises(FatalError, match="ZeroDivisionError"):
                await here.ask(topic, 0)
            assert await here.ask(topic, 1) == 1

    assert [record.message for record in caplog.records] == ["an RPC handler failed"] * 2


async def test_questions_fail_when_the_other_end_is_gone() -> None:
    begun = asyncio.Event()

    async def wait() -> None:
        begun.set()
        await asyncio.Event().wait()

    async with pair(STOP.by(wait)) as (here, there), asyncio.TaskGroup() as tasks:
        waiting = tasks.create_task(_outcome(here.ask(STOP)))
        await begun.wait()
        there.close()

        assert isinstance(await waiting, TimedOutError)
        await here.ended.wait()
        assert isinstance(await _outcome(here.ask(STOP)), TimedOutError)


async def test_what_is_begun_needs_no_task_and_answers_alike() -> None:
    results: dict[int, asyncio.Future[int]] = {}

    def begin(number: int) -> Begun[int]:
        if number < 0:
            raise ConflictError("no", code="message_conflict")
        results[number] = asyncio.get_running_loop().create_future()
        return Begun(results[number], partial(max, number))

    async with pair(SOON.by(begin), DOUBLE.by(double)) as (here, _), asyncio.TaskGroup() as tasks:
        good, bad = tasks.create_task(here.ask(SOON, 3)), tasks.create_task(_outcome(here.ask(SOON, 4)))
        assert await here.ask(DOUBLE, 1) == 2
        results[3].set_result(7)
        results[4].set_exception(TimedOutError("unknown"))

        assert await good == 7
        assert isinstance(await bad, TimedOutError)
        assert isinstance(await _outcome(here.ask(SOON, -1)), ConflictError)


async def _outcome(asked: Awaitable[Any]) -> object:
    try:
        return await asked
    except EngramError as error:
        return error
