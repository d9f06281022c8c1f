"""How fast is the core alone, without disks and without a network?

    python -m benchmarks.cluster.bench_consensus              some seconds; writes results/consensus.json
    python -m benchmarks.cluster.bench_consensus --quick      each part once, small; writes nothing
    python -m benchmarks.cluster.bench_consensus --seconds 5  longer

Three nodes in one process, on one processor core: the leader gets proposals of 256 bytes, and whatever is in a node's Ready
is written to memory, delivered and applied at once. The messages a second are those that the consensus cores process,
including the cost of their Ready and of the log in memory.
"""

import argparse
import random
import sys
from collections import deque
from collections.abc import Sequence
from pathlib import Path
from time import perf_counter

import msgspec
from rich.console import Console
from rich.table import Table

from benchmarks.measurement.timing import BenchmarkResult, Timing, describe_machine, summarize_timing
from engram.log.consensus.raft import RaftConfig, Role
from engram.log.consensus.rawnode import RawNode
from engram.log.consensus.types import LOCAL_APPEND_THREAD, ConfState, HardState, Message, is_local_thread
from tests.log.consensus.memory_storage import MemoryStorage

RESULTS = Path(__file__).parents[1] / "results"
SECONDS, QUICK_SECONDS = 3.0, 0.1
"""Duration of each part."""
VOTERS = (1, 2, 3)
PAYLOAD = bytes(256)
ENTRIES_KEPT = 10_000
"""A longer log is truncated, as a node does it, so that the results do not depend on the duration."""


class MemoryCluster:
    """Three cores, their logs in memory, and the messages between them. Node 1 leads."""

    def __init__(self) -> None:
        self.storages = {node_id: MemoryStorage(conf_state=ConfState(voters=VOTERS)) for node_id in VOTERS}
        self.nodes = {
            node_id: RawNode(_build_raft_config(node_id, storage)) for node_id, storage in self.storages.items()
        }
        self.processed_messages = 0
        """Messages that the cores processed: from other nodes, and acknowledgements from their own storage and application."""
        self.applied = 0
        """Entries that the leader has applied."""
        self._waiting: deque[Message] = deque()
        self.nodes[1].campaign()
        self.run_until_idle()
        if self.nodes[1].raft.role is not Role.LEADER:
            sys.exit("node 1 was not elected")

    def run_until_idle(self) -> None:
        """Write, deliver and apply until nothing is left to do."""
        while True:
            for node_id, node in self.nodes.items():
                while node.has_ready():
                    self._route_messages(node_id, node.ready().messages)
            if not self._waiting:
                return
            self._deliver_messages()

    def propose(self, count: int, *, together: bool) -> None:
        """Propose `count` entries to the leader, in one call or one by one, and process all that follows on all nodes."""
        calls, more = (1, (PAYLOAD,) * (count - 1)) if together else (count, ())
        for _ in range(calls):
            self.nodes[1].propose(PAYLOAD, *more)
        self.run_until_idle()
        self.processed_messages += calls
        self._compact_logs()

    def _deliver_messages(self) -> None:
        waiting, self._waiting = self._waiting, deque()
        self.processed_messages += len(waiting)
        for message in waiting:
            self.nodes[message.to].step(message)

    def _route_messages(self, node_id: int, messages: Sequence[Message]) -> None:
        for message in messages:
            if not is_local_thread(message.to):
                self._waiting.append(message)
                continue
            if message.to == LOCAL_APPEND_THREAD:
                self._append_to_storage(self.storages[node_id], message)
            elif node_id == 1:
                self.applied += len(message.entries)
            self._waiting.extend(message.responses)

    def _append_to_storage(self, storage: MemoryStorage, message: Message) -> None:
        if message.term:
            storage.set_hard_state(HardState(message.term, message.vote, message.commit))
        storage.append(message.entries)

    def _compact_logs(self) -> None:
        for node_id, storage in self.storages.items():
            applied = self.nodes[node_id].raft.log.applied
            if applied - storage.first_index() > ENTRIES_KEPT:
                storage.create_snapshot(applied, b"")
                storage.compact(applied - ENTRIES_KEPT // 10)


def main(arguments: Sequence[str]) -> int:
    """Measure, show a table, and keep the results of a full run."""
    parser = argparse.ArgumentParser(prog="bench_consensus", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="each part once, small, and keep nothing")
    parser.add_argument("--seconds", type=float, default=SECONDS, help=f"for each part; {SECONDS:g} unless given")
    options = parser.parse_args(arguments)
    seconds = QUICK_SECONDS if options.quick else options.seconds
    cases = ((1, False), (16, False), (16, True), (128, False), (128, True))
    results = [result for burst, together in cases for result in _measure_proposals(burst, seconds, together=together)]
    Console().print(_build_table(results))
    if not options.quick:
        report = {"machine": describe_machine(), "results": results}
        (RESULTS / "consensus.json").write_bytes(msgspec.json.format(msgspec.json.encode(report), indent=2) + b"\n")
    return 0


def _build_raft_config(node_id: int, storage: MemoryStorage) -> RaftConfig:
    return RaftConfig(
        id=node_id,
        storage=storage,
        rng=random.Random(node_id),
        async_storage_writes=True,
        max_bytes_per_message=512 * 1024,
        max_inflight_bytes=4 * 1024 * 1024,
    )


def _measure_proposals(burst: int, seconds: float, *, together: bool) -> list[BenchmarkResult]:
    """Propose `burst` at a time until the time is up; each time all of them are committed and applied."""
    cluster = MemoryCluster()
    cluster.propose(burst, together=together)
    stepped, applied, latencies_s = cluster.processed_messages, cluster.applied, list[float]()
    started_s = perf_counter()
    while (proposed_s := perf_counter()) < started_s + seconds:
        cluster.propose(burst, together=together)
        latencies_s.append(perf_counter() - proposed_s)
    timing = Timing(latencies_s, perf_counter() - started_s)
    case = f"256 B, {burst} at a time{', in one call' if together else ''}"
    proposals = summarize_timing("proposals", case, timing, items=burst)
    if cluster.applied - applied != burst * len(latencies_s):
        sys.exit(f"{burst * len(latencies_s)} were proposed, {cluster.applied - applied} applied")
    messages = cluster.processed_messages - stepped
    return [
        proposals,
        BenchmarkResult(question="messages", case=case, requests=messages, per_s=round(messages / timing.run_s, 1)),
    ]


def _build_table(results: Sequence[BenchmarkResult]) -> Table:
    table = Table("question", "case", "per second", "p50 ms", "p95 ms", "p99 ms")
    for result in results:
        numbers = (result.per_s, result.p50_ms, result.p95_ms, result.p99_ms)
        table.add_row(result.question, result.case, *("" if number is None else f"{number:,.3f}" for number in numbers))
    return table


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
