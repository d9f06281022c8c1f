"""The drill's environment: one engram process, one redis-server, their folders, and the clients."""

import asyncio
import random
import shutil
import subprocess
import sys
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from time import perf_counter
from typing import NamedTuple

from tests.cluster.http_requests import get_json, send_request
from tests.cluster.waiting import pause, wait_until
from tests.projection_drill.clients import ClientPool, WorkloadOptions
from tests.projection_drill.uptime import DowntimeTracker
from tests.redis_server import RedisServer
from tests.server_process import ServerProcess, find_free_port

STARTING_KILL_SHARE = 0.25
"""The fraction of restarts after a kill in which the node is killed again while starting."""
STARTING_KILL_AFTER_S = (0.05, 1.5)
DOWNTIME_S = (0.0, 0.5)
"""How long a killed node stays down."""
COMMAND_S_MAX = 120.0
SETTLED_S_MAX = 120.0
"""Long because a feed that has failed repeatedly waits up to a minute before it retries."""
SETTLED_POLLS = 3
POLL_S = 0.05
SETTLED_POLL_S = 0.7
"""Feeds poll for new rows once a second; SETTLED_POLLS consecutive polls at this interval span longer than that."""
DELETE_ATTEMPTS = 50
SNAPSHOT_THRESHOLD = 300
"""Low enough that most of the log precedes the latest snapshot, as on a long-running node."""


class CommandResult(NamedTuple):
    """The exit code and output of a command."""

    code: int
    text: str


class NodeProcess(ServerProcess):
    """An engram process; while it is stopped, CLI commands can be run on its folder."""

    def __init__(self, folder: Path, port: int, environ: Mapping[str, str]) -> None:
        super().__init__(folder, port, environ)
        self.data = folder / "data"

    def run_command(self, *arguments: str) -> CommandResult:
        """Run `engram ...` with the node's settings and wait for it to exit."""
        done = subprocess.run(
            [sys.executable, "-m", "engram", *arguments],
            cwd=self._folder,
            env=self._environment(),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
            timeout=COMMAND_S_MAX,
        )
        return CommandResult(done.returncode, done.stdout)


class DrillContext:
    """The servers, clients and findings of one drill run."""

    def __init__(self, folder: Path, seed: str, options: WorkloadOptions) -> None:
        self.folder = folder
        self.rng = random.Random(seed)
        self.redis_port = find_free_port()
        self.redis = RedisServer(folder / "redis", self.redis_port, appendonly=True)
        self.environ = {
            "SHORT_TERM_COUNT": str(options.short_term_count),
            "REDIS_URL": self.redis.url,
            "LOG_FORMAT": "json",
            "SNAPSHOT_LOG_THRESHOLD": str(SNAPSHOT_THRESHOLD),
            "SUMMARIZER": "off",  # the node with the fresh fold would go on by itself, and be compared while it does
        }
        self.node = NodeProcess(folder / "node", find_free_port(), self.environ)
        self.uptime = DowntimeTracker()
        self.clients = ClientPool(self.node.port, seed, options, self.uptime)
        self.problems: list[str] = []
        self.notes: dict[str, list[float]] = {}
        """Measurements by label."""
        self.older_projections: Path | None = None
        """A copy of the read models' files, taken earlier while the node was down."""
        self.older_redis: bytes | None = None
        """The contents of an earlier Redis snapshot file."""
        self.older_keys: dict[bytes, bytes] | None = None
        """Redis's earlier contents: each key with its DUMP value."""
        self._node_lock = asyncio.Lock()
        self._redis_lock = asyncio.Lock()

    @classmethod
    @asynccontextmanager
    async def running(cls, folder: Path, seed: str, options: WorkloadOptions) -> AsyncIterator[DrillContext]:
        """Start both servers; kill them at the end."""
        context = cls(folder, seed, options)
        async with AsyncExitStack() as started:
            started.callback(context.node.kill)
            started.callback(context.kill_redis)
            await run_in_thread(context.redis.start)
            await run_in_thread(context.node.start)
            yield context

    @asynccontextmanager
    async def node_killed(self) -> AsyncIterator[None]:
        """Kill the node on entry and restart it on exit, sometimes killing it once more during startup."""
        async with self._node_lock:
            with self.uptime.down():
                await run_in_thread(self.node.kill)
                yield
                await pause(self.rng.uniform(*DOWNTIME_S))
                if self.rng.random() < STARTING_KILL_SHARE:
                    await run_in_thread(lambda: self.node.start_and_kill(self.rng.uniform(*STARTING_KILL_AFTER_S)))
                self.record_measurement("node ready again after s", await run_in_thread(self.node.start))

    @asynccontextmanager
    async def node_stopped(self) -> AsyncIterator[None]:
        """Stop the node gracefully on entry, which must take at most a few seconds, and restart it on exit."""
        async with self._node_lock:
            with self.uptime.down():
                await self.stop_node()
                yield
                self.record_measurement("node ready again after s", await run_in_thread(self.node.start))

    async def stop_node(self) -> None:
        """Stop the node with SIGTERM; record a problem if its exit code is not 0."""
        code = await run_in_thread(self.node.stop)
        if code != 0:
            self.problems.append(f"exit code {code} after SIGTERM: {self.node.log[-500:]}")

    @asynccontextmanager
    async def redis_locked(self) -> AsyncIterator[RedisServer]:
        """Give the block exclusive control of the Redis server; start the server on exit if it is not running."""
        async with self._redis_lock:
            yield self.redis
            if not self.redis.is_running:
                await run_in_thread(self.redis.start)

    def replace_redis(self, *, appendonly: bool) -> RedisServer:
        """Replace the killed Redis server with a new one on the same files, and return it."""
        assert not self.redis.is_running, "it runs"
        self.redis = RedisServer(self.redis.folder, self.redis_port, appendonly=appendonly)
        return self.redis

    def kill_redis(self) -> None:
        """Kill the current Redis server."""
        self.redis.kill()

    async def let_clients_write(self, low_s: float, high_s: float) -> None:
        """Let the clients run for a random time between `low_s` and `high_s`."""
        await pause(self.rng.uniform(low_s, high_s))

    def record_measurement(self, what: str, value: float) -> None:
        """Record a measurement under the label `what`."""
        self.notes.setdefault(what, []).append(round(value, 3))

    async def wait_settled(self) -> None:
        """Wait until every store has caught up with the log.

        Raises:
            WaitTimeoutError: A store does not catch up within SETTLED_S_MAX.
        """
        polls = 0

        async def is_settled() -> bool:
            nonlocal polls
            polls = polls + 1 if await self._has_no_lag() else 0
            return polls >= SETTLED_POLLS

        await wait_until(is_settled, "all stores are current", within_s=SETTLED_S_MAX, every_s=SETTLED_POLL_S)

    async def wait_redis_serves(self) -> float:
        """Wait until Redis serves reads; return how many seconds that took.

        Raises:
            WaitTimeoutError: Redis does not serve reads within SETTLED_S_MAX.
        """
        begun_s = perf_counter()
        await wait_until(self._redis_serves, "Redis serves readers again", within_s=SETTLED_S_MAX, every_s=POLL_S)
        return perf_counter() - begun_s

    async def wait_for_client_progress(self, acknowledged: int, from_s: float) -> None:
        """Wait until more than `acknowledged` messages are acknowledged and a read has had a response since `from_s`.

        Raises:
            WaitTimeoutError: That does not happen within SETTLED_S_MAX.
        """

        async def went_on() -> bool:
            is_read = any(one.kind == "read" for one in self.clients.samples_between(from_s, perf_counter()))
            return is_read and self.clients.acknowledged > acknowledged

        await wait_until(went_on, "clients write and read again", within_s=SETTLED_S_MAX, every_s=POLL_S)

    async def _redis_serves(self) -> bool:
        ready = await get_json(self.node.port, "/ready")
        return ready is not None and any(one["name"] == "redis" and one["ready"] for one in ready["dependencies"])

    async def _has_no_lag(self) -> bool:
        ready = await get_json(self.node.port, "/ready")
        metrics = await send_request(self.node.port, "GET", "/metrics")
        if ready is None or metrics is None:
            return False
        is_open = all(dependency["ready"] for dependency in ready["dependencies"])
        return is_open and not any(parse_projection_lags(metrics.body.decode()).values())


def parse_projection_lags(metrics: str) -> dict[str, float]:
    """Return how far each projection is behind, from the text of /metrics."""
    lag_by_projection: dict[str, float] = {}
    for line in metrics.splitlines():
        name, _, value = line.rpartition(" ")
        if name.startswith("engram_projection_lag_entries{"):
            lag_by_projection[name.partition('"')[2].partition('"')[0]] = float(value)
    return lag_by_projection


async def run_in_thread[T](function: Callable[[], T]) -> T:
    """Run a blocking function in a thread, so that the clients keep running."""
    return await asyncio.to_thread(function)


def copy_files(source: Path, pattern: str, target: Path) -> None:
    """Copy the files that match `pattern` into `target`, which is recreated first."""
    shutil.rmtree(target, ignore_errors=True)
    target.mkdir(parents=True)
    for path in source.glob(pattern):
        shutil.copy(path, target)


def delete_files(folder: Path, pattern: str) -> None:
    """Delete the files that match."""
    for path in folder.glob(pattern):
        path.unlink()


def delete_tree(folder: Path) -> None:
    """Delete a folder, even while another process is writing to it."""
    for _ in range(DELETE_ATTEMPTS):
        shutil.rmtree(folder, ignore_errors=True)
        if not folder.exists():
            return
