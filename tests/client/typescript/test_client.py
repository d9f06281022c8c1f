"""The TypeScript client: its sources, its package, and its own tests under Deno and Node. `make client-ts` runs them.

With Bun on PATH they run under it, too.

`KILLS=20 make client-ts ARGS='-k killed -s'` kills more leaders than CI does, and shows how long the calls took.
"""

import asyncio
import json
import os
import re
import shutil
import threading
from asyncio.subprocess import PIPE, Process
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from engram_client import MEMORY_TOOL, Engram
from tests.certificates import HOST, CertificateFiles, issue_certificate, new_authority
from tests.client.frameworks.working_model import ANSWER, serve_working_model
from tests.client.typescript.runtimes import CLIENT, DENO, NODE, NPM, RUNTIMES, needs_runtimes, run
from tests.cluster.cluster_process import FAST_ELECTIONS, Cluster
from tests.fake_note_taker import FakeNoteTaker
from tests.server_process import ServerProcess, find_free_port

KILLS = int(os.environ.get("KILLS", "1"))

SLOW_MODEL_S = 3.5
"""Longer than the client waits for a node of a cluster in other calls."""

pytestmark = needs_runtimes


@pytest.fixture(scope="module")
def installed(package: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a folder that was empty until npm installed the client into it, without its registry."""
    folder = tmp_path_factory.mktemp("program")
    run(NPM, "install", "--offline", "--no-audit", "--no-fund", package, cwd=folder)
    return folder


def test_the_sources_are_formatted_and_without_lint() -> None:
    run(DENO, "fmt", "--check")
    run(DENO, "lint")


@pytest.mark.parametrize("runtime", RUNTIMES)
def test_its_own_tests_pass_with_the_package(runtime: str, package: Path, node: ServerProcess) -> None:
    program, arguments, _ = RUNTIMES[runtime]
    environ = {"ENGRAM_URL": node.url, "ENGRAM_JS": str(package.parent / "package")}
    tests = sorted((CLIENT / "test").glob("*.test.mjs"))

    run(program, *arguments, *tests, environ=environ)


@pytest.mark.node
@pytest.mark.parametrize("runtime", RUNTIMES)
def test_its_tests_of_learning_pass_with_a_model(runtime: str, package: Path, tmp_path: Path) -> None:
    program, arguments, _ = RUNTIMES[runtime]

    def misbehave(prompt: str) -> int | None:
        if "slowly" in prompt:
            threading.Event().wait(SLOW_MODEL_S)
        return 500 if "breakdown" in prompt else None

    with FakeNoteTaker() as model:
        model.override = misbehave
        with ServerProcess(tmp_path, find_free_port(), model.environment | {"KNOWLEDGE_DELAY_S": "3600"}) as node:
            environ = {"ENGRAM_URL": node.url, "ENGRAM_JS": str(package.parent / "package")}

            run(program, *arguments, CLIENT / "test" / "with_model" / "learning.test.mjs", environ=environ)


def test_the_package_needs_nothing_else(installed: Path) -> None:
    assert [path.name for path in (installed / "node_modules").glob("[!.]*")] == ["engram-js"]
    assert "dependencies" not in json.loads((installed / "node_modules/engram-js/package.json").read_text())


def test_the_package_does_not_name_the_folder_in_which_it_was_built(installed: Path) -> None:
    files = [path for path in (installed / "node_modules/engram-js").rglob("*") if path.is_file()]

    assert len(files) > 100
    assert [path.name for path in files if CLIENT.as_posix() in path.read_text()] == []


def test_the_example_of_its_readme_has_right_types_and_runs(installed: Path, node: ServerProcess) -> None:
    [example] = re.findall(r"```ts\n(.*?)```", (CLIENT / "README.md").read_text(), re.DOTALL)
    for name in ("readme.ts", "readme.mjs"):  # it is JavaScript, too
        (installed / name).write_text(example)

    run(DENO, "check", "--node-modules-dir=manual", "readme.ts", cwd=installed)
    for program, _, arguments in RUNTIMES.values():
        printed = run(program, *arguments, "readme.mjs", cwd=installed, environ={"ENGRAM_URL": node.url})
        assert "allergic to nuts" in printed


def test_the_types_of_a_prompt_have_tools_only_if_it_was_asked_for_some(installed: Path) -> None:
    program = shutil.copy(CLIENT / "test" / "prompt_types.ts", installed)

    run(DENO, "check", "--node-modules-dir=manual", program, cwd=installed)


@pytest.mark.parametrize("api", ["openai", "responses", "anthropic"])
def test_a_model_looks_up_beside_a_tool_of_the_app(installed: Path, node: ServerProcess, api: str) -> None:
    program = shutil.copy(CLIENT / "test" / "with_model" / "look_up.mjs", installed)

    with serve_working_model() as model:
        model.plan = [[(MEMORY_TOOL, {"query": "kayak"})], [("weather", {}), (MEMORY_TOOL, {"exact": "tent"})]]
        printed = run(NODE, program, api, model.url, cwd=installed, environ={"ENGRAM_URL": node.url})

    shown = [{word for word in ("Otter", "Hilleberg", "Sleet") if word in text} for text in model.texts]
    assert shown == [set(), {"Otter"}, {"Otter", "Hilleberg", "Sleet"}]
    assert printed.strip() == ANSWER


DEFAULT_SESSION_IDS = """
import { Engram } from "engram-js";

console.log(JSON.stringify(JSON.parse(process.env.USER_IDS).map((id) => new Engram().user(id).session().id)));
"""


def test_both_clients_name_the_same_default_session(installed: Path, engram: Engram) -> None:
    user_ids = ["Zoë 東京 🚣", "🚣" * 200, *("a" * length for length in range(1, 201))]
    program = installed / "default_session_ids.mjs"
    program.write_text(DEFAULT_SESSION_IDS)

    for path, _, arguments in RUNTIMES.values():
        printed = run(path, *arguments, program, cwd=installed, environ={"USER_IDS": json.dumps(user_ids)})

        assert json.loads(printed) == [engram.user(user_id).session().session_id for user_id in user_ids]


TRUSTING = """
import { Engram } from "engram-js";

const session = new Engram().session("tls");
console.log(await session.add("Hi").catch((error) => error.message));
"""


@pytest.mark.node
def test_client_trusts_the_authorities_of_its_runtime(installed: Path, tmp_path: Path) -> None:
    authority, port = new_authority(), find_free_port()
    pair, roots, program = (
        CertificateFiles(tmp_path / "tls.crt", tmp_path / "tls.key"),
        tmp_path / "ca.crt",
        installed / "tls.mjs",
    )
    pair.write(issue_certificate(authority))
    roots.write_bytes(authority.pem.certificate)
    program.write_text(TRUSTING)
    tls_settings = {"ENGRAM_TLS_CERT": str(pair.certificate), "ENGRAM_TLS_KEY": str(pair.key)}
    environ = {"ENGRAM_URL": f"https://{HOST}:{port}"}

    with ServerProcess(tmp_path, find_free_port(), {"ENGRAM_TLS_ADDR": f"127.0.0.1:{port}", **tls_settings}):
        for runtime, (path, _, arguments) in RUNTIMES.items():
            command, name = [path, *arguments], "DENO_CERT" if runtime == "deno" else "NODE_EXTRA_CA_CERTS"
            assert "created" in run(*command, program, cwd=installed, environ={**environ, name: str(roots)})
            assert "certificate that is not trusted" in run(*command, program, cwd=installed, environ=environ)


@asynccontextmanager
async def writers(cluster: Cluster, package: Path) -> AsyncIterator[list[Process]]:
    """Let clients write under each runtime meanwhile; at the end they check what is there."""
    urls = ",".join(f"http://127.0.0.1:{port}" for port in cluster.ports.values())
    environ = {**os.environ, "ENGRAM_URL": urls, "ENGRAM_JS": str(package.parent / "package")}
    script = str(CLIENT / "test" / "failover.mjs")
    commands = [[program, *arguments, script] for program, _, arguments in RUNTIMES.values()]
    started = [await asyncio.create_subprocess_exec(*each, env=environ, stdin=PIPE, stdout=PIPE) for each in commands]
    try:
        yield started
        for name, process in zip(RUNTIMES, started, strict=True):
            printed, _ = await process.communicate(b"")  # else its standard input stays open
            assert process.returncode == 0, printed
            print(name, printed.decode().strip())  # noqa: T201
    finally:
        for process in started:
            if process.returncode is None:
                process.kill()
                await process.wait()


async def write_on(processes: list[Process]) -> None:
    """Return when every client has written some more."""
    for process in processes:
        assert process.stdin is not None
        process.stdin.write(b"go on\n")
    for process in processes:
        assert process.stdout is not None
        assert await process.stdout.readline() == b"written on\n"


@pytest.mark.node
@pytest.mark.timeout(120 + 60 * KILLS)
async def test_typescript_writes_continue_when_leaders_are_killed(package: Path, tmp_path: Path) -> None:
    async with Cluster.running(tmp_path, FAST_ELECTIONS) as cluster, writers(cluster, package) as processes:
        for kills_left in reversed(range(KILLS)):
            await write_on(processes)
            leader_id = await cluster.find_leader()
            await cluster.nodes[leader_id].kill_now()
            await write_on(processes)
            if kills_left:
                await cluster.launch(leader_id)
                await cluster.wait_caught_up(leader_id, await cluster.find_leader(set(cluster.ports) - {leader_id}))
