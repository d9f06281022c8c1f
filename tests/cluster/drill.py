"""Inject every fault that a cluster must tolerate into real processes under load, and check the result.

    python -m tests.cluster.drill                             every drill, a few rounds each
    python -m tests.cluster.drill --only kill-leader --rounds 100
    python -m tests.cluster.drill --only kill-leader --mode tls --rounds 20
    python -m tests.cluster.drill --full                      as many rounds and entries as the promises name

Eight clients write, and two read back acknowledged messages, while nodes are killed, paused, partitioned, restarted, or
lose their disks. Afterwards every node must have every acknowledged message exactly once and in order, and the digests of
all read models must be equal. The drill `pairs` injects two faults at once, also wrong clocks and missing files, while data expires.

Each drill runs in the mode `plain`, where clients write to the leader, and in the mode `keys`, where they write through random
members, and other clients send every kind of write (see `every_write`). The mode `tls` is `keys` with TLS on all connections.
"""

import argparse
import asyncio
import os
import random
import signal
import sys
import tempfile
from collections import Counter
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

import msgspec
import uvloop
from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn

from benchmarks.measurement.timing import describe_machine
from tests.cluster import encryption, faults, losses, pairs, report, upgrade
from tests.cluster.ageing_data import AgeingData
from tests.cluster.checks import check_nodes, compute_node_digests, find_digest_differences
from tests.cluster.cluster_process import DEFAULT_MODES, MODES, Cluster, ClusterOptions, Mode, Node
from tests.cluster.context import DrillContext
from tests.cluster.every_write import EveryWrite
from tests.cluster.report import DrillResult
from tests.cluster.waiting import WaitTimeoutError
from tests.cluster.workload import Workload, WorkloadOptions
from tests.machine_load import FREE_SHARE_MIN, LoadMonitor, measure_free_share

EXAMPLES_MAX = 5
"""Maximum number of reported cases of each kind."""
LOGGED_ERRORS_MAX = 20
COMPARISONS_MAX = 4
STARTUP_BANNER = " serves http://"
"""Identifies the only line of a node's output that is meant for humans and is not a log record."""
TABLE_COLUMNS = 150
"""Output width when stdout is not a terminal."""
QUICK_SCALE = 0.2
"""Factor applied to the long-running parts without --full."""

LIGHT_WORKLOAD = WorkloadOptions(pause_s=0.05)
"""A light load, to measure how much stopping a node delays writes rather than the effect of CPU saturation."""

FORWARDED_TIMEOUT_S = 2.0
"""The least timeout of clients with keys. On a busy machine a shorter one has them abandon handshakes and writes for good."""

PATIENT_HEARTBEAT_MS, PATIENT_ELECTION_MS = 100, 1000
PATIENT_OPTIONS = f"--gentle --heartbeat-ms {PATIENT_HEARTBEAT_MS} --election-ms {PATIENT_ELECTION_MS}"
"""On a busy machine the nodes miss heartbeats of 15 ms, and then do nothing but elect leaders."""
ADVICE = f"If the machine is busy or slow, add {PATIENT_OPTIONS}"

SMALL_DISK_BYTES = 96 * 1024 * 1024


@dataclass(frozen=True, slots=True, kw_only=True)
class Drill:
    """One fault scenario."""

    run_round: Callable[[DrillContext], Awaitable[None]]
    rounds: int = 3
    rounds_full: int = 20
    plan: ClusterOptions = field(default_factory=ClusterOptions)
    workload_options: WorkloadOptions = field(default_factory=WorkloadOptions)
    modes: Sequence[Mode] = MODES
    has_ageing_data: bool = False


PARTITIONABLE_CLUSTER = ClusterOptions(has_network=True)

DRILLS: Mapping[str, Drill] = {
    "kill-leader": Drill(run_round=faults.kill_leader, rounds=10, rounds_full=100),
    "stop-leader": Drill(run_round=faults.stop_leader, rounds=10, rounds_full=100),
    "partition-leader": Drill(run_round=faults.isolate_leader, plan=PARTITIONABLE_CLUSTER),
    "partition-follower": Drill(run_round=faults.isolate_follower, plan=PARTITIONABLE_CLUSTER),
    "one-way-out": Drill(run_round=faults.silence_leader, plan=PARTITIONABLE_CLUSTER),
    "one-way-in": Drill(run_round=faults.deafen_leader, plan=PARTITIONABLE_CLUSTER),
    "rolling-restart": Drill(
        run_round=faults.restart_one_by_one, rounds=2, rounds_full=10, workload_options=LIGHT_WORKLOAD
    ),
    "all-killed": Drill(run_round=faults.kill_all, rounds_full=10),
    "majority-restart": Drill(
        run_round=faults.restart_majority,
        rounds=2,
        rounds_full=10,
        workload_options=LIGHT_WORKLOAD,
        modes=("keys", "tls"),
    ),
    "full-disk": Drill(
        run_round=losses.fill_disk,
        rounds_full=5,
        plan=ClusterOptions(disk_bytes=SMALL_DISK_BYTES, environ={"ENGRAM_DISK_RESERVE_MB": "16"}),
    ),
    "wiped-disk": Drill(run_round=losses.wipe_disk, rounds=2, rounds_full=5),
    "long-absence": Drill(
        run_round=losses.catch_up_by_snapshot,
        rounds=1,
        rounds_full=1,
        workload_options=WorkloadOptions(writers=16, pause_s=0, batch_share=0, text_bytes=600),
    ),
    "membership": Drill(run_round=losses.replace_member, rounds=4, rounds_full=10),
    "upgrade": Drill(
        run_round=upgrade.upgrade,
        rounds=1,
        rounds_full=1,
        plan=upgrade.PLAN,
        workload_options=upgrade.WORKLOAD_OPTIONS,
    ),
    "plain-to-tls": Drill(
        run_round=encryption.migrate_to_tls,
        rounds=1,
        rounds_full=3,
        workload_options=LIGHT_WORKLOAD,
        modes=("plain", "keys"),
    ),
    "anything": Drill(run_round=faults.inject_random_faults, rounds=5, rounds_full=50, plan=PARTITIONABLE_CLUSTER),
    "pairs": Drill(
        run_round=pairs.inject_pair,
        rounds=5,
        rounds_full=50,
        plan=pairs.PLAN,
        workload_options=pairs.WORKLOAD_OPTIONS,
        modes=("plain",),
        has_ageing_data=True,
    ),
}


@dataclass(frozen=True, slots=True, kw_only=True)
class DrillOptions:
    """Options for running drills."""

    seed: int
    rounds: int | None = None
    """None uses each drill's default."""
    mode: Mode = "plain"
    heartbeat_ms: int = 15
    election_ms: int = 100
    full: bool = False
    gentle: bool = False
    """Use fewer and slower clients, for a busy machine. They detect the same failures."""
    keep: Path | None = None
    """Folder in which the nodes' logs are saved if a drill finds problems."""

    @property
    def is_patient(self) -> bool:
        """Whether these options suit a busy machine."""
        return self.gentle and self.election_ms >= PATIENT_ELECTION_MS


def count_rounds(name: str, drill_options: DrillOptions) -> int:
    """Return how many rounds a drill goes through."""
    return drill_options.rounds or (DRILLS[name].rounds_full if drill_options.full else DRILLS[name].rounds)


async def run_drill(name: str, drill_options: DrillOptions, folder: Path, tick: Callable[[], None]) -> DrillResult:
    """Run one drill on a fresh cluster in `folder`, calling `tick` after each round. Problems are returned, not raised."""
    drill = DRILLS[name]
    rng = random.Random(f"{drill_options.seed} {name}")
    plan = replace(
        drill.plan,
        heartbeat_ms=drill_options.heartbeat_ms,
        election_ms=drill_options.election_ms,
        mode=drill_options.mode,
    )
    outcome = DrillResult(
        drill=name,
        heartbeat_ms=plan.heartbeat_ms,
        election_ms=plan.election_ms,
        seed=drill_options.seed,
        nodes=plan.size,
        mode=plan.mode,
    )
    if plan.disk_bytes is not None and os.geteuid() != 0:
        outcome.skipped = "mounting small disks takes root"
        return outcome
    try:
        async with Cluster.running(folder, plan) as cluster:
            try:
                context = _build_context(drill, drill_options, cluster, rng)
                await _run_rounds(drill, drill_options, context, outcome, tick)
                await _check_writes(context, outcome)
                await _compare_digests(cluster, outcome, folder / "scratch")
            finally:
                outcome.complaints = _count_logged_errors(cluster.nodes.values())
                if outcome.problems and drill_options.keep is not None:
                    await asyncio.to_thread(
                        _save_logs, cluster.nodes.values(), drill_options.keep / f"{name}-{plan.mode}"
                    )
    except (AssertionError, OSError, ExceptionGroup) as error:
        outcome.problems += _format_errors(error)
    return outcome


def _build_context(drill: Drill, drill_options: DrillOptions, cluster: Cluster, rng: random.Random) -> DrillContext:
    options = replace(drill.workload_options, access=cluster.access)
    if drill_options.gentle:
        options = replace(
            options, writers=min(options.writers, 3), pause_s=max(options.pause_s, 0.05), read_every_s=0.1
        )
    every_write = None
    if cluster.access.key is not None:
        options = replace(options, timeout_s=max(options.timeout_s, FORWARDED_TIMEOUT_S))
        has_old_members = cluster.plan.revision is not None
        every_write = EveryWrite("once", cluster.ports, cluster.access, rng, has_old_members=has_old_members)
    scale = 1.0 if drill_options.full else QUICK_SCALE
    ageing_data = AgeingData(cluster, rng, options) if drill.has_ageing_data else None
    workload, fault_rng = Workload(cluster.ports, rng, options), random.Random(drill_options.seed)
    return DrillContext(cluster, workload, rng, every_write, scale, ageing_data, fault_rng)


async def _run_rounds(
    drill: Drill, drill_options: DrillOptions, context: DrillContext, outcome: DrillResult, tick: Callable[[], None]
) -> None:
    """Run the rounds and let the clients finish."""
    cluster, workload, every_write = context.cluster, context.workload, context.every_write
    try:
        async with workload, AsyncExitStack() as running:
            for clients in filter(None, (every_write, context.ageing_data)):
                await running.enter_async_context(clients.running())
            try:
                for _ in range(count_rounds(outcome.drill, drill_options)):
                    await drill.run_round(context)
                    tick()
            except (AssertionError, OSError) as error:
                outcome.problems += _format_errors(error)
                if isinstance(error, WaitTimeoutError) and not drill_options.is_patient:
                    sys.stderr.write(f"{outcome.label}: {error}. {ADVICE}\n")  # now: the checks can take minutes
            await cluster.undo_faults()
        if every_write is not None:  # the faults may have refused all writes of a kind
            await every_write.take_every_kind(cluster.ports)
    except (AssertionError, OSError, ExceptionGroup) as error:
        outcome.problems += _format_errors(error)
        await cluster.undo_faults()
    finally:  # a timeout in undoing the faults must not hide what the clients saw
        _record_client_results(context, outcome)


def _record_client_results(context: DrillContext, outcome: DrillResult) -> None:
    workload, every_write = context.workload, context.every_write
    outcome.rounds, outcome.notes = context.rounds, context.notes
    outcome.acknowledged = workload.messages
    outcome.outcomes = dict(workload.outcomes())
    outcome.reads = sum(reader.answered.total() for reader in workload.readers)
    stale = [case for reader in workload.readers for case in reader.stale]
    outcome.stale_reads = len(stale)
    outcome.problems += [f"stale read: {case}" for case in stale[:EXAMPLES_MAX]]
    outcome.problems += workload.failures()[:EXAMPLES_MAX]
    if every_write is not None:
        outcome.sent_once = dict(every_write.outcomes)
        outcome.problems += every_write.failures[:EXAMPLES_MAX]
    if context.ageing_data is not None:
        context.record_measurement("messages erased", context.ageing_data.erased_count)
        outcome.problems += context.ageing_data.failures[:EXAMPLES_MAX]


async def _check_writes(context: DrillContext, outcome: DrillResult) -> None:
    """Check the writes on every node, even if the nodes do not converge: that is when it matters most."""
    cluster = context.cluster
    try:
        await cluster.wait_settled(sorted(cluster.ports))
    except AssertionError as error:
        outcome.problems += _format_errors(error)
    findings, unread = await check_nodes(cluster.ports, context.workload)
    if context.every_write is not None and not unread:
        findings += await context.every_write.check_nodes()
    for kind, cases in findings._asdict().items():
        setattr(outcome, kind, len(cases))
        outcome.problems += [f"{kind}: {case}" for case in cases[:EXAMPLES_MAX]]
    outcome.problems += unread


async def _compare_digests(cluster: Cluster, outcome: DrillResult, scratch: Path) -> None:
    """Stop all nodes and compare the digests of their read models.

    A worker may write while they stop, and one node miss that. So they run again after a difference: a real one stays.
    """
    folders = {node_id: cluster.nodes[node_id].data for node_id in cluster.ports}
    for comparison in range(COMPARISONS_MAX):
        if comparison:
            await cluster.undo_faults()
            await cluster.wait_ready(cluster.ports)
        index = await cluster.wait_settled(sorted(cluster.ports))
        codes = await cluster.stop_all()
        outcome.problems += [f"node {node_id} ended with exit code {code}" for node_id, code in codes.items() if code]
        differences = find_digest_differences(await compute_node_digests(folders, scratch, index=index))
        if not differences:
            break
    outcome.digests_equal = not differences
    outcome.problems += differences[: 4 * EXAMPLES_MAX]


def _count_logged_errors(nodes: Iterable[Node]) -> dict[str, int]:
    """Count the errors in the nodes' logs, by message. A line that is not a log record also counts as an error."""
    complaints: Counter[str] = Counter()
    for node in nodes:
        for line in node.log.splitlines():
            try:
                record = msgspec.json.decode(line)
                level, message = record["level"], record["message"]
            except msgspec.DecodeError, KeyError, TypeError:
                level, message = "info" if STARTUP_BANNER in line else "error", line
            if level in {"error", "critical"}:
                complaints[message[:200]] += 1
    return dict(complaints.most_common(LOGGED_ERRORS_MAX))


def _save_logs(nodes: Iterable[Node], folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    for node in nodes:
        (folder / f"node-{node.node_id}.log").write_text(node.log)


def _format_errors(error: BaseException) -> list[str]:
    """Format an error as lines, one for each member of an exception group."""
    if isinstance(error, BaseExceptionGroup):
        return [line for one in error.exceptions for line in _format_errors(one)]
    return [f"{type(error).__name__}: {error}"]


def choose_options(arguments: argparse.Namespace, free_share: float) -> DrillOptions:
    """Return the options of a command line. On a busy machine, say so, and use PATIENT_OPTIONS unless a timeout was given."""
    timeouts = {
        name: value for name in ("heartbeat_ms", "election_ms") if (value := getattr(arguments, name)) is not None
    }
    options = DrillOptions(
        seed=arguments.seed,
        rounds=arguments.rounds,
        full=arguments.full,
        gentle=arguments.gentle,
        keep=arguments.out / "broken" if arguments.out else None,
        **timeouts,
    )
    if free_share >= FREE_SHARE_MIN:
        return options
    busy = f"the machine is busy: a process gets {free_share:.0%} of a core"
    if options.is_patient:
        sys.stderr.write(f"{busy}. The drill may time out\n")
        return options
    if timeouts:
        sys.stderr.write(f"{busy}. If the drill times out, use {PATIENT_OPTIONS}\n")
        return options
    sys.stderr.write(f"{busy}. Running with {PATIENT_OPTIONS}, so a failover takes longer\n")
    return replace(options, gentle=True, heartbeat_ms=PATIENT_HEARTBEAT_MS, election_ms=PATIENT_ELECTION_MS)


def main(arguments: Sequence[str]) -> int:
    """Run drills, then print and save the results. The exit code is 1 unless all passed, however busy the machine was."""
    parser = argparse.ArgumentParser(prog="drill", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--only", action="append", choices=sorted(DRILLS), metavar="NAME", help=", ".join(DRILLS))
    parser.add_argument("--mode", action="append", choices=MODES, help=f"default: {' and '.join(DEFAULT_MODES)}")
    parser.add_argument("--rounds", type=int, help="default: a few; as many as each drill needs with --full")
    parser.add_argument("--full", action="store_true", help="100 kills, 100 000 entries: an hour or two")
    parser.add_argument("--gentle", action="store_true", help="fewer and slower clients, for a busy machine")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(10**6))
    parser.add_argument("--heartbeat-ms", type=int, help=f"default: 15, or {PATIENT_HEARTBEAT_MS} on a busy machine")
    parser.add_argument("--election-ms", type=int, help=f"default: 100, or {PATIENT_ELECTION_MS} on a busy machine")
    parser.add_argument("--folder", type=Path, help="where the nodes' data goes; default: a temporary folder")
    parser.add_argument("--out", type=Path, help="where drill.json, drill.png and logs of broken drills go")
    options = parser.parse_args(arguments)
    modes = options.mode or DEFAULT_MODES
    runs = [(name, mode) for name in options.only or DRILLS for mode in modes if mode in DRILLS[name].modes]
    if not runs:
        parser.error(f"none of these drills has the mode {' or '.join(modes)}")
    drill_options = choose_options(options, measure_free_share())
    machine = describe_machine()
    outcomes = _run_drills(runs, drill_options, options.folder)
    console = Console(width=None if sys.stdout.isatty() else TABLE_COLUMNS)
    console.print(report.build_table(outcomes))
    for outcome in outcomes:
        for line in report.format_notes(outcome):
            console.print(line, markup=False, highlight=False)
    if not drill_options.is_patient and any("not within" in problem for each in outcomes for problem in each.problems):
        console.print(f"a wait timed out. {ADVICE}", markup=False)
    console.print(f"to repeat this run, add --seed {drill_options.seed} to ARGS", markup=False)
    if options.out is not None:
        merged = report.merge_results(options.out / "drill.json", outcomes)
        report.write_results(options.out / "drill.json", machine, merged)
        console.print(
            f"written: {options.out / 'drill.json'}{report.plot_recovery_times(options.out / 'drill.png', merged)}"
        )
    return int(not all(outcome.has_passed for outcome in outcomes))


def _run_drills(
    runs: Sequence[tuple[str, Mode]], drill_options: DrillOptions, parent_folder: Path | None
) -> list[DrillResult]:
    outcomes = []
    columns = (TextColumn("{task.description}"), BarColumn(), MofNCompleteColumn(), TimeElapsedColumn())
    console = Console(stderr=True)
    with Progress(*columns, console=console, transient=True) as progress:
        for name, mode in runs:
            task = progress.add_task(name, total=count_rounds(name, drill_options))
            with (
                tempfile.TemporaryDirectory(prefix="engram-drill-", dir=parent_folder) as folder,
                LoadMonitor() as monitor,
            ):
                running = run_drill(
                    name, replace(drill_options, mode=mode), Path(folder), partial(progress.advance, task)
                )
                outcome = uvloop.run(_cancel_on_sigterm(running))
            if not outcome.has_passed:
                outcome.load = monitor.measure()
            progress.remove_task(task)
            verdict = outcome.skipped or (
                "ok" if outcome.has_passed else f"{outcome.verdict}: {outcome.problems[0][:300]}"
            )
            progress.console.print(f"{outcome.label}: {verdict}", markup=False, highlight=False)
            outcomes.append(outcome)
    return outcomes


async def _cancel_on_sigterm(running: Coroutine[None, None, DrillResult]) -> DrillResult:
    """Await `running`, cancelling it on SIGTERM so that the nodes do not outlive the drill."""
    task = asyncio.current_task()
    assert task is not None
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    return await running


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
