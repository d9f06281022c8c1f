"""The configuration of a node."""

from dataclasses import dataclass
from typing import Protocol

from engram.log.consensus.storage import Storage
from engram.log.consensus.types import NO_NODE, UNLIMITED, is_local_thread


class RandomSource(Protocol):
    """Source of the election jitter; a `random.Random` with a seed repeats a run."""

    def randrange(self, start: int, /) -> int:
        """Return an integer in [0, start)."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RaftConfig:
    """The options of one node. The defaults are for a cluster on an unreliable network.

    Raises:
        ValueError: An option is invalid; the message names it.
    """

    id: int
    storage: Storage
    rng: RandomSource
    election_ticks: int = 10
    """A follower campaigns after one to two times this without a leader; a leader steps down after this without a quorum."""
    heartbeat_ticks: int = 1
    applied: int = 0
    """The last index that was applied before a restart; nothing up to it is handed out again.

    Not below the index of the storage's snapshot, even if the storage has older entries.
    """
    async_storage_writes: bool = False
    """Ready carries STORAGE_APPEND and STORAGE_APPLY, which are answered when done, in place of advance()."""
    max_bytes_per_message: int = UNLIMITED
    """Limit on the entries in one append; a single entry may be larger. 0: one entry each."""
    max_committed_bytes_per_ready: int = UNLIMITED
    """Limit on the entries that are being applied at the same time."""
    max_uncommitted_bytes: int = UNLIMITED
    """Limit on a leader's uncommitted payloads. A proposal may exceed it if nothing else is uncommitted."""
    max_inflight_messages: int = 256
    """Appends a follower is sent before it answers the first."""
    max_inflight_bytes: int = UNLIMITED
    """Payload bytes in them; the last message may exceed it."""
    check_quorum: bool = True
    """A leader without answers from a majority steps down; a node that gets messages from the leader grants no votes."""
    pre_vote: bool = True
    """Ask whether an election could be won before the term is increased."""
    step_down_on_removal: bool = True
    """A leader that is removed, or made a learner, follows from then on."""
    proposal_forwarding: bool = True
    """A follower passes proposals on to its leader."""
    send_commit_with_vote_rejection: bool = True
    """A refused vote carries the commit index: the candidate may have the entry without knowing that it is committed."""
    conf_change_validation: bool = True
    """Refuse a membership change while another is under way. Off, the application must see to that."""

    def __post_init__(self) -> None:
        checks = (
            (self.id != NO_NODE and not is_local_thread(self.id), f"id {self.id} is reserved"),
            (self.heartbeat_ticks > 0, f"heartbeat_ticks {self.heartbeat_ticks} must be greater than 0"),
            (
                self.election_ticks > self.heartbeat_ticks,
                f"election_ticks {self.election_ticks} must be greater than heartbeat_ticks {self.heartbeat_ticks}",
            ),
            (self.max_committed_bytes_per_ready > 0, "max_committed_bytes_per_ready must be greater than 0"),
            (self.max_inflight_messages > 0, "max_inflight_messages must be greater than 0"),
            (
                self.max_inflight_bytes >= self.max_bytes_per_message,
                "max_inflight_bytes must not be less than max_bytes_per_message",
            ),
        )
        for is_valid, message in checks:
            if not is_valid:
                raise ValueError(message)
