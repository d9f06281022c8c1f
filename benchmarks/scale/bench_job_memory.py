"""How much memory do the jobs take that go through a whole store, at one size and at ten times that?

    python -m benchmarks.scale.bench_job_memory            about six minutes; needs redis-server
    python -m benchmarks.scale.bench_job_memory --quick    one tiny store of each kind

The memory of all processes is sampled every 10 ms, without mapped files and without Redis. For a running node, the figure is its peak
above that of a node with one message. The jobs run one after the other, so it includes what earlier ones have left in caches. For a
command without a node, it is the peak of its whole process.

Every long text has an emoji, which makes Python keep four bytes for each of its characters.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from benchmarks.measurement.random_conversations import ConversationGenerator
from engram.limits import FILE_TEXT_BYTES_MAX, MESSAGE_BYTES_MAX
from tests.redis_server import HAS_REDIS, NO_REDIS, RedisServer
from tests.server_process import ServerProcess, find_free_port, local_node_environ

COUNTS = {"short": 5_000, "long": 12, "files": 4}
"""Short messages, messages of 1 MiB, and files of 3 MiB in the smaller store."""

SETTINGS = {"SUMMARIZER": "off"}
"""The summaries of what was just written would be made during the jobs, and count as theirs."""

SESSION_MESSAGES = 100
USER_FILES = 4
SAMPLE_S = 0.01
POLL_S = 0.05
TIMEOUT_S = 900
MIB = 1024 * 1024

FEEDS_ROW = "the feeds process alone, whole"


class Peak(NamedTuple):
    """What one job took."""

    total_mib: float
    feeds_mib: float
    seconds: float


def _read_memory(pid: int) -> Iterator[tuple[bool, float]]:
    """Yield for a process and each of its descendants whether it is the feeds process, and its MiB."""
    folder = Path(f"/proc/{pid}")
    with suppress(OSError):  # it has just ended
        sizes_kib = re.findall(r"Rss(?:Anon|Shmem):\s+(\d+)", (folder / "status").read_text())
        yield b"feeds_main" in (folder / "cmdline").read_bytes(), sum(map(int, sizes_kib)) / 1024
        for child in " ".join(path.read_text() for path in folder.glob("task/*/children")).split():
            yield from _read_memory(int(child))


def _measure(pid: int, job: Callable[[], object]) -> Peak:
    samples, ended = [(0.0, 0.0)], threading.Event()

    def sample() -> None:
        while True:
            processes = list(_read_memory(pid))
            samples.append((sum(mib for _, mib in processes), sum(mib for is_feeds, mib in processes if is_feeds)))
            if ended.wait(SAMPLE_S):
                return

    sampler, started_s = threading.Thread(target=sample), time.perf_counter()
    sampler.start()
    try:
        job()
    finally:
        ended.set()
        sampler.join()
    totals, feeds = zip(*samples, strict=True)
    return Peak(max(totals), max(feeds), time.perf_counter() - started_s)


def _call(server: ServerProcess, method: str, path: str, body: object = None) -> Any:
    """Send a request, and return its answer if that is JSON; any other is read to its end and dropped."""
    is_raw = body is None or isinstance(body, bytes)
    data = body if isinstance(body, bytes | None) else json.dumps(body, ensure_ascii=False).encode()
    headers = {"Content-Type": "application/octet-stream" if is_raw else "application/json"}
    request = urllib.request.Request(server.url + path, data, headers, method=method)
    with urllib.request.urlopen(request, timeout=TIMEOUT_S) as response:
        if response.headers.get_content_type() == "application/json":
            return json.load(response)
        while response.read(MIB):
            pass
    return None


def _wait_until(is_done: Callable[[], bool]) -> None:
    deadline_s = time.perf_counter() + TIMEOUT_S
    while not is_done():
        assert time.perf_counter() < deadline_s, "a job does not end"
        time.sleep(POLL_S)


def _wait_for_digests(server: ServerProcess) -> None:
    def has_digests() -> bool:
        with urllib.request.urlopen(f"{server.url}/metrics", timeout=TIMEOUT_S) as response:
            return re.search(rb"read_model_digest_index [1-9]", response.read()) is not None

    _wait_until(has_digests)


def _run_job(server: ServerProcess, path: str, body: object = None) -> None:
    _call(server, "POST", path, body)
    _wait_until(lambda: _call(server, "GET", path)["state"] != "running")
    job = _call(server, "GET", path)
    assert (job["state"], job["findings"]) == ("done", []), job


def _build_long_text(sentences: str, number: int, size_bytes: int) -> str:
    return f"\N{THUMBS UP SIGN} {number}. {sentences}".encode()[:size_bytes].decode(errors="ignore")


def _fill(server: ServerProcess, kind: str, count: int) -> list[str]:
    """Write the store, and return its users. The first session has half of the long messages; each other one has its own."""
    generator = ConversationGenerator(1)
    sentences = "" if kind == "short" else "\n\n".join(f"{generator.text()}." for _ in range(25_000))
    if kind == "files":
        for number in range(count):
            text = _build_long_text(sentences, number, FILE_TEXT_BYTES_MAX)
            _call(server, "PUT", f"/files/manual-{number}.md?user_id=u{number // USER_FILES}", text.encode())
        return sorted({f"u{number // USER_FILES}" for number in range(count)})
    for number in range(0, count, SESSION_MESSAGES if kind == "short" else 1):
        session_id = f"s{number if kind == 'short' or number % 2 else 0}"
        if kind == "short":
            messages = list(generator.turns(min(SESSION_MESSAGES, count)))
        else:
            messages = [{"role": "user", "content": _build_long_text(sentences, number, MESSAGE_BYTES_MAX)}]
        _call(server, "POST", "/sessions", {"session_id": session_id, "user_id": "u0"})
        _call(server, "POST", f"/sessions/{session_id}/messages", {"messages": messages})
    return ["u0"]


def _erase(server: ServerProcess, users: Sequence[str]) -> None:
    _call(server, "DELETE", "/sessions/s0/messages")
    for user_id in users:
        _call(server, "DELETE", f"/users/{user_id}")
    assert server.stop() == 0, server.log  # a stop waits for the erasure in LanceDB


def _start_command(folder: Path, *arguments: object) -> subprocess.Popen[str]:
    return subprocess.Popen(
        [sys.executable, "-m", "engram", *map(str, arguments)],
        cwd=folder,
        env={"PATH": os.environ["PATH"], "ENGRAM_DATA_DIR": str(folder / "data"), **local_node_environ()},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def _finish_command(process: subprocess.Popen[str]) -> None:
    output, _ = process.communicate(timeout=TIMEOUT_S)
    assert process.returncode == 0, output


def _measure_node(server: ServerProcess, users: Sequence[str]) -> Iterator[tuple[str, Peak]]:
    jobs: Mapping[str, Callable[[], object]] = {
        "digests": partial(_wait_for_digests, server),
        "feed of LanceDB": partial(_run_job, server, "/admin/rebuild", {"what": "lancedb"}),
        "feed of Redis": partial(_run_job, server, "/admin/rebuild", {"what": "redis"}),
        "verification": partial(_run_job, server, "/admin/verify"),
        "rebuild": partial(_run_job, server, "/admin/rebuild", {"what": "projections"}),
        "export of a user": partial(_call, server, "GET", f"/export?user_id={users[0]}"),
        "backup": partial(_call, server, "GET", "/backup"),
    }
    for name, job in jobs.items():
        yield name, _measure(server.pid, job)


def _measure_commands(folder: Path) -> Iterator[tuple[str, Peak]]:
    commands = [
        ("verify",),
        ("rebuild", "all"),
        ("export", "all.jsonl"),
        ("backup", "all.backup"),
        ("restore", "all.backup", "--data-dir", "restored"),
        ("import", "all.jsonl", "--data-dir", "imported"),
        ("replay", "--to", "9999-01-01T00:00:00Z"),
    ]
    for arguments in commands:
        with _start_command(folder, *arguments) as process:
            yield f"`engram {arguments[0]}`", _measure(process.pid, partial(_finish_command, process))


def _measure_store(folder: Path, redis_url: str, kind: str, count: int) -> dict[str, Peak]:
    with ServerProcess(folder, find_free_port(), {**SETTINGS, "REDIS_URL": redis_url}) as server:
        users = _fill(server, kind, count)
        server.stop()  # what the writes have left in memory belongs to no job
        server.start()
        peaks = dict(_measure_node(server, users))
        server.stop()
        peaks |= dict(_measure_commands(folder))
        server.start()
        peaks["erasure"] = _measure(server.pid, partial(_erase, server, users))
    with (
        ServerProcess(folder / "second", find_free_port(), SETTINGS) as server,
        _start_command(folder, "import", "all.jsonl", "--url", server.url) as process,
    ):
        peaks["import"] = _measure(server.pid, partial(_finish_command, process))
    return peaks


def _measure_smallest_node(folder: Path, redis_url: str) -> Peak:
    with ServerProcess(folder, find_free_port(), {**SETTINGS, "REDIS_URL": redis_url}) as server:
        _fill(server, "short", 1)
        _run_job(server, "/admin/rebuild", {"what": "lancedb"})  # so that the feeds process has loaded Lance
        return _measure(server.pid, partial(_wait_for_digests, server))


def _print_table(title: str, columns: Mapping[str, Mapping[str, float]], digits: int) -> None:
    print(f"\n| {title} | {' | '.join(columns)} |\n|{'---|' * (1 + len(columns))}")
    for job in sorted(next(iter(columns.values())), key=lambda job: (job == FEEDS_ROW, job.startswith("`"))):
        print(f"| {job} | {' | '.join(f'{column[job]:.{digits}f}' for column in columns.values())} |")


def _list_figures(peaks: Mapping[str, Peak], smallest: Peak) -> dict[str, float]:
    figures = {
        job: peak.total_mib if job.startswith("`") else max(0.0, peak.total_mib - smallest.total_mib)
        for job, peak in peaks.items()
    }
    return figures | {FEEDS_ROW: max(peak.feeds_mib for peak in peaks.values())}


def main(arguments: Sequence[str]) -> None:
    """Print the memory and the time of each job, for each store."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true")
    parser.add_argument("--kinds", nargs="+", choices=COUNTS, default=list(COUNTS))
    parser.add_argument("--factors", nargs="+", type=int, default=[1, 10], help="multiples of the smaller store")
    options = parser.parse_args(arguments)
    if not HAS_REDIS:
        parser.error(NO_REDIS)
    counts = [
        (kind, 1 if options.quick else factor * COUNTS[kind]) for kind in options.kinds for factor in options.factors
    ]
    peaks = {}
    with tempfile.TemporaryDirectory() as folder, RedisServer(Path(folder, "redis"), find_free_port()) as redis:
        smallest = _measure_smallest_node(Path(folder), redis.url)
        print(f"A node with one message has {smallest.total_mib:.0f} MiB, its feeds process {smallest.feeds_mib:.0f}.")
        for kind, count in dict.fromkeys(counts):
            redis.flush()
            with tempfile.TemporaryDirectory(dir=folder) as store_folder:
                peaks[f"{count} {kind}"] = _measure_store(Path(store_folder), redis.url, kind, count)
    _print_table("MiB", {store: _list_figures(of_store, smallest) for store, of_store in peaks.items()}, 0)
    seconds = {store: {job: peak.seconds for job, peak in of_store.items()} for store, of_store in peaks.items()}
    _print_table("seconds", seconds, 1)


if __name__ == "__main__":
    main(sys.argv[1:])
