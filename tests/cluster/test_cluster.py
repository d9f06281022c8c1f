"""A few rounds of the most important drills; `make drill` runs all of them, with more rounds.

The nodes have longer timeouts here than in `make drill`: these tests check what happens to the writes, not how quickly.
"""

from pathlib import Path

import pytest

from tests.cluster.cluster_process import Mode
from tests.cluster.drill import DrillOptions, run_drill
from tests.cluster.report import DrillResult
from tests.cluster.upgrade import RELEASED_REVISION
from tests.golden.releases import require_commit

RUNS = [
    ("kill-leader", "tls", 2),
    ("partition-leader", "keys", 1),
    ("majority-restart", "keys", 1),
    ("rolling-restart", "plain", 1),
    ("wiped-disk", "plain", 1),
    pytest.param("plain-to-tls", "plain", 1, marks=pytest.mark.long),
]


@pytest.mark.drill
@pytest.mark.timeout(300)
@pytest.mark.parametrize(("name", "mode", "rounds"), RUNS)
async def test_no_acknowledged_write_is_lost_or_doubled_and_all_nodes_agree(
    name: str, mode: Mode, rounds: int, tmp_path: Path
) -> None:
    done: list[None] = []
    order = DrillOptions(seed=7, mode=mode, rounds=rounds, heartbeat_ms=50, election_ms=300, gentle=True)

    outcome = await run_drill(name, order, tmp_path, lambda: done.append(None))

    assert outcome.problems == []
    assert len(done) == rounds
    assert outcome.acknowledged > 0
    assert ("acknowledged" in outcome.sent_once) == (mode != "plain")
    assert outcome.reads > 0
    assert outcome.digests_equal


@pytest.mark.drill
@pytest.mark.timeout(1800)
@pytest.mark.long
async def test_the_released_version_is_upgraded_node_by_node_and_nothing_is_lost(tmp_path: Path) -> None:
    require_commit(RELEASED_REVISION)

    outcome = await run_drill(
        "upgrade",
        DrillOptions(seed=7, rounds=1, heartbeat_ms=100, election_ms=1000, gentle=True),
        tmp_path,
        lambda: None,
    )

    assert outcome.problems == []
    assert outcome.digests_equal


@pytest.mark.drill
@pytest.mark.linux("the nodes' disks are file systems in memory")
@pytest.mark.timeout(600)
async def test_nothing_is_lost_or_expires_early_while_one_member_is_away_and_another_has_a_wrong_clock(
    tmp_path: Path,
) -> None:
    options = DrillOptions(seed=1_300_912, rounds=2, heartbeat_ms=100, election_ms=1000, gentle=True)

    outcome = await run_drill("pairs", options, tmp_path, lambda: None)

    if outcome.skipped:
        pytest.skip(f"NOT CHECKED: {outcome.skipped}; on Linux: sudo make drills")
    assert outcome.problems == []
    assert outcome.digests_equal
    assert outcome.notes["messages erased"][0] > 0
    pairs = {note.partition(":")[0] for note in outcome.notes}
    assert pairs >= {"follower killed, another clock behind", "follower lost -wal, another clock ahead"}, (
        "the list of faults has changed: find a seed that draws these again"
    )


def test_drill_that_ended_early_does_not_pass() -> None:
    assert not DrillResult(drill="kill-leader", heartbeat_ms=50, election_ms=300, seed=7).has_passed
