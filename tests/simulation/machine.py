"""What is applied: a model of it that all nodes share, and what each node makes of it.

The log's entries are commands with an id. The model is what comes of all that is committed, each id counting once; a
node that applies an entry answers for it as the model does. A command may delete a key: then every node erases the
payloads of that key from its own log, in its own time.
"""

from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple, Protocol

from engram.log.consensus.types import Entry, EntryKind

if TYPE_CHECKING:
    from tests.simulation.node import Node
    from tests.simulation.seeded_random import SeededRandom

KEYS = 4


class ReferenceModel(Protocol):
    """What comes of the log."""

    def build_command(self, number: int, dice: "SeededRandom") -> bytes:
        """Return the payload of a new command, which nobody else has given that number."""

    def on_committed(self, entry: Entry) -> None:
        """Take in the next entry."""

    def counted_at(self, number: int) -> int:
        """Return the index of the entry by which command `number` counts; 0 when it does not."""

    def is_valid_erasure(self, entry: Entry, data: bytes) -> bool:
        """Return whether a node may have erased `entry` so that `data` is left."""

    def close(self) -> None:
        """Let go of what the run needed."""


class NodeStateMachine(Protocol):
    """What one node makes of the log. It outlives the process."""

    def on_applied(self, node: "Node") -> None:
        """Take in what the node has applied since."""

    def on_restart(self, node: "Node") -> None:
        """Go on after a crash."""

    def on_wipe(self) -> None:
        """Begin anew, on a new disk."""


class Deletion(NamedTuple):
    """An entry that deletes a key, and the entries that hold what is to be erased."""

    log_index: int
    erased: Sequence[int]


class CountingModel:
    """The model of commands that are only counted."""

    def __init__(self) -> None:
        self.deletions: list[Deletion] = []
        self._counted_at: dict[int, int] = {}
        self._indexes_by_key: dict[int, list[int]] = {}
        self._erased: set[int] = set()

    def build_command(self, number: int, dice: "SeededRandom") -> bytes:
        kind = b"d" if dice.chance(0.08) else b"w"
        return b"%b %d %d %b" % (kind, number, dice.below(KEYS), b"x" * dice.pick((0, 0, 20, 150)))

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
    """Erases from a node's log what the model says is deleted."""

    def __init__(self, model: CountingModel) -> None:
        self._model = model
        self._begun = self._done = 0
        """How many deletions are being carried out, and how many are carried out for good."""

    def on_applied(self, node: "Node") -> None:
        deletions = self._model.deletions
        while self._begun < len(deletions) and deletions[self._begun].log_index <= node.applied_index:
            erased = deletions[self._begun].erased
            self._begun += 1
            node.rewrite(dict.fromkeys(erased, b""), self._on_erased)

    def on_restart(self, node: "Node") -> None:
        self._begun = self._done
        self.on_applied(node)

    def on_wipe(self) -> None:
        self._begun = self._done = 0

    def _on_erased(self) -> None:
        self._done += 1
