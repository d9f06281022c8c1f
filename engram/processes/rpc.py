"""RPC between two processes: requests and responses over one Unix socket, in both directions.

Messages that are sent in one step of the event loop share a frame, and so a system call and a wake-up at each end. Responses may arrive
in any order. An `EngramError` that a handler raises is raised again in the caller.
"""

import asyncio
import logging
import socket
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable, Mapping
from contextlib import asynccontextmanager
from functools import partial
from inspect import CORO_CREATED, getcoroutinestate
from types import CoroutineType
from typing import Any, Final, cast

import msgspec

from engram.errors import EngramError, FatalError, TimedOutError
from engram.processes.rpc_method import Answer, Asked, Begun, RpcMethod, Told

_LENGTH_BYTES: Final = 4
_DONE: Final = ""
_FAILED: Final = "!"
"""In a response, the `topic` field is _DONE or _FAILED instead of a method's name."""

_log = logging.getLogger(__name__)


class _Message(msgspec.Struct, frozen=True, array_like=True, gc=False):
    number: int
    """The id of a request; negated in its response; 0 in a notification, which gets no response."""
    topic: str
    data: bytes


class _Failure(msgspec.Struct, frozen=True, array_like=True):
    """An error in serialized form."""

    kind: str
    detail: str
    fields: Mapping[str, str | int | None]


_frame = msgspec.msgpack.Decoder(list[_Message])
_failure = msgspec.msgpack.Decoder(_Failure)
_encoder = msgspec.msgpack.Encoder()


class _Answers(dict[str, Answer]):
    def __missing__(self, topic: str) -> Answer:
        raise FatalError(f"{topic!r} is not a known RPC method")


class Channel(asyncio.Protocol):
    """One end of a connection between two processes. Use `connected`."""

    def __init__(self, answers: Iterable[Answer], tasks: asyncio.TaskGroup) -> None:
        self.ended = asyncio.Event()
        """Set when the other end is gone, or this one is closed."""
        self._answers = _Answers()
        self.learn(answers)
        self._tasks = tasks
        self._working: dict[asyncio.Task[None], Coroutine[Any, Any, object]] = {}
        """Tasks, and what each waits for."""
        self._loop = asyncio.get_running_loop()
        self._transport: asyncio.Transport | None = None
        self._received = bytearray()
        self._leaving: list[_Message] = []
        self._asked: dict[int, asyncio.Future[bytes]] = {}
        self._last_number = 0

    def learn(self, answers: Iterable[Answer]) -> None:
        """Register more handlers."""
        self._answers.update((answer.topic, answer) for answer in answers)

    def meanwhile(self, work: Coroutine[Any, Any, None]) -> None:
        """Run `work` as a task until the connection ends."""
        self._start(work, work)

    async def ask(self, topic: RpcMethod[Asked, Told], question: Asked | None = None) -> Told:
        """Call a method of the other process, and return its response.

        Raises:
            TimedOutError: The other process exited before it responded.
            EngramError: The handler raised this error.
        """
        if self.ended.is_set():
            raise _gone(topic.name)
        self._last_number = number = self._last_number + 1
        answered: asyncio.Future[bytes] = self._loop.create_future()
        self._asked[number] = answered
        self._send(_Message(number, topic.name, topic.asked.encode(question)))
        try:
            told: Told = topic.told.decode(await answered)
        finally:
            self._asked.pop(number, None)
        return told

    def tell(self, topic: RpcMethod[Asked, None], note: Asked | None = None) -> None:
        """Send a notification: there is no response, and no error if the other process is gone."""
        self._send(_Message(0, topic.name, topic.asked.encode(note)))

    def close(self) -> None:
        """Close the connection, and cancel its tasks."""
        if self._transport is not None:
            self._transport.abort()
        for task, awaited in self._working.items():
            task.cancel()
            if getcoroutinestate(awaited) == CORO_CREATED:  # now it will never begin, and Python would warn of that
                awaited.close()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Keep the transport; asyncio calls this first."""
        self._transport = cast("asyncio.Transport", transport)  # uvloop's does not inherit from it

    def data_received(self, data: bytes) -> None:
        """Take in the messages of each frame that is complete."""
        received = self._received
        received += data
        start = 0
        while len(received) >= (body := start + _LENGTH_BYTES):
            end = body + int.from_bytes(received[start:body], "little")
            if len(received) < end:
                break
            for message in _frame.decode(received[body:end]):
                self._take(message)
            start = end
        del received[:start]

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002 - whatever the reason, it is gone
        """Fail all pending calls."""
        self.ended.set()
        for answered in self._asked.values():
            if not answered.done():
                answered.set_exception(_gone("a question"))

    def _take(self, message: _Message) -> None:
        if message.number >= 0:
            self._take_question(message)
            return
        answered = self._asked.get(-message.number)
        if answered is None or answered.done():  # the caller was cancelled
            return
        if message.topic == _DONE:
            answered.set_result(message.data)
        else:
            answered.set_exception(_restored(_failure.decode(message.data)))

    def _take_question(self, message: _Message) -> None:
        try:
            answer = self._answers[message.topic]
            telling = answer.begin(message.data)
            if isinstance(telling, Begun):
                telling.result.add_done_callback(partial(self._finish, message, answer, telling.made))
            elif isinstance(telling, CoroutineType):
                self._start(self._reply(message, answer, telling), telling)
            else:
                self._tell_back(message, answer, telling)
        except Exception as error:  # noqa: BLE001 - the caller must get it
            self._fail(message, error)

    def _start(self, work: Coroutine[Any, Any, None], awaited: Coroutine[Any, Any, object]) -> None:
        task = self._tasks.create_task(work)
        self._working[task] = awaited
        task.add_done_callback(self._working.pop)

    def _finish(
        self, message: _Message, answer: Answer, made: Callable[[Any], object], result: asyncio.Future[Any]
    ) -> None:
        error = result.exception()
        if error is None:
            self._tell_back(message, answer, made(result.result()))
        else:
            self._fail(message, error)

    async def _reply(self, message: _Message, answer: Answer, telling: Coroutine[Any, Any, object]) -> None:
        try:
            self._tell_back(message, answer, await telling)
        except Exception as error:  # noqa: BLE001 - a task boundary: the caller must get it
            self._fail(message, error)

    def _tell_back(self, message: _Message, answer: Answer, told: object) -> None:
        if message.number:
            self._send(_Message(-message.number, _DONE, answer.encode(told)))

    def _fail(self, message: _Message, error: BaseException) -> None:
        if not isinstance(error, EngramError):
            _log.error("an RPC handler failed", exc_info=error, extra={"topic": message.topic})
            error = FatalError(type(error).__name__)
        if message.number:
            self._send(_Message(-message.number, _FAILED, _encoder.encode(_described(error))))

    def _send(self, message: _Message) -> None:
        if not self._leaving:
            self._loop.call_soon(self._flush)
        self._leaving.append(message)

    def _flush(self) -> None:
        leaving, self._leaving = self._leaving, []
        if self._transport is not None and not self.ended.is_set():
            frame = _encoder.encode(leaving)
            # Not joined: a long frame would be copied.
            self._transport.writelines([len(frame).to_bytes(_LENGTH_BYTES, "little"), frame])


@asynccontextmanager
async def connected(end: socket.socket, answers: Iterable[Answer] = ()) -> AsyncIterator[Channel]:
    """Open a channel over a connected Unix socket, which is closed on exit; `handlers` answer the other side's calls."""
    async with asyncio.TaskGroup() as tasks:
        channel = Channel(answers, tasks)
        _ = await asyncio.get_running_loop().create_unix_connection(lambda: channel, sock=end)
        try:
            yield channel
        finally:
            channel.close()


def _gone(topic: str) -> TimedOutError:
    return TimedOutError(f"the process that was asked for {topic!r} has ended; the outcome is unknown")


def _described(error: EngramError) -> _Failure:
    fields = {name: value for name, value in vars(error).items() if value is None or isinstance(value, str | int)}
    return _Failure(type(error).__name__, str(error), fields)


def _restored(failure: _Failure) -> EngramError:
    """Rebuild the other side's error without calling its constructor, which takes the parts of the message rather than the message."""
    kind = _kinds(EngramError).get(failure.kind, FatalError)
    error = kind.__new__(kind, failure.detail)
    error.args = (failure.detail,)
    vars(error).update(failure.fields)
    return error


def _kinds(base: type[EngramError]) -> dict[str, type[EngramError]]:
    found = {base.__name__: base}
    for kind in base.__subclasses__():
        found |= _kinds(kind)
    return found
