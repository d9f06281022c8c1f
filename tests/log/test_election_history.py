"""Which leaders count as a change."""

from types import SimpleNamespace

import pytest

from engram.log.election_history import ElectionHistory
from engram.observability.metrics import Metrics
from engram.util.clock import SystemClock


@pytest.mark.parametrize(
    ("terms_and_leaders", "changes"),
    [
        pytest.param([(4, 0), (5, 2)], 0, id="the leader that a starting node finds"),
        pytest.param([(5, 2), (5, 0), (5, 2)], 0, id="the same leader after a broken connection"),
        pytest.param([(5, 2), (6, 0), (6, 2)], 1, id="the same node, elected again"),
        pytest.param([(5, 2), (6, 3), (7, 0), (7, 1)], 2, id="other leaders"),
    ],
)
def test_only_an_election_during_this_run_counts(terms_and_leaders: list[tuple[int, int]], changes: int) -> None:
    metrics = Metrics(version="test")
    history = ElectionHistory(SystemClock(), metrics)

    for term, leader_id in terms_and_leaders:
        history.record_leader_change(SimpleNamespace(id=1, term=term, leader_id=leader_id), 0, is_single_node=False)

    assert metrics.registry.get_sample_value("engram_raft_leader_changes_total") == changes
