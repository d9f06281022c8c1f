"""A background process for slow work of low priority, which would delay short requests in this one.

It is started on first use, and ended after it has been idle for a while.
"""

import asyncio
import random
import socket
from collections.abc import Sequence
from contextlib import suppress
from types import NoneType
from typing import Final, Never

from engram.errors import TimedOutError
from engram.processes.rpc import RpcChannel, open_channel
from engram.processes.rpc_method import RpcMethod
from engram.processes.supervisor import supervise
from engram.util.clock import Clock

IDLE_S: Final = 60.0
"""Idle time after which it is ended: starting it takes a second of CPU time, and while it runs it has some 100 MB."""

READY: Final = RpcMethod("ready", NoneType, NoneType)
"""The first request: answered once the process has loaded what it needs."""


class OnDemandProcess:
    """A handle to the process. `run` must be running."""

    def __init__(self, name: str, target: str, *, clock: Clock, rng: random.Random, idle_s: float = IDLE_S) -> None:
        """`name` and `target`: see `supervise`."""
        self._name = name
        self._target = target
        self._clock = clock
        self._rng = rng
        self._idle_s = idle_s
        self._needed = asyncio.Event()
        self._idle_timeout: asyncio.Timeout | None = None
        """While the process starts or runs: expires after `idle_s` without a request."""
        self._channel: RpcChannel | None = None

    async def call[RequestT, ResponseT](
        self, method: RpcMethod[RequestT, ResponseT], request: RequestT
    ) -> ResponseT | None:
        """Call a method and return its response; None: the process is not running, or has just exited, so the caller must do the work.

        Raises:
            EngramError: The handler raised this error.
        """
        self._needed.set()
        if self._idle_timeout is not None and not self._idle_timeout.expired():
            self._idle_timeout.reschedule(asyncio.get_running_loop().time() + self._idle_s)
        if self._channel is None:
            return None
        with suppress(TimedOutError):
            return await self._channel.call(method, request)
        return None

    async def run(self) -> Never:
        """Keep the process running while it is needed, until cancelled."""
        while True:
            await self._needed.wait()
            try:
                async with asyncio.timeout(self._idle_s) as self._idle_timeout:
                    await supervise(self._name, self._target, self._hold_channel, clock=self._clock, rng=self._rng)
            except TimeoutError:
                self._needed.clear()
            finally:
                self._idle_timeout = None

    async def _hold_channel(self, sockets: Sequence[socket.socket], _: int) -> None:
        [sock] = sockets
        async with open_channel(sock) as channel:
            with suppress(TimedOutError):
                await channel.call(READY)
                self._channel = channel
            try:
                await channel.ended.wait()
            finally:
                self._channel = None
