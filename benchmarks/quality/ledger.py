"""What a QA run has spent, and how far its notes are, in a file that outlasts interruptions."""

from pathlib import Path

import msgspec

from benchmarks.quality.data import InvalidDatasetError
from benchmarks.quality.models import Step, Usage
from benchmarks.quality.results import to_pretty_json, write_atomically


class LedgerState(msgspec.Struct, kw_only=True):
    """The content of the file."""

    usage: dict[Step, Usage] = {}
    unread_messages: dict[str, int] = {}
    """For each conversation that the node has in full: the user messages that the model has yet to read."""
    check: str = "pending"
    """The status of the node's check of the model that takes notes."""
    note_counts: dict[str, int] = {}
    """For each conversation that was read to its end."""
    dropped_notes: int = 0
    skipped_messages: int = 0


class Ledger:
    """The file."""

    def __init__(self, path: Path, *, resume: bool) -> None:
        """Start with nothing spent, or with `resume` from an earlier run.

        Raises:
            InvalidDatasetError: The file is not of such a run.
        """
        self._path = path
        self.state = LedgerState()
        if resume and path.exists():
            try:
                self.state = msgspec.json.decode(path.read_bytes(), type=LedgerState)
            except msgspec.MsgspecError as error:
                raise InvalidDatasetError(f"{path} is not a ledger of this benchmark: {error}") from None
        self._earlier_usage = dict(self.state.usage)

    def save(self, step: Step, usage: Usage) -> None:
        """Write the state, with all that a step has used since this process started."""
        self.state.usage[step] = self._earlier_usage.get(step, Usage()) + usage
        write_atomically(self._path, to_pretty_json(self.state))
