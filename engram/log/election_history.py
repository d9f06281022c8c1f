"""Election history: logged, counted, last 20 for GET /cluster."""

import logging
from collections import deque
from typing import TYPE_CHECKING, Final, NamedTuple

from engram.log.consensus.raft import Raft
from engram.log.consensus.types import NO_NODE
from engram.util.clock import Clock

if TYPE_CHECKING:
    from engram.observability.metrics import Metrics

HISTORY_LENGTH: Final = 20

_log = logging.getLogger(__name__)


class Election(NamedTuple):
    """An election whose outcome this node has seen."""

    term: int
    leader_id: int
    at_ms: int
    """When this node saw it, in ms since 1970."""


class ElectionHistory:
    """The last elections, in memory only."""

    def __init__(self, clock: Clock, metrics: Metrics) -> None:
        self.latest: deque[Election] = deque(maxlen=HISTORY_LENGTH)
        """Oldest first."""
        self._clock = clock
        self._metrics = metrics
        self._leader_id = NO_NODE
        self._changed_s = clock.monotonic_s()

    @property
    def leaderless_s(self) -> float:
        """For how long no leader has been known; 0 while one is."""
        return 0.0 if self._leader_id else self._clock.monotonic_s() - self._changed_s

    def record_leader_change(self, raft: Raft, commit_index: int, *, is_single_node: bool) -> None:
        """Record a change of the leader; the elections of a single node are not logged."""
        last_leader_id, self._leader_id = self._leader_id, raft.leader_id
        if raft.leader_id == last_leader_id:
            return
        self._changed_s = self._clock.monotonic_s()
        # Neither the leader that a starting node finds is new, nor one that it hears again after a broken connection.
        is_new = bool(self.latest) and self.latest[-1].term != raft.term
        self._metrics.count_leader_change(raft.leader_id, is_new=is_new)
        if raft.leader_id:
            self.latest.append(Election(raft.term, raft.leader_id, self._clock.now_ms()))
        if is_single_node:
            return
        extra = {"term": raft.term, "leader_id": raft.leader_id, "commit_index": commit_index}
        if raft.leader_id == raft.id:
            _log.info("this node leads", extra=extra)
        elif raft.leader_id:
            _log.info("this node follows", extra=extra)
        else:
            _log.info("no leader is known", extra={**extra, "last_leader_id": last_leader_id})
