"""An update of the StatefulSet under clients that write through the Service."""

import asyncio
from pathlib import Path

import pytest

from engram_client import AsyncEngram
from tests.deployment.kubernetes import Cluster

CLIENTS = 4


@pytest.mark.drill
@pytest.mark.long
@pytest.mark.timeout(600)
async def test_an_update_loses_no_write_and_refuses_none(tmp_path: Path) -> None:
    cluster = Cluster(tmp_path)
    is_over = asyncio.Event()

    async def write(number: int) -> int:
        count = 0
        async with AsyncEngram(f"http://{cluster.address}") as engram:
            while not is_over.is_set():
                await engram.session(f"s{number}").add(f"text {count}")
                count += 1
        return count

    async with cluster.running():
        async with asyncio.TaskGroup() as group:
            writing = [group.create_task(write(number)) for number in range(CLIENTS)]
            await cluster.update()
            is_over.set()
        await cluster.form()  # a new image brings a new Job
        async with AsyncEngram(f"http://{cluster.address}", consistency="linearizable") as engram:
            sessions = [engram.session(f"s{number}") for number in range(CLIENTS)]
            stored = [[message.content async for message in session.messages()] for session in sessions]

    written = [[f"text {at}" for at in range(task.result())] for task in writing]
    assert all(written)
    assert stored == written
