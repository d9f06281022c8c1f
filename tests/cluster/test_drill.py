"""A drill ends on a machine that is too busy for it, and says which options help."""

import os
import random
from argparse import Namespace
from pathlib import Path

import pytest

from tests.cluster import context
from tests.cluster.drill import PATIENT_OPTIONS, choose_options
from tests.cluster.report import SLOW_PROGRESS
from tests.cluster.waiting import WaitTimeoutError
from tests.cluster.workload import Workload, WorkloadOptions
from tests.machine_load import LoadMonitor

DEFAULTS = {"seed": 1, "rounds": None, "full": False, "gentle": False, "out": None, "heartbeat_ms": None, "election_ms": None}  # fmt: skip


@pytest.mark.parametrize(
    ("given", "free_share", "expected", "is_advised"),
    [
        ({}, 0.95, (False, 15, 100), False),
        ({}, 0.2, (True, 100, 1000), True),
        ({"election_ms": 150}, 0.2, (False, 15, 150), True),
        ({"gentle": True, "election_ms": 2000}, 0.2, (True, 15, 2000), False),
    ],
    ids=["quiet", "busy", "busy-with-a-short-timeout", "busy-with-a-long-timeout"],
)
def test_a_busy_machine_gets_long_timeouts_unless_one_was_given(
    given, free_share, expected, is_advised, capsys
) -> None:
    options = choose_options(Namespace(**DEFAULTS | given), free_share)

    assert (options.gentle, options.heartbeat_ms, options.election_ms) == expected
    assert (PATIENT_OPTIONS in capsys.readouterr().err) == is_advised


class ClusterWithoutWrites:
    """It always has a leader, which never accepts a write."""

    def __init__(self) -> None:
        self.ports = {1: 1}

    async def find_leader(self) -> int:
        return 1


@pytest.mark.slow
async def test_the_wait_for_a_leader_that_accepts_writes_has_a_deadline(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(context, "LEADS_S_MAX", 0.01)
    monkeypatch.setattr(context, "ACTIVE_LEADER_S_MAX", 0.1)
    cluster, rng = ClusterWithoutWrites(), random.Random(1)
    drill = context.DrillContext(cluster, Workload(cluster.ports, rng, WorkloadOptions()), rng)

    with pytest.raises(WaitTimeoutError, match="a leader stays long enough to accept a write") as caught:
        await drill.find_active_leader()

    assert SLOW_PROGRESS.match(f"{caught.typename}: {caught.value}")


@pytest.mark.slow
def test_the_load_counts_neither_sleeping_processes_nor_the_drills_own(tmp_path: Path) -> None:
    own = os.getpid()
    for pid, (state, parent) in enumerate([("R", 0), ("S", own), ("R", own + 1), ("R", 0), ("S", 0)], start=own):
        (tmp_path / str(pid)).mkdir()
        (tmp_path / str(pid) / "stat").write_text(f"{pid} (a) R 1) {state} {parent} 0")

    with LoadMonitor(tmp_path) as monitor:
        pass

    assert monitor.measure().runnable_mean == 1
