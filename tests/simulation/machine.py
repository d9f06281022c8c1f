"""The applied state: a reference model that all nodes share, and the state machine of each node.

Log entries are commands with an id. The model is the result of all committed entries, with each id counted once. A node
that applies an entry responds according to the model. A command may delete a key; every node then erases that key's
payloads from its own log, at its own pace.
"""

from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple, Protocol

from engram.log.consensus.types import Entry, EntryKind

if TYPE_CHECKING:
    from tests.simulation.node import Node
    from tests.simulation.seeded_random import SeededRandom

KEYS = 4


class ReferenceModel(Protocol):
    """The expected result of the committed log."""

    def build_command(self, number: int, rng: SeededRandom) -> bytes:
        """Return the payload of a new command with the unique id `number`."""

    def on_committed(self, entry: Entry) -> None:
        """Apply the next committed entry."""

    def counted_at(self, number: int) -> int:
        """Return the index of the entry at which command `number` took effect, or 0 if it has not."""

    def is_valid_erasure(self, entry: Entry, data: bytes) -> bool:
        """Return whether `data` is a valid result of erasing `entry`."""

    def close(self) -> None:
        """Release the resources of the run."""


class NodeStateMachine(Protocol):
    """The state that one node derives from the log. It outlives the process."""

    def on_applied(self, node: Node) -> None:
        """Process the entries that the node has applied since the last call."""

    def on_restart(self, node: Node) -> None:
        """Resume after a crash."""

    def on_wipe(self) -> None:
        """Reset the state for a new disk."""


class Deletion(NamedTuple):
    """The index of an entry that deletes a key, and the indexes of the entries whose payloads must be erased."""

    log_index: int
    erased: Sequence[int]


class CountingModel:
    """A model that only records where each command took effect and which entries are deleted."""

    def __init__(self) -> None:
        self.deletions: list[Deletion] = []
        self._counted_at: dict[int, int] = {}
        self._indexes_by_key: dict[int, list[int]] = {}
        self._erased: set[int] = set()

    def build_command(self, number: int, rng: SeededRandom) -> bytes:
        kind = b"d" if rng.chance(0.08) else b"w"
        return b"%b %d %d %b" % (kind, number, rng.below(KEYS), b"x" * rng.pick((0, 0, 20, 150)))

    def on_committed(self, entry: Entry) -> None:
        if entry.kind is not EntryKind.NORMAL or not entry.data:
            return
        kind, number, key, _ = entry.data.split(b" ")
        self._counted_at.setdefault(int(number), entry.index)
        indexes = self._indexes_by_key.setdefault(int(key), [])
        if kind == b"w":
            indexes.append(entry.index)
        elif indexes:
            self.deletions.append(Deletion(entry.index, tuple(indexes)))
            self._erased.update(indexes)
            indexes.clear()

    def counted_at(self, number: int) -> int:
        return self._counted_at.get(number, 0)

    def is_valid_erasure(self, entry: Entry, data: bytes) -> bool:
        return data == b"" and entry.index in self._erased

    def close(self) -> None:
        pass


class ErasingStateMachine:
    """Erases from a node's log the payloads that the model reports as deleted."""

    def __init__(self, model: CountingModel) -> None:
        self._model = model
        self._begun = self._done = 0
        """How many deletions have been started, and how many are durably complete."""

    def on_applied(self, node: Node) -> None:
        deletions = self._model.deletions
        while self._begun < len(deletions) and deletions[self._begun].log_index <= node.applied_index:
            erased = deletions[self._begun].erased
            self._begun += 1
            node.rewrite(dict.fromkeys(erased, b""), self._on_erased)

    def on_restart(self, node: Node) -> None:
        self._begun = self._done
        self.on_applied(node)

    def on_wipe(self) -> None:
        self._begun = self._done = 0

    def _on_erased(self) -> None:
        self._done += 1
