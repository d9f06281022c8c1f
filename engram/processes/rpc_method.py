"""Typed RPC methods: each has a name, a request type and a response type."""

import asyncio
from collections.abc import Callable, Coroutine
from types import NoneType
from typing import Any, Final, NamedTuple, cast, overload

import msgspec
import numpy as np


class DeferredResponse[ResponseT](NamedTuple):
    """A response that a future will provide, which is cheaper than a task."""

    future: asyncio.Future[Any]
    """Fails with an `EngramError` only."""
    convert: Callable[[Any], ResponseT]
    """Converts the future's result to the response."""


type HandlerResult[ResponseT] = DeferredResponse[ResponseT] | Coroutine[Any, Any, ResponseT] | ResponseT
"""What a handler may return."""


class RpcHandler(NamedTuple):
    """The handler of one RPC method."""

    method_name: str
    handle: Callable[[bytes], HandlerResult[Any]]
    encode: Callable[[Any], bytes]


class ValueCodec[T]:
    """Serializes values of a type. Bytes stay as they are, and arrays may be anywhere in a value."""

    def __init__(self, kind: type[T]) -> None:
        self.is_none = kind is NoneType
        is_bytes = kind is bytes
        self.encode: Callable[[Any], bytes] = bytes if is_bytes else _encoder.encode
        self.decode: Callable[[bytes], Any] = (
            bytes if is_bytes else msgspec.msgpack.Decoder(kind, dec_hook=_decode_ndarray).decode
        )


class RpcMethod[RequestT, ResponseT]:
    """A method that one process can call in another. Use `NoneType` where there is no request or no response."""

    def __init__(self, name: str, request_type: type[RequestT], response_type: type[ResponseT]) -> None:
        self.name = name
        self.request_codec = ValueCodec(request_type)
        self.response_codec = ValueCodec(response_type)

    @overload
    def bind_handler(
        self: RpcMethod[None, ResponseT], function: Callable[[], HandlerResult[ResponseT]]
    ) -> RpcHandler: ...

    @overload
    def bind_handler(self, function: Callable[[RequestT], HandlerResult[ResponseT]]) -> RpcHandler: ...

    def bind_handler(self, function: Callable[..., HandlerResult[ResponseT]]) -> RpcHandler:
        """Return a handler that calls `function`, without an argument if the method has no request."""
        decode = self.request_codec.decode
        handle = (lambda _: function()) if self.request_codec.is_none else (lambda request: function(decode(request)))
        return RpcHandler(self.name, handle, self.response_codec.encode)


def optional_type[T](kind: type[T]) -> type[T | None]:
    """Return the type of a response that may be None."""
    return cast("type[T | None]", kind | None)


def _encode_ndarray(value: object) -> object:
    if isinstance(value, np.ndarray):
        return value.dtype.char, value.shape, value.tobytes()
    raise NotImplementedError(f"a {type(value).__name__} cannot be sent to another process")


def _decode_ndarray(_: type, plain: tuple[str, tuple[int, ...], bytes]) -> object:
    kind, shape, data = plain
    return np.ndarray(shape, kind, data)


_encoder: Final = msgspec.msgpack.Encoder(enc_hook=_encode_ndarray)
