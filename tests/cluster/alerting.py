"""Inject faults into a cluster that Prometheus monitors, and report which alerts fire, how soon, and when they resolve.

    python -m tests.cluster.alerting                      all faults, ten minutes; needs prometheus (Debian: prometheus) and root
    python -m tests.cluster.alerting --only "a node is killed"

The rules are those of `deploy/prometheus/alerts.yml`, with every duration (`for`, and the ranges of rates) divided by 20, so
that a fault takes less than a minute; `for` is at least five seconds. Prometheus scrapes every two seconds. Afterwards the
queries of every dashboard panel are run. Everything listens on 127.0.0.1. The exit code is 1 if an expected alert did not fire,
or an unexpected one did.
"""

import argparse
import asyncio
import os
import random
import re
import shutil
import signal
import sys
import tempfile
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlencode
from urllib.request import urlretrieve

import uvloop
from rich.console import Console

from engram.util.clock import SystemClock
from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.http_requests import get_json, send_request
from tests.cluster.losses import full_file_system
from tests.cluster.waiting import pause, wait_until
from tests.cluster.workload import Workload, WorkloadOptions
from tests.server_process import PROJECT, find_free_port
from tools.dashboard import build_dashboard

RULES = PROJECT / "deploy" / "prometheus" / "alerts.yml"
SCALE = 20
SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86_400}
FOR_S_MIN = 5
"""Minimum `for` duration of an alert, so that an election does not trigger one."""
HOLD_S = 45.0
"""Duration of a fault. An alert with a `for` of ten minutes fires after thirty seconds here."""
CALM_S = 30.0
"""Required time without alerts between two faults."""
RESOLVE_S_MAX = 300.0
DISK_BYTES = 2 * 1024**3
"""Twice the threshold of the low disk space alert."""
PLAN = ClusterOptions(
    has_network=True, disk_bytes=DISK_BYTES, heartbeat_ms=100, election_ms=1000, environ={"ENGRAM_FRONTS": "0"}
)
"""Slow elections, so that a busy machine causes no unintended ones."""
WORKLOAD_OPTIONS = WorkloadOptions(writers=1, pause_s=0.2, read_every_s=0.5, timeout_s=2.0)
CONFIG = """
global: {{scrape_interval: 2s, scrape_timeout: 2s, evaluation_interval: 1s}}
rule_files: [rules.yml]
scrape_configs:
  - job_name: engram
    static_configs: [{{targets: [{targets}]}}]
"""

_clock = SystemClock()

FaultInjector = Callable[[Cluster], AbstractAsyncContextManager[None]]


def _now_s() -> float:
    return _clock.now_ms() / 1000


async def _find_leader_and_follower(cluster: Cluster) -> tuple[int, int]:
    """Return the ids of the leader and of one follower."""
    leader = await cluster.find_leader()
    return leader, next(node_id for node_id in sorted(cluster.ports) if node_id != leader)


@asynccontextmanager
async def _kill_follower(cluster: Cluster) -> AsyncIterator[None]:
    _, follower = await _find_leader_and_follower(cluster)
    await cluster.nodes[follower].kill_now()
    yield


@asynccontextmanager
async def _hang_leader(cluster: Cluster) -> AsyncIterator[None]:
    leader, _ = await _find_leader_and_follower(cluster)
    cluster.nodes[leader].signal(signal.SIGSTOP)
    yield


@asynccontextmanager
async def _isolate_leader(cluster: Cluster) -> AsyncIterator[None]:
    leader, _ = await _find_leader_and_follower(cluster)
    cluster.network.separate(leader, *cluster.ports.keys() - {leader})
    yield


@asynccontextmanager
async def _kill_majority(cluster: Cluster) -> AsyncIterator[None]:
    for node_id in await _find_leader_and_follower(cluster):
        await cluster.nodes[node_id].kill_now()
    yield


@asynccontextmanager
async def _hang_leaders_in_turn(cluster: Cluster) -> AsyncIterator[None]:
    for _ in range(5):
        leader = await cluster.find_leader()
        cluster.nodes[leader].signal(signal.SIGSTOP)
        await cluster.find_leader(cluster.ports.keys() - {leader})
        cluster.nodes[leader].signal(signal.SIGCONT)
    yield


@asynccontextmanager
async def _fill_leader_disk(cluster: Cluster) -> AsyncIterator[None]:
    leader, _ = await _find_leader_and_follower(cluster)
    with full_file_system(cluster.nodes[leader].data):
        yield


class AlertFault(NamedTuple):
    """A fault, the alerts that it must trigger (`required_alerts`), and those that it may trigger (`allowed_alerts`).

    Some writes fail during an election: more than 1 % in a window of fifteen seconds, though not in one of five minutes.
    """

    inject: FaultInjector
    required_alerts: Collection[str]
    allowed_alerts: Collection[str] = ()


FAULTS: Mapping[str, AlertFault] = {
    "a node is killed": AlertFault(_kill_follower, {"EngramDown", "EngramMemberAway"}, {"EngramErrors"}),
    "the leader hangs": AlertFault(
        _hang_leader, {"EngramDown", "EngramMemberAway"}, {"EngramErrors", "EngramLoopBlocked"}
    ),
    "the leader is cut off from the others": AlertFault(_isolate_leader, {"EngramMemberAway"}, {"EngramErrors"}),
    "two of three nodes are killed": AlertFault(_kill_majority, {"EngramDown", "EngramNoLeader"}, {"EngramErrors"}),
    "five leaders hang, one after the other": AlertFault(
        _hang_leaders_in_turn, {"EngramLeaderChanges"}, {"EngramErrors", "EngramLoopBlocked"}
    ),
    "the leader's disk is full": AlertFault(
        _fill_leader_disk,
        {"EngramDiskFillsUp"},
        {"EngramErrors", "EngramDown", "EngramMemberAway", "EngramMemberStalled"},
    ),
}


class TimeSpan(NamedTuple):
    """A time interval, in seconds since 1970."""

    begun_s: float
    ended_s: float


class PrometheusServer:
    """A Prometheus process on a free port, with the shipped alert rules."""

    def __init__(self, folder: Path, targets: Iterable[int]) -> None:
        self.port = find_free_port()
        self._folder = folder
        listed = ", ".join(f"'127.0.0.1:{port}'" for port in targets)
        (folder / "prometheus.yml").write_text(CONFIG.format(targets=listed))
        (folder / "rules.yml").write_text(scale_rule_times(RULES.read_text()))

    @asynccontextmanager
    async def running(self) -> AsyncIterator[PrometheusServer]:
        """Run Prometheus for the duration of the context."""
        with (self._folder / "prometheus.log").open("wb") as log:
            process = await asyncio.create_subprocess_exec(
                "prometheus",
                f"--config.file={self._folder / 'prometheus.yml'}",
                f"--storage.tsdb.path={self._folder / 'series'}",
                f"--web.listen-address=127.0.0.1:{self.port}",
                stdout=log,
                stderr=log,
            )
        try:
            await wait_until(self._is_ready, "Prometheus answers", within_s=60.0, every_s=0.2)
            yield self
        finally:
            process.kill()  # its series are not needed
            await process.wait()

    async def query_range(self, query: str, span: TimeSpan) -> Sequence[Mapping[str, Any]]:
        """Return the result of `query` for each second of `span`."""
        query_string = urlencode({"query": query, "start": span.begun_s, "end": span.ended_s, "step": 1})
        response = await get_json(self.port, f"/api/v1/query_range?{query_string}", timeout_s=30.0)
        assert response is not None, f"Prometheus does not take {query}"
        matching_series: Sequence[Mapping[str, Any]] = response["data"]["result"]
        return matching_series

    async def fetch_fired_alerts(self, span: TimeSpan) -> Mapping[str, TimeSpan]:
        """Return when each alert fired first, and last."""
        fired: dict[str, TimeSpan] = {}
        for series in await self.query_range('ALERTS{alertstate="firing"}', span):
            times = [float(at_s) for at_s, _ in series["values"]]
            name, existing = series["metric"]["alertname"], fired.get(series["metric"]["alertname"])
            begun_s, ended_s = existing or (times[0], times[-1])
            fired[name] = TimeSpan(min(begun_s, times[0]), max(ended_s, times[-1]))
        return fired

    async def _is_ready(self) -> bool:
        response = await send_request(self.port, "GET", "/-/ready")
        return response is not None and response.status == 200


def scale_rule_times(rules: str) -> str:
    """Return alert rules with every time divided by SCALE."""

    def short(match: re.Match[str]) -> str:
        before, count, unit, after = match.groups()
        seconds = int(count) * SECONDS[unit] // SCALE
        return f"{before}{max(FOR_S_MIN, seconds)}s{after}"

    return re.sub(r"(for: |\[|offset )(\d+)([smhd])(\]|\n)", short, rules).replace(", 86400)", f", {86_400 // SCALE})")


async def run_fault(
    fault: AlertFault, cluster: Cluster, prometheus: PrometheusServer, ignored_alerts: Collection[str]
) -> tuple[TimeSpan, Mapping[str, TimeSpan]]:
    """Inject a fault for a while; return its time span, and the alerts that fired until only `ignored_alerts` were left."""

    async def is_calm() -> bool:
        return not {*await prometheus.fetch_fired_alerts(TimeSpan(_now_s() - CALM_S, _now_s()))} - {*ignored_alerts}

    begun_s = _now_s()
    async with fault.inject(cluster):
        await pause(max(0.0, HOLD_S - (_now_s() - begun_s)))
    ended_s = _now_s()
    await cluster.undo_faults()
    await wait_until(is_calm, "no alert fires any more", within_s=RESOLVE_S_MAX, every_s=2.0)
    return TimeSpan(begun_s, ended_s), await prometheus.fetch_fired_alerts(TimeSpan(begun_s, _now_s()))


def format_rows(name: str, fault: AlertFault, span: TimeSpan, fired: Mapping[str, TimeSpan]) -> Iterator[str]:
    """Yield the table rows for the alerts of one fault."""
    for alert in sorted({*fired, *fault.required_alerts}):
        if alert not in fired:
            yield f"| {name} | {alert} | NEVER | |"
            continue
        after_s, resolved_s = fired[alert].begun_s - span.begun_s, fired[alert].ended_s - span.ended_s
        doubt = "" if alert in {*fault.required_alerts, *fault.allowed_alerts} else " FALSE"
        yield f"| {name} | {alert}{doubt} | {after_s:.0f} s | {resolved_s:.0f} s |"


async def generate_dashboard_traffic(cluster: Cluster) -> None:
    """Send the kinds of request that the workload does not, so that their dashboard panels have data."""
    port = cluster.ports[await cluster.find_leader()]
    await send_request(port, "POST", "/sessions/shown/messages", {"role": "user", "content": "We take the train."})
    for _ in range(5):
        await send_request(port, "GET", "/sessions/shown/context?query=train")
        await send_request(port, "POST", "/sessions/shown/search", {"query": "train"})
        await pause(2.0)
    await asyncio.to_thread(urlretrieve, f"http://127.0.0.1:{port}/backup", os.devnull)


async def find_empty_panels(prometheus: PrometheusServer, span: TimeSpan) -> list[str]:
    """Return the dashboard panels, with their queries, that have no data in `span`."""
    names = {"$job": "engram", "$instance": ".*", "$__rate_interval": "10s"}
    empty = []
    for panel in build_dashboard()["panels"]:
        for target in panel.get("targets", []):
            query = target["expr"]
            for name, value in names.items():
                query = query.replace(name, value)
            matching_series = await prometheus.query_range(query, span)
            if not any(value != "NaN" for series in matching_series for _, value in series["values"]):
                empty.append(f"{panel['title']}: {query}")
    return empty


async def run(names: Sequence[str], folder: Path, log: Callable[[str], None]) -> bool:
    """Inject the named faults in turn; return whether the required alerts fired, and no unexpected ones."""
    lines: list[str] = []
    rng, begun_s = random.Random(1), _now_s()
    async with Cluster.running(folder, PLAN) as cluster:
        prometheus = PrometheusServer(folder, cluster.ports.values())
        async with prometheus.running(), Workload(cluster.ports, rng, WORKLOAD_OPTIONS):
            await generate_dashboard_traffic(cluster)
            await pause(CALM_S)
            before = await prometheus.fetch_fired_alerts(TimeSpan(begun_s, _now_s()))
            log(f"fired before any fault, and so left out, as they are about this machine: {sorted(before) or 'none'}")
            for name in names:
                span, fired = await run_fault(FAULTS[name], cluster, prometheus, before)
                fired = {
                    alert: when
                    for alert, when in fired.items()
                    if alert not in before or alert in FAULTS[name].required_alerts
                }
                lines += format_rows(name, FAULTS[name], span, fired)
                log("\n".join(lines[-8:]))
            empty = await find_empty_panels(prometheus, TimeSpan(begun_s, _now_s()))
    log("\n| fault | alert | fires after | gone after its end |\n|---|---|---|---|\n" + "\n".join(lines))
    log("\npanels without data:\n" + "\n".join(empty))
    return not any("NEVER" in line or "FALSE" in line for line in lines)


def main(arguments: Sequence[str]) -> int:
    """Run the alert drill and print the results."""
    parser = argparse.ArgumentParser(prog="alerting", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--only", action="append", choices=sorted(FAULTS), metavar="FAULT", help="; ".join(FAULTS))
    options = parser.parse_args(arguments)
    if shutil.which("prometheus") is None:
        parser.error("there is no prometheus here (Debian: apt-get install prometheus)")
    console = Console(width=200)
    with tempfile.TemporaryDirectory(prefix="engram-alerts-") as folder:
        is_right = uvloop.run(
            run(
                options.only or list(FAULTS),
                Path(folder),
                lambda line: console.print(line, markup=False, highlight=False),
            )
        )
    return int(not is_right)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
