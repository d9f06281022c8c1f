"""A whole node, in a process of its own: what only shows when all parts are there."""

import asyncio
import json
import re
import subprocess
import urllib.error
import urllib.request
from collections.abc import AsyncIterator, Sequence
from pathlib import Path

import pytest
from aiohttp import web

from tests.cluster.waiting import pause
from tests.fake_openai import FakeOpenAI
from tests.server_process import POLL_S, ServerProcess, find_free_port

PROJECT = Path(__file__).parents[2]
MODEL = "test-model"
STOP_S_MAX = 5.0


def request(url: str, method: str = "GET", body: object = None) -> str:
    """Return the body of the answer, or the whole status line of a refusal."""
    data = None if body is None else json.dumps(body).encode()
    http_request = urllib.request.Request(url, data, {"Content-Type": "application/json"}, method=method)
    try:
        with urllib.request.urlopen(http_request, timeout=60) as response:
            return str(response.read().decode())
    except urllib.error.HTTPError as error:
        return f"{error.code} {error.read().decode()}"


async def request_in_thread(url: str, method: str = "GET", body: object = None) -> str:
    """Do the same while the loop, which serves the embedder, goes on."""
    return await asyncio.to_thread(request, url, method, body)


def samples(exposition: str) -> dict[str, float]:
    """Return the highest value of each series name, labels folded; histograms by their count."""
    values: dict[str, float] = {}
    for line in exposition.splitlines():
        if match := re.match(r"(engram_\w+)(?:\{.*\})? (\S+)$", line):
            values[match[1]] = max(values.get(match[1], 0.0), float(match[2]))
    return values


def documented() -> list[str]:
    """Return the names of the metrics that the documents promise."""
    return re.findall(r"^\| `(engram_\w+)", (PROJECT / "docs/metrics.md").read_text(), re.MULTILINE)


@pytest.fixture
async def openai() -> AsyncIterator[FakeOpenAI]:
    async with FakeOpenAI() as server:
        yield server


@pytest.fixture
def settings(openai: FakeOpenAI) -> dict[str, str]:
    return {
        "EMBEDDER": "openai",
        "OPENAI_BASE_URL": openai.url,
        "EMBEDDING_MODEL": MODEL,
        "EMBEDDING_DIMENSION": "8",
        "SNAPSHOT_LOG_THRESHOLD": "5",
        "REDIS_URL": "redis://127.0.0.1:1/0",  # where nobody listens
    }


async def seen(server: ServerProcess, name: str, value: float) -> dict[str, float]:
    """Return the metrics once `name` has reached `value`; the test's own timeout bounds the wait."""
    while True:
        now = samples(await request_in_thread(f"{server.url}/metrics"))
        if now.get(name, 0.0) >= value:
            return now
        await pause(POLL_S)


async def write(server: ServerProcess, count: int) -> None:
    """Add messages to session s1, 0 to `count`, each under its number."""
    for number in range(count):
        body = {"id": str(number), "role": "user", "content": f"message {number} about tea"}
        assert await request_in_thread(f"{server.url}/sessions/s1/messages", "POST", body) == ""


CONSTANT = {"engram_raft_is_leader", "engram_raft_term", "engram_build_info"}
PASSING = {
    "engram_projection_lag_entries",
    "engram_erasure_wait_seconds",  # test_old_tables.py
    "engram_raft_leader_changes_total",  # log/test_election_history.py
    "engram_memory_embedding_queue_size",
    "engram_embedding_pending_records",
    "engram_reembedding_remaining",
    "engram_snapshot_install_total",
    "engram_history_reduced_entries_total",
    "engram_history_reduced_bytes_total",
    "engram_read_model_digest",
    "engram_read_model_digest_index",
    "engram_disk_free_bytes",
    "engram_last_backup_timestamp_seconds",
    "engram_raft_is_stalled",
    "engram_raft_members_away",
    "engram_tls_expires_seconds",
    "engram_verify_findings",
    "engram_spans_dropped_total",
    "engram_fronts",
    "engram_process_failures_total",  # test_child_processes.py
    "engram_memory_messages_without_text_total",  # api/test_earlier_texts.py
    "engram_recall_model_passes_total",  # test_recall_model_passes.py
    "engram_recall_vectors_pending",  # test_recall_model_node.py
    "engram_redis_sessions_total",  # projections/redis/test_batches.py
    "engram_http_keyless_total",
    "engram_http_at_work",
    "engram_http_turned_away_total",
    "engram_memory_long_term_store_errors_total",
    "engram_memory_long_term_store_retries_total",
}  # the queue: see below; the lag, the digests, LanceDB's failures, free room: observability/test_metrics.py; backups: test_backup_export.py; snapshots of others: test_cluster_node.py;
# the history: test_retention_node.py; certificates: test_certificates.py; traces: test_tracing.py; fronts: test_frontends.py; keys: test_access.py; turns: test_fair_queue_http.py; damage: test_verification.py; what is left of a move: test_reembed_node.py


@pytest.mark.node
async def test_every_documented_metric_changes(
    tmp_path: Path, free_port: int, openai: FakeOpenAI, settings: dict[str, str]
) -> None:
    openai.poison = "poison"
    server = ServerProcess(tmp_path, free_port, settings)
    await asyncio.to_thread(server.start)
    try:
        before = samples(await request_in_thread(f"{server.url}/metrics"))
        await write(server, 12)
        poison = {"role": "user", "content": "some poison"}
        await request_in_thread(f"{server.url}/sessions/s1/messages", "POST", poison)
        await request_in_thread(f"{server.url}/sessions/s1/search", "POST", {"query": "tea", "top_k": 3})
        await request_in_thread(f"{server.url}/sessions/s1/context")
        await seen(server, "engram_memory_long_term_store_rows_total", 1)
        after = await seen(server, "engram_work_abandoned_total", 1)
    finally:
        await asyncio.to_thread(server.kill)

    summaries = {name for name in documented() if "summar" in name or "consolidat" in name}  # test_summaries_node.py
    learning = {name for name in documented() if "_learning_" in name}  # learning/test_worker.py
    for name in set(documented()) - PASSING - summaries - learning:
        series = next(candidate for candidate in (name, f"{name}_count") if candidate in after)
        if name in CONSTANT:
            assert after[series] == 1.0, name
        else:
            assert after[series] > before.get(series, 0.0), name


@pytest.mark.node
async def test_the_embedding_queue_shows_what_waits_and_empties_when_the_embedder_is_back(
    tmp_path: Path, free_port: int, openai: FakeOpenAI, settings: dict[str, str]
) -> None:
    openai.always = hold = _Hold()
    server = ServerProcess(tmp_path, free_port, settings)
    await asyncio.to_thread(server.start)
    try:
        await write(server, 3)
        waiting = await seen(server, "engram_memory_embedding_queue_size", 3)
        openai.always = None
        hold.release.set()
        while samples(await request_in_thread(f"{server.url}/metrics"))["engram_memory_embedding_queue_size"]:
            await pause(POLL_S)
        status = json.loads(await request_in_thread(f"{server.url}/sessions/s1/messages/0"))
    finally:
        await asyncio.to_thread(server.kill)

    assert waiting["engram_memory_embedding_queue_size"] == 3.0
    assert status["embedding"] == "done"


@pytest.mark.node
async def test_what_waited_for_vectors_is_embedded_after_a_kill(
    tmp_path: Path, free_port: int, openai: FakeOpenAI, settings: dict[str, str]
) -> None:
    openai.always = hold = _Hold()
    server = ServerProcess(tmp_path, free_port, settings)
    await asyncio.to_thread(server.start)
    try:
        await write(server, 2)
        await openai.reached.wait()
        await asyncio.to_thread(server.kill)
        hold.release.set()
        openai.always = None
        await asyncio.to_thread(server.start)
        while json.loads(await request_in_thread(f"{server.url}/sessions/s1/messages/1"))["embedding"] != "done":
            await pause(POLL_S)
    finally:
        await asyncio.to_thread(server.kill)


@pytest.mark.node
def test_vectors_of_another_model_stop_the_start_and_name_the_command(tmp_path: Path, free_port: int) -> None:
    server = ServerProcess(tmp_path, free_port)
    with server:
        request(f"{server.url}/sessions/s1/messages", "POST", {"role": "user", "content": "hello"})
        server.stop()
    other = {"EMBEDDER": "openai", "OPENAI_BASE_URL": "http://127.0.0.1:9", "EMBEDDING_DIMENSION": "8"}

    with pytest.raises(
        Exception, match=r"exit code 2[\s\S]*256 dimensions.*set EMBEDDER=\"builtin\"\. .*`engram reembed`"
    ):
        ServerProcess(tmp_path, free_port, other).start()


@pytest.mark.node
def test_a_second_node_on_the_same_folder_stops_at_once(tmp_path: Path, free_port: int) -> None:
    with (
        ServerProcess(tmp_path, free_port) as first,
        pytest.raises(Exception, match=r"exit code [12][\s\S]*another engram uses this data folder"),
    ):
        ServerProcess(tmp_path, find_free_port()).start()
    assert first.pid


@pytest.mark.node
def test_node_that_refolds_its_log_hides_no_data_and_is_not_ready_until_done(tmp_path: Path, free_port: int) -> None:
    server = ServerProcess(tmp_path, free_port)
    with server:
        for batch in range(4):
            many = [{"role": "user", "content": f"{batch} {number}"} for number in range(500)]
            request(f"{server.url}/sessions/s1/messages", "POST", {"messages": many})
        session_body = request(f"{server.url}/sessions/s1")
        server.kill()
        for file in (tmp_path / "data").glob("projections.db*"):
            file.unlink()

        server.start()
        first = request(f"{server.url}/sessions/s1")

    assert json.loads(session_body)["counts"]["messages"] == 2000
    assert first == session_body


@pytest.mark.node
async def test_a_graceful_stop_finishes_what_is_in_flight_within_five_seconds(tmp_path: Path, free_port: int) -> None:
    server = ServerProcess(tmp_path, free_port)
    await asyncio.to_thread(server.start)
    loop = asyncio.get_running_loop()
    writes = [
        request_in_thread(f"{server.url}/sessions/s{n}/messages", "POST", {"role": "user", "content": "hi"})
        for n in range(20)
    ]
    pending = asyncio.gather(*writes)
    while "messages_added_total{" not in await request_in_thread(f"{server.url}/metrics"):
        await pause(POLL_S)
    started_s = loop.time()

    code = await asyncio.to_thread(server.stop)
    took_s = loop.time() - started_s
    responses = await asyncio.gather(pending, return_exceptions=True)

    assert code == 0
    assert took_s < STOP_S_MAX
    await asyncio.to_thread(server.start)
    stored_sessions = json.loads(await request_in_thread(f"{server.url}/sessions?limit=200"))["sessions"]
    await asyncio.to_thread(server.kill)
    acknowledged = responses[0] if isinstance(responses[0], list) else []
    assert len(stored_sessions) >= sum(response == "" for response in acknowledged)


def child_pids(pid: int) -> list[int]:
    """Return the further processes of a node."""
    process = subprocess.run(["pgrep", "-P", str(pid)], check=False, capture_output=True, text=True)
    return [int(line) for line in process.stdout.split()]


def is_running(pid: int) -> bool:
    process = subprocess.run(["ps", "-o", "stat=", "-p", str(pid)], check=False, capture_output=True, text=True)
    return process.stdout.strip()[:1] not in {"", "Z"}  # an orphan may wait for ever to be reaped


@pytest.mark.node
def test_the_process_that_feeds_lancedb_ends_with_its_node_however_that_ends(tmp_path: Path, free_port: int) -> None:
    with ServerProcess(tmp_path, free_port) as server:
        while not (killed := child_pids(server.pid)):
            pass
        server.kill()
        while is_running(killed[0]):
            pass
        server.start()
        while not (stopped := child_pids(server.pid)):
            pass

        code = server.stop()

        assert code == 0
        assert not is_running(stopped[0])


class _Hold:
    """A fault that keeps every request until it is released."""

    def __init__(self) -> None:
        self.release = asyncio.Event()

    async def __call__(self, server: FakeOpenAI, request: web.Request, texts: Sequence[str]) -> web.StreamResponse:
        await self.release.wait()
        return server.respond(texts)
