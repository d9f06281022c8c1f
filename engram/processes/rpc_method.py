"""Topics: what one process can ask of another or tell it, each with the types of its question and of its answer."""

import asyncio
from collections.abc import Callable, Coroutine
from types import NoneType
from typing import Any, Final, Generic, NamedTuple, TypeAlias, TypeVar, cast, overload

import msgspec
import numpy as np

T = TypeVar("T")
Asked = TypeVar("Asked")
Told = TypeVar("Told")


class Begun(NamedTuple, Generic[Told]):
    """An answer that a future will bring, which costs less than a task."""

    result: asyncio.Future[Any]
    """Fails with an `EngramError` only."""
    made: Callable[[Any], Told]
    """Converts its result to the answer."""


Telling: TypeAlias = Begun[Told] | Coroutine[Any, Any, Told] | Told
"""Return type of functions that answer."""


class Answer(NamedTuple):
    """The handler of a topic's questions."""

    topic: str
    begin: Callable[[bytes], Telling[Any]]
    encode: Callable[[Any], bytes]


class ValueCodec(Generic[T]):
    """Serializes values of a type. Bytes stay as they are, and arrays may be anywhere in a value."""

    def __init__(self, kind: type[T]) -> None:
        self.is_nothing = kind is NoneType
        is_bytes = kind is bytes
        self.encode: Callable[[Any], bytes] = bytes if is_bytes else _encoder.encode
        self.decode: Callable[[bytes], Any] = (
            bytes if is_bytes else msgspec.msgpack.Decoder(kind, dec_hook=_array).decode
        )


class RpcMethod(Generic[Asked, Told]):
    """A kind of request between processes; `NoneType` where there is nothing to ask or to answer."""

    def __init__(self, name: str, asked: type[Asked], told: type[Told]) -> None:
        self.name = name
        self.asked = ValueCodec(asked)
        self.told = ValueCodec(told)

    @overload
    def by(self: "RpcMethod[None, Told]", function: Callable[[], Telling[Told]]) -> Answer: ...

    @overload
    def by(self, function: Callable[[Asked], Telling[Told]]) -> Answer: ...

    def by(self, function: Callable[..., Telling[Told]]) -> Answer:
        """Return a handler that calls `function`, without an argument where nothing is asked."""
        decode = self.asked.decode
        begin = (lambda _: function()) if self.asked.is_nothing else (lambda question: function(decode(question)))
        return Answer(self.name, begin, self.told.encode)


def optional(kind: type[T]) -> type[T | None]:
    """Return the type of an answer that may be None."""
    return cast("type[T | None]", kind | None)


def _plain(value: object) -> object:
    if isinstance(value, np.ndarray):
        return value.dtype.char, value.shape, value.tobytes()
    raise NotImplementedError(f"no process can be told a {type(value).__name__}")


def _array(_: type, plain: tuple[str, tuple[int, ...], bytes]) -> object:
    kind, shape, data = plain
    return np.ndarray(shape, kind, data)


_encoder: Final = msgspec.msgpack.Encoder(enc_hook=_plain)
