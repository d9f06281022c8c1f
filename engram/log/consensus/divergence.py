"""Notices that this node has committed other entries than its leader.

Raft rules that out as long as disks keep what they have acknowledged. A disk that was set back to an older copy can help to elect a leader
that lacks committed entries. Two logs are equal up to an index if they have the same term there, since no term has two leaders: see
`Raft.next_term`.
"""

from engram.errors import DivergedLogError
from engram.log.consensus.raftlog import RaftLog


def check_same_term(index: int, *, own_term: int, leader_term: int) -> None:
    """Raise DivergedLogError unless this node's committed entry at `index` is of the same term as the leader's."""
    if own_term != leader_term:
        raise DivergedLogError(
            f"this member has committed entry {index} of term {own_term}, which the leader's log lacks: another member's disk was set "
            "back to an older copy, or has lost writes. Keep this data folder: it may hold the only copy of acknowledged writes, "
            "deletions too. `engram export FILE` reads them from it, and `engram import FILE --url URL` adds them to the cluster. "
            "Then move the folder away, and start this member with an empty one"
        )


def check_committed_entry(log: RaftLog, index: int, leader_term: int) -> None:
    """Compare the leader's entry at `index` with the committed one here, as far as its term is still known."""
    oldest_known = log.first_index - 1
    if index >= oldest_known:
        check_same_term(index, own_term=log.term(index), leader_term=leader_term)
    elif leader_term > log.term(oldest_known):  # terms never fall along a log
        check_same_term(oldest_known, own_term=log.term(oldest_known), leader_term=leader_term)
