"""What differs between the asynchronous and the synchronous client beyond `await`: each function exists in both forms."""

import asyncio
import os
import time
from asyncio import AbstractEventLoop
from collections.abc import Callable, Mapping
from typing import TypeVar

import httpx2

from engram_client.http.loopback import LoopbackPool

T = TypeVar("T")


def async_connection_owner() -> tuple[int, AbstractEventLoop]:
    """Return what connections are bound to: this process and its event loop. No other can use them."""
    return os.getpid(), asyncio.get_running_loop()


def connection_owner() -> int:
    """Return what connections are bound to: this process. After a fork they still belong to the parent."""
    return os.getpid()


def async_create_loopback_pool(_headers: Mapping[str, str], _limits: httpx2.Limits) -> LoopbackPool | None:
    """Return None: the pool's calls would block the event loop."""
    return None


def create_loopback_pool(headers: Mapping[str, str], limits: httpx2.Limits) -> LoopbackPool | None:
    """Return a pool of connections to nodes on this machine."""
    return LoopbackPool(headers, limits)


async def async_run_blocking(work: Callable[[], T]) -> T:
    """Run `work`, which blocks, in a thread, and return its result."""
    return await asyncio.to_thread(work)


def run_blocking(work: Callable[[], T]) -> T:
    """Run `work`, which blocks, and return its result."""
    return work()


async def async_sleep(seconds: float) -> None:
    """Wait."""
    await asyncio.sleep(seconds)


def sleep(seconds: float) -> None:
    """Wait."""
    time.sleep(seconds)
