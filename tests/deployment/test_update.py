"""An update of the StatefulSet under clients that write through the Service."""

import asyncio
import secrets
from pathlib import Path

import pytest

from engram.cli import main
from engram_client import AsyncEngram
from tests.deployment.kubernetes import Cluster, Objects, build_secret, index_objects, read_manifests

CLIENTS = 4


@pytest.fixture
def objects(tmp_path: Path) -> Objects:
    """Return the manifests, and the Secrets that the chart's README makes for them."""
    certs = tmp_path / "certs"
    assert main(["cluster", "certs", "--nodes", "1,2,3", str(certs)]) == 0
    files = {f"node-{node}.{kind}": certs / f"node-{node}/node.{kind}" for node in (1, 2, 3) for kind in ("crt", "key")}
    certificates = {name: path.read_bytes() for name, path in {"ca.crt": certs / "ca.crt", **files}.items()}
    key = {"ENGRAM_OPERATOR_KEY": secrets.token_hex(32).encode()}
    made = [build_secret("engram-operator", key), build_secret("engram-certificates", certificates)]
    return {**read_manifests(), **index_objects(made)}


@pytest.mark.drill
@pytest.mark.long
@pytest.mark.timeout(600)
async def test_an_update_loses_no_write_and_refuses_none(objects: Objects, tmp_path: Path) -> None:
    cluster = Cluster(objects, tmp_path)
    is_over = asyncio.Event()

    async def write(number: int, key: str) -> int:
        count = 0
        async with AsyncEngram(f"http://{cluster.address}", key=key) as engram:
            while not is_over.is_set():
                await engram.session(f"s{number}").add(f"text {count}")
                count += 1
        return count

    async with cluster.running():
        key = await cluster.make_app_key()
        async with asyncio.TaskGroup() as group:
            writing = [group.create_task(write(number, key)) for number in range(CLIENTS)]
            await cluster.update()
            is_over.set()
        await cluster.form()  # a new image brings a new Job
        async with AsyncEngram(f"http://{cluster.address}", key=key, consistency="linearizable") as engram:
            sessions = [engram.session(f"s{number}") for number in range(CLIENTS)]
            stored = [[message.content async for message in session.messages()] for session in sessions]

    written = [[f"text {at}" for at in range(task.result())] for task in writing]
    assert all(written)
    assert stored == written
