"""Typed RPC methods: each has a name, a request type and a response type."""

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
    """A response that a future will provide, which is cheaper than a task."""

    result: asyncio.Future[Any]
    """Fails with an `EngramError` only."""
    made: Callable[[Any], Told]
    """Converts the future's result to the response."""


Telling: TypeAlias = Begun[Told] | Coroutine[Any, Any, Told] | Told
"""What a handler may return."""


class Answer(NamedTuple):
    """The handler of one RPC method."""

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
    """A method that one process can call in another. Use `NoneType` where there is no request or no response."""

    def __init__(self, name: str, asked: type[Asked], told: type[Told]) -> None:
        self.name = name
        self.asked = ValueCodec(asked)
        self.told = ValueCodec(told)

    @overload
    def by(self: "RpcMethod[None, Told]", function: Callable[[], Telling[Told]]) -> Answer: ...

    @overload
    def by(self, function: Callable[[Asked], Telling[Told]]) -> Answer: ...

    def by(self, function: Callable[..., Telling[Told]]) -> Answer:
        """Return a handler that calls `function`, without an argument if the method has no request."""
        decode = self.asked.decode
        begin = (lambda _: function()) if self.asked.is_nothing else (lambda question: function(decode(question)))
        return Answer(self.name, begin, self.told.encode)


def optional(kind: type[T]) -> type[T | None]:
    """Return the type of a response that may be None."""
    return cast("type[T | None]", kind | None)


def _plain(value: object) -> object:
    if isinstance(value, np.ndarray):
        return value.dtype.char, value.shape, value.tobytes()
    raise NotImplementedError(f"a {type(value).__name__} cannot be sent to another process")


def _array(_: type, plain: tuple[str, tuple[int, ...], bytes]) -> object:
    kind, shape, data = plain
    return np.ndarray(shape, kind, data)


_encoder: Final = msgspec.msgpack.Encoder(enc_hook=_plain)
