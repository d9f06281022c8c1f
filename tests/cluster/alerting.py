"""Hurt a cluster while Prometheus watches it, and tell which alerts fire, how soon, and when they are gone again.

    python -m tests.cluster.alerting                      all faults, ten minutes; needs prometheus (Debian: prometheus) and root
    python -m tests.cluster.alerting --only "a node is killed"

The rules are those of `deploy/prometheus/alerts.yml`, with every time in them (`for`, and the ranges of rates) divided by 20, so
that a fault takes less than a minute; but `for` is five seconds at least. Prometheus asks every two seconds. Afterwards every panel of the dashboard is asked for what it would show.
Everything listens on 127.0.0.1. The exit code is 1 when an alert did not fire that should have, or one that should not.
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
from tests.cluster.asking import ask, ask_json
from tests.cluster.cluster_process import Cluster, Plan
from tests.cluster.losses import filled
from tests.cluster.waiting import pause, wait_until
from tests.cluster.workload import Habits, Workload
from tests.server_process import PROJECT, find_free_port
from tools.dashboard import build_dashboard

RULES = PROJECT / "deploy" / "prometheus" / "alerts.yml"
SCALE = 20
SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86_400}
FOR_S_MIN = 5
"""No alert waits for less: an election must not be one."""
HOLD_S = 45.0
"""How long a fault lasts. An alert that waits for ten minutes waits for thirty seconds here."""
CALM_S = 30.0
"""Between two faults no alert fires for so long."""
GONE_S_MAX = 300.0
DISK_BYTES = 2 * 1024**3
"""Twice what is too little for the alert."""
PLAN = Plan(has_network=True, disk_bytes=DISK_BYTES, heartbeat_ms=100, election_ms=1000, environ={"ENGRAM_FRONTS": "0"})
"""Slow elections, so that a machine with other work sees those alone that it should."""
HABITS = Habits(writers=1, pause_s=0.2, read_every_s=0.5, timeout_s=2.0)
CONFIG = """
global: {{scrape_interval: 2s, scrape_timeout: 2s, evaluation_interval: 1s}}
rule_files: [rules.yml]
scrape_configs:
  - job_name: engram
    static_configs: [{{targets: [{targets}]}}]
"""

_clock = SystemClock()

Hurt = Callable[[Cluster], AbstractAsyncContextManager[None]]


def _now_s() -> float:
    return _clock.now_ms() / 1000


async def _two(cluster: Cluster) -> tuple[int, int]:
    """Return the leader and one that follows it."""
    leader = await cluster.find_leader()
    return leader, next(node_id for node_id in sorted(cluster.ports) if node_id != leader)


@asynccontextmanager
async def _killed(cluster: Cluster) -> AsyncIterator[None]:
    _, follower = await _two(cluster)
    await cluster.nodes[follower].kill_now()
    yield


@asynccontextmanager
async def _hung(cluster: Cluster) -> AsyncIterator[None]:
    leader, _ = await _two(cluster)
    cluster.nodes[leader].signal(signal.SIGSTOP)
    yield


@asynccontextmanager
async def _cut_off(cluster: Cluster) -> AsyncIterator[None]:
    leader, _ = await _two(cluster)
    cluster.network.separate(leader, *cluster.ports.keys() - {leader})
    yield


@asynccontextmanager
async def _most_killed(cluster: Cluster) -> AsyncIterator[None]:
    for node_id in await _two(cluster):
        await cluster.nodes[node_id].kill_now()
    yield


@asynccontextmanager
async def _restless(cluster: Cluster) -> AsyncIterator[None]:
    for _ in range(5):
        leader = await cluster.find_leader()
        cluster.nodes[leader].signal(signal.SIGSTOP)
        await cluster.find_leader(cluster.ports.keys() - {leader})
        cluster.nodes[leader].signal(signal.SIGCONT)
    yield


@asynccontextmanager
async def _full(cluster: Cluster) -> AsyncIterator[None]:
    leader, _ = await _two(cluster)
    with filled(cluster.nodes[leader].data):
        yield


class Fault(NamedTuple):
    """What is done to the nodes, and the alerts that it has to set off; others that it may are in `also`.

    Some writes fail during an election: more than one in a hundred of fifteen seconds, though not of five minutes.
    """

    hurt: Hurt
    must: Collection[str]
    also: Collection[str] = ()


FAULTS: Mapping[str, Fault] = {
    "a node is killed": Fault(_killed, {"EngramDown", "EngramMemberAway"}, {"EngramErrors"}),
    "the leader hangs": Fault(_hung, {"EngramDown", "EngramMemberAway"}, {"EngramErrors", "EngramLoopBlocked"}),
    "the leader is cut off from the others": Fault(_cut_off, {"EngramMemberAway"}, {"EngramErrors"}),
    "two of three nodes are killed": Fault(_most_killed, {"EngramDown", "EngramNoLeader"}, {"EngramErrors"}),
    "five leaders hang, one after the other": Fault(
        _restless, {"EngramLeaderChanges"}, {"EngramErrors", "EngramLoopBlocked"}
    ),
    "the leader's disk is full": Fault(
        _full, {"EngramDiskFillsUp"}, {"EngramErrors", "EngramDown", "EngramMemberAway"}
    ),
}


class Span(NamedTuple):
    """From when to when something was so, in seconds since 1970."""

    begun_s: float
    ended_s: float


class Watch:
    """A Prometheus on a free port, with the rules that are shipped."""

    def __init__(self, folder: Path, targets: Iterable[int]) -> None:
        self.port = find_free_port()
        self._folder = folder
        listed = ", ".join(f"'127.0.0.1:{port}'" for port in targets)
        (folder / "prometheus.yml").write_text(CONFIG.format(targets=listed))
        (folder / "rules.yml").write_text(shortened(RULES.read_text()))

    @asynccontextmanager
    async def running(self) -> AsyncIterator["Watch"]:
        """Run it, and end it."""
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
            await wait_until(self._answers, "Prometheus answers", within_s=60.0, every_s=0.2)
            yield self
        finally:
            process.terminate()
            await process.wait()

    async def series(self, query: str, span: Span) -> Sequence[Mapping[str, Any]]:
        """Return what a query gives for each second of a time."""
        asked = urlencode({"query": query, "start": span.begun_s, "end": span.ended_s, "step": 1})
        answer = await ask_json(self.port, f"/api/v1/query_range?{asked}", timeout_s=30.0)
        assert answer is not None, f"Prometheus does not take {query}"
        found: Sequence[Mapping[str, Any]] = answer["data"]["result"]
        return found

    async def fired(self, span: Span) -> Mapping[str, Span]:
        """Return when each alert fired first, and last."""
        fired: dict[str, Span] = {}
        for series in await self.series('ALERTS{alertstate="firing"}', span):
            times = [float(at_s) for at_s, _ in series["values"]]
            name, known = series["metric"]["alertname"], fired.get(series["metric"]["alertname"])
            begun_s, ended_s = known or (times[0], times[-1])
            fired[name] = Span(min(begun_s, times[0]), max(ended_s, times[-1]))
        return fired

    async def _answers(self) -> bool:
        answer = await ask(self.port, "GET", "/-/ready")
        return answer is not None and answer.status == 200


def shortened(rules: str) -> str:
    """Return alert rules with every time divided by SCALE."""

    def short(match: re.Match[str]) -> str:
        before, count, unit, after = match.groups()
        seconds = int(count) * SECONDS[unit] // SCALE
        return f"{before}{max(FOR_S_MIN, seconds)}s{after}"

    return re.sub(r"(for: |\[|offset )(\d+)([smhd])(\]|\n)", short, rules).replace(", 86400)", f", {86_400 // SCALE})")


async def play(fault: Fault, cluster: Cluster, watch: Watch, known: Collection[str]) -> tuple[Span, Mapping[str, Span]]:
    """Hurt a cluster for a while; return when that was, and which alerts fired from then until only `known` ones do."""

    async def is_calm() -> bool:
        return not {*await watch.fired(Span(_now_s() - CALM_S, _now_s()))} - {*known}

    begun_s = _now_s()
    async with fault.hurt(cluster):
        await pause(max(0.0, HOLD_S - (_now_s() - begun_s)))
    ended_s = _now_s()
    await cluster.mend()
    await wait_until(is_calm, "no alert fires any more", within_s=GONE_S_MAX, every_s=2.0)
    return Span(begun_s, ended_s), await watch.fired(Span(begun_s, _now_s()))


def rows(name: str, fault: Fault, span: Span, fired: Mapping[str, Span]) -> Iterator[str]:
    """Yield what a fault came to, as lines of a table."""
    for alert in sorted({*fired, *fault.must}):
        if alert not in fired:
            yield f"| {name} | {alert} | NEVER | |"
            continue
        after_s, gone_s = fired[alert].begun_s - span.begun_s, fired[alert].ended_s - span.ended_s
        doubt = "" if alert in {*fault.must, *fault.also} else " FALSE"
        yield f"| {name} | {alert}{doubt} | {after_s:.0f} s | {gone_s:.0f} s |"


async def use(cluster: Cluster) -> None:
    """Let the cluster do what the workload does not, so that the dashboard has something to show of it."""
    port = cluster.ports[await cluster.find_leader()]
    await ask(port, "POST", "/sessions/shown/messages", {"role": "user", "content": "We take the train."})
    for _ in range(5):
        await ask(port, "GET", "/sessions/shown/context?query=train")
        await ask(port, "POST", "/sessions/shown/search", {"query": "train"})
        await pause(2.0)
    await asyncio.to_thread(urlretrieve, f"http://127.0.0.1:{port}/backup", os.devnull)


async def without_data(watch: Watch, span: Span) -> list[str]:
    """Return the panels of the dashboard, with their queries, that show nothing of all this time."""
    names = {"$job": "engram", "$instance": ".*", "$__rate_interval": "10s"}
    empty = []
    for panel in build_dashboard()["panels"]:
        for target in panel.get("targets", []):
            query = target["expr"]
            for name, value in names.items():
                query = query.replace(name, value)
            found = await watch.series(query, span)
            if not any(value != "NaN" for series in found for _, value in series["values"]):
                empty.append(f"{panel['title']}: {query}")
    return empty


async def run(names: Sequence[str], folder: Path, tell: Callable[[str], None]) -> bool:
    """Go through faults; return whether the right alerts fired, and no others."""
    lines: list[str] = []
    rng, begun_s = random.Random(1), _now_s()
    async with Cluster.running(folder, PLAN) as cluster:
        watch = Watch(folder, cluster.ports.values())
        async with watch.running(), Workload(cluster.ports, rng, HABITS):
            await use(cluster)
            await pause(CALM_S)
            before = await watch.fired(Span(begun_s, _now_s()))
            tell(f"fired before any fault, and so left out, as they are about this machine: {sorted(before) or 'none'}")
            for name in names:
                span, fired = await play(FAULTS[name], cluster, watch, before)
                fired = {
                    alert: when for alert, when in fired.items() if alert not in before or alert in FAULTS[name].must
                }
                lines += rows(name, FAULTS[name], span, fired)
                tell("\n".join(lines[-8:]))
            empty = await without_data(watch, Span(begun_s, _now_s()))
    tell("\n| fault | alert | fires after | gone after its end |\n|---|---|---|---|\n" + "\n".join(lines))
    tell("\npanels without data:\n" + "\n".join(empty))
    return not any("NEVER" in line or "FALSE" in line for line in lines)


def main(arguments: Sequence[str]) -> int:
    """Run it, and show what came of it."""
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
