"""Requests made up from the published document, hundreds of ways, against a whole node in a process of its own."""

import asyncio
import os
import sys
from pathlib import Path

import pytest

from tests.server_process import PROJECT, ServerProcess

pytestmark = [pytest.mark.node, pytest.mark.long]

CONFIG = Path(__file__).with_name("schemathesis.toml")
ARGUMENTS = [
    "--seed=1",
    "--generation-deterministic",
    "--no-color",
    "--workers=1",
]
"""No limit of time: with one, the speed of the machine decides which requests are sent."""


@pytest.mark.timeout(600)
async def test_a_few_generated_requests_to_each_route_get_the_documented_responses(
    tmp_path: Path, free_port: int
) -> None:
    await check_responses(tmp_path, free_port, "--phases=examples,fuzzing", "--max-examples=3")


@pytest.mark.long
@pytest.mark.timeout(600)
async def test_generated_requests_get_the_documented_responses(tmp_path: Path, free_port: int) -> None:
    await check_responses(tmp_path, free_port, "--max-examples=10")


async def check_responses(tmp_path: Path, free_port: int, *options: str) -> None:
    command = [str(Path(sys.executable).with_name("schemathesis")), f"--config-file={CONFIG}", "run"]
    server = ServerProcess(tmp_path / "node", free_port)
    await asyncio.to_thread(server.start)
    try:
        process = await asyncio.create_subprocess_exec(
            *command,
            f"{server.url}/api-docs/openapi.json",
            *ARGUMENTS,
            *options,
            cwd=tmp_path,
            env={**os.environ, "PYTHONPATH": str(PROJECT)},
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
        )
        output, _ = await process.communicate()
        code = await asyncio.to_thread(server.stop)
    finally:
        await asyncio.to_thread(server.kill)

    assert process.returncode == 0, output.decode()
    assert code == 0
    assert "ERROR" not in server.log
    assert "Traceback" not in server.log
