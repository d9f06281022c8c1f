"""Who works on the indexes: the loop on those that the thread has no work on, and never both on one."""

import asyncio
import threading
from collections.abc import Iterator

import pytest

from engram.recall.index.index_thread import IndexThread


@pytest.fixture
def owner() -> Iterator[IndexThread]:
    """An owner whose thread ends with the test."""
    owner = IndexThread()
    yield owner
    owner.close()


async def test_small_work_is_done_where_it_is_asked_for(owner: IndexThread) -> None:
    await owner.run([1], threading.get_ident)

    assert await owner.run_small([1], threading.get_ident) == threading.get_ident()


async def test_small_work_waits_for_nothing_but_the_thread_s_work_on_the_same_index(owner: IndexThread) -> None:
    may_end, order = threading.Event(), list[str]()

    def long() -> None:
        may_end.wait()
        order.append("long")

    async with asyncio.TaskGroup() as group:
        group.create_task(owner.run([1], long))
        await asyncio.sleep(0)
        group.create_task(owner.run_small([2, 1], order.append, "small"))
        await owner.run_small([2], order.append, "another")
        await asyncio.sleep(0)
        may_end.set()

    assert order == ["another", "long", "small"]


async def test_work_that_was_given_up_does_not_keep_the_thread_busy_for_ever(owner: IndexThread) -> None:
    may_end = threading.Event()
    async with asyncio.TaskGroup() as group:
        group.create_task(owner.run([1], may_end.wait))
        await asyncio.sleep(0)
        waiting = group.create_task(owner.run([1], threading.get_ident))
        await asyncio.sleep(0)
        waiting.cancel()
        may_end.set()

    assert await owner.run_small([1], threading.get_ident) == threading.get_ident()
