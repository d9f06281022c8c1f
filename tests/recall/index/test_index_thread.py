"""Who works on the indexes: the loop on those that the thread has no work on, and never both on one."""

import asyncio
import threading
from collections.abc import Iterator

import pytest

from engram.recall.index.index_thread import IndexThread


@pytest.fixture
def index_thread() -> Iterator[IndexThread]:
    """An owner whose thread ends with the test."""
    owner = IndexThread()
    yield owner
    owner.close()


async def test_small_work_runs_inline(index_thread: IndexThread) -> None:
    await index_thread.run([1], threading.get_ident)

    assert await index_thread.run_inline_if_idle([1], threading.get_ident) == threading.get_ident()


async def test_small_work_waits_only_for_jobs_on_the_same_index(index_thread: IndexThread) -> None:
    may_end, order = threading.Event(), list[str]()

    def long() -> None:
        may_end.wait()
        order.append("long")

    async with asyncio.TaskGroup() as group:
        group.create_task(index_thread.run([1], long))
        await asyncio.sleep(0)
        group.create_task(index_thread.run_inline_if_idle([2, 1], order.append, "small"))
        await index_thread.run_inline_if_idle([2], order.append, "another")
        await asyncio.sleep(0)
        may_end.set()

    assert order == ["another", "long", "small"]


async def test_a_cancelled_job_does_not_keep_the_thread_marked_busy(index_thread: IndexThread) -> None:
    may_end = threading.Event()
    async with asyncio.TaskGroup() as group:
        group.create_task(index_thread.run([1], may_end.wait))
        await asyncio.sleep(0)
        waiting = group.create_task(index_thread.run([1], threading.get_ident))
        await asyncio.sleep(0)
        waiting.cancel()
        may_end.set()

    assert await index_thread.run_inline_if_idle([1], threading.get_ident) == threading.get_ident()
