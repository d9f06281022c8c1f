"""Simulates whole clusters under random faults, one run per seed. See `scenario` for the faults, `invariants` for the checks.

A failure prints the command that reproduces it. Seeds that found a bug are kept in `kept_seeds.txt`.
"""

import os
import random
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path

import pytest

from engram.log.consensus import divergence, elections
from engram.log.consensus.raft import Raft
from engram.log.consensus.raftlog import RaftLog
from engram.log.consensus.types import Entry, Message, MessageType
from engram.log.disk import write_plan
from engram.node.catch_up import ProgressWatch
from engram.projections.state_machine.key_state import ApiKey
from tests.simulation.run import SeedResult, format_failure, run_bad_disks, run_seed

pytestmark = pytest.mark.slow

PROJECT = Path(__file__).parents[2]
REGRESSION_SEEDS_FILE = Path(__file__).with_name("kept_seeds.txt")

FRESH = 2000
FRESH_SHORT = 300
HUNG_S = 600
"""The timeout for the fresh seeds, which take about 40 s on two cores, and 100 s on slow ones."""
FRESH_WITH_PROJECTIONS = 100
FRESH_WITH_BAD_DISKS = 40
PARTS = 5
PART_S = 5.0
"""On a slow machine, each part of the fresh seeds with projections stops after this time, however many it has run."""

BUG_SEEDS = range(1, 400)
"""An injected bug must be found within these seeds; most need fewer than fifty."""


def load_regression_seeds(kind: str) -> list[int]:
    lines = [
        line.split() for line in REGRESSION_SEEDS_FILE.read_text().splitlines() if line and not line.startswith("#")
    ]
    return [int(line[0]) for line in lines if line[1] == kind]


def list_regression_seeds(*kinds: str) -> list[tuple[str, int]]:
    return [(kind, seed) for kind in kinds for seed in load_regression_seeds(kind)]


def check(outcome: SeedResult) -> None:
    assert not outcome.failure, format_failure(outcome)


def fresh_seed() -> int:
    """Return a random start for a range of seeds that have not been run before."""
    return random.SystemRandom().randrange(2**40)


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "seed"), list_regression_seeds("core", "basic"))
def test_regression_seeds_pass(kind: str, seed: int) -> None:
    check(run_seed(seed, basic=kind == "basic"))


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "seed"), list_regression_seeds("projections", "basic-projections"))
def test_regression_seeds_with_projections_pass(kind: str, seed: int) -> None:
    check(run_seed(seed, projections=True, basic=kind == "basic-projections"))


@pytest.mark.parametrize("seed", load_regression_seeds("bad-disks"))
def test_regression_seeds_with_bad_disks_pass(seed: int) -> None:
    check(run_bad_disks(seed))


def check_fresh_seeds(count: int, *options: str) -> None:
    """Run the seeds in subprocesses: measuring coverage in this process makes them five times as slow."""
    seeds = ["--seed", str(fresh_seed()), "--count", str(count), "--jobs", "2"]

    run = subprocess.run(
        [sys.executable, "-m", "tests.simulation.run", *options, *seeds],
        cwd=PROJECT,
        stdout=subprocess.PIPE,
        text=True,
        timeout=HUNG_S,
        check=False,
    )

    assert run.returncode == 0, run.stdout
    assert f"{count} seeds, 0 failed" in run.stdout


@pytest.mark.drill
def test_invariants_hold_for_a_few_hundred_fresh_seeds() -> None:
    check_fresh_seeds(FRESH_SHORT)


@pytest.mark.drill
@pytest.mark.long
def test_no_two_histories_are_served_for_fresh_seeds_with_bad_disks() -> None:
    check_fresh_seeds(FRESH_WITH_BAD_DISKS, "--bad-disks")


@pytest.mark.drill
@pytest.mark.long
@pytest.mark.timeout(HUNG_S + 10)
def test_invariants_hold_under_random_faults() -> None:
    check_fresh_seeds(FRESH)


@pytest.mark.drill
@pytest.mark.parametrize("part", range(PARTS))
def test_projections_converge_after_random_faults(part: int) -> None:
    first, started_s = fresh_seed(), time.perf_counter()
    for seed in range(first, first + FRESH_WITH_PROJECTIONS // PARTS):
        check(run_seed(seed, projections=True))
        if time.perf_counter() - started_s > PART_S:
            break


@pytest.mark.node
@pytest.mark.parametrize("options", [[], ["--projections"]])
def test_same_seed_gives_identical_trace(options: list[str]) -> None:
    command = [sys.executable, "-m", "tests.simulation.run", "--seed", "11", "--digest", *options]

    runs = [
        subprocess.Popen(
            command, cwd=PROJECT, env={**os.environ, "PYTHONHASHSEED": salt}, stdout=subprocess.PIPE, text=True
        )
        for salt in ("1", "2")
    ]
    first, second = (run.communicate()[0] for run in runs)

    assert [run.returncode for run in runs] == [0, 0]
    assert first == second
    assert len(first) > 64


def find_first_failure(seeds: range = BUG_SEEDS, *, projections: bool = False) -> SeedResult:
    """Return the first failure, or the last success."""
    outcome = run_seed(seeds[0], projections=projections)
    for seed in seeds[1:]:
        if outcome.failure:
            break
        outcome = run_seed(seed, projections=projections)
    return outcome


def test_detects_vote_for_outdated_log(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(RaftLog, "is_up_to_date", lambda log, index, term: True)

    outcome = find_first_failure()

    assert "lacks entry" in outcome.failure
    assert format_failure(outcome).endswith(f"{outcome.failure}\nREPRODUCE: make simulate SEED={outcome.seed}")


def test_detects_acknowledgement_before_durable_write(monkeypatch: pytest.MonkeyPatch) -> None:
    careful = Raft.send

    def send(raft: Raft, message: Message) -> None:
        if message.type is MessageType.APPEND_RESPONSE and message.to != raft.id:
            raft.messages.append(message)
        else:
            careful(raft, message)

    monkeypatch.setattr(Raft, "send", send)

    assert "on disk" in find_first_failure().failure


def test_detects_commit_of_older_term_by_counting(monkeypatch: pytest.MonkeyPatch) -> None:
    def maybe_commit(log: RaftLog, index: int, term: int) -> bool:
        news = log.committed < index <= log.last_index
        log.commit_to(min(index, log.last_index))
        return news

    monkeypatch.setattr(RaftLog, "maybe_commit", maybe_commit)

    assert find_first_failure().failure


def test_detects_commit_of_one_unverified_entry(monkeypatch: pytest.MonkeyPatch) -> None:
    careful = RaftLog.maybe_append

    def maybe_append(log: RaftLog, index: int, term: int, entries: Sequence[Entry], commit: int) -> int | None:
        verified_index = careful(log, index, term, entries, commit)
        if verified_index is not None:
            log.commit_to(min(commit, verified_index + 1, log.last_index))
        return verified_index

    monkeypatch.setattr(RaftLog, "maybe_append", maybe_append)

    assert "that is another entry" in find_first_failure().failure


def test_detects_write_accepted_after_key_revocation(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ApiKey, "is_valid_at", lambda key, at_ms: True)

    outcome = find_first_failure(range(11, 100), projections=True)

    assert "was written with key k" in outcome.failure


@pytest.mark.parametrize(
    ("owner", "name", "replacement", "failure"),
    [
        (divergence, "check_same_term", lambda *_, **__: None, "another history"),
        (write_plan, "check_same_term", lambda *_, **__: None, "another history"),
        (Raft, "next_term", property(lambda raft: raft.term + 1), "another history"),
        (ProgressWatch, "explain_stall", lambda *_: "", "has been stuck"),
    ],
    ids=["appends", "snapshots", "reused term", "full disk"],
)
def test_detects_a_ready_member_with_other_data(
    monkeypatch: pytest.MonkeyPatch, owner, name, replacement, failure
) -> None:
    monkeypatch.setattr(owner, name, replacement)

    assert any(failure in run_bad_disks(seed).failure for seed in load_regression_seeds("bad-disks"))


def test_detects_cluster_without_leader(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(elections, "start_election", lambda raft: None)

    assert "nobody leads" in find_first_failure().failure
