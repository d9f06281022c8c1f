"""What `engram verify --url` and `engram rebuild --url` say of a running node."""

import io
from collections.abc import AsyncIterator
from pathlib import Path

import aiohttp
import pytest
from rich.console import Console

from engram.api.app import build_application
from engram.api.server import HttpServer
from engram.cli import remote_jobs
from engram.cli.node_client import RemoteError
from engram.cli.progress import ProgressReporter
from engram.disk.database import Database
from tests.api.node import running_node
from tests.cli.conftest import Run

MESSAGE = {"role": "user", "content": "Ann moved to Oslo", "id": "m1"}


@pytest.fixture
async def url(tmp_path: Path) -> AsyncIterator[str]:
    """Return where a node serves that has one message, with its read models in `tmp_path`."""
    async with running_node(tmp_path) as node:
        server = HttpServer(build_application(node.services()), host="127.0.0.1", port=0, stop_s=1)
        await server.start()
        async with aiohttp.ClientSession(server.url) as http, http.post("/sessions/s1/messages", json=MESSAGE):
            pass
        await node.store.commit_open_batch()  # tests change the file
        yield server.url
        await server.stop()


@pytest.fixture
def output() -> io.StringIO:
    return io.StringIO()


@pytest.fixture
def progress(output: io.StringIO) -> ProgressReporter:
    return ProgressReporter(Console(file=output, soft_wrap=True))


@pytest.mark.slow
async def test_intact_node_is_reported_as_intact(url: str, progress: ProgressReporter, output: io.StringIO) -> None:
    code = await remote_jobs.verify_running_node(url, progress)

    assert code == 0
    assert output.getvalue().endswith("everything is as the log says, up to entry 1\n")


@pytest.mark.slow
async def test_each_difference_is_printed_on_a_line(
    url: str, progress: ProgressReporter, output: io.StringIO, tmp_path: Path
) -> None:
    database = await Database.open(tmp_path / "projections.db", ())
    await database.run(lambda connection: connection.execute("UPDATE contents SET text = 'Ann moved to Rome'"))
    await database.close()

    code = await remote_jobs.verify_running_node(url, progress)

    assert code == 1
    assert output.getvalue().endswith("messages: session s1, message m1, entry 1: text differs\n1 problem\n")


async def test_rejection_is_printed_with_its_code(url: str, progress: ProgressReporter) -> None:
    with pytest.raises(RemoteError, match=r"REDIS_URL is not set .* \(invalid_value\)"):
        await remote_jobs.rebuild_running_node(url, "redis", progress)


@pytest.mark.slow
async def test_the_read_models_are_rebuilt_while_the_node_runs(
    url: str, progress: ProgressReporter, output: io.StringIO, tmp_path: Path
) -> None:
    database = await Database.open(tmp_path / "projections.db", ())
    await database.run(lambda connection: connection.execute("UPDATE contents SET text = 'Ann moved to Rome'"))
    await database.close()

    assert await remote_jobs.rebuild_running_node(url, "projections", progress) == 0

    assert "writes waited" in output.getvalue()
    assert output.getvalue().endswith("the read models are written again\n")
    assert await remote_jobs.verify_running_node(url, progress) == 0


def test_unreachable_node_is_reported(run: Run, closed_port: int) -> None:
    result = run("verify", "--url", f"127.0.0.1:{closed_port}")

    assert result.code == 1
    assert f"no node answers at http://127.0.0.1:{closed_port}/admin/verify" in result.err
