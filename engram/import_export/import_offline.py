"""An import into a new log: makes its rows from the events of an export.

Every entry keeps its index. So references to indexes stay valid (vectors refer to the index of their message), and every read model
gets the same digest. Where the source had an entry without events, there is one here too. If the source had a chat model, one more
entry ends its learning, so that no model reads the imported messages unasked.
"""

from collections.abc import Iterator, Sequence

from engram.errors import CorruptionError, InvalidError
from engram.events import RecordPut, encode
from engram.import_export.export_format import ExportHeader, ExportReader, ExportTrailer
from engram.import_export.import_plan import TimestampCorrector
from engram.import_export.learning_plan import LearningState, build_state_reset, name_state
from engram.log.consensus.types import Entry, EntryKind
from engram.session_ids import LEARNING_SESSION_ID

TERM = 1
"""The term of every row: the terms of the source have no meaning in this log."""

GAP_ROWS_MAX = 1024
"""Rows without events that are made at a time."""


class OfflineImporter:
    """Makes rows from one export, and from others that continue it."""

    def __init__(self, now_ms: int) -> None:
        """`now_ms` is the clock's time: no event can be of a later one."""
        self._now_ms = now_ms
        self._timestamp_corrector = TimestampCorrector()
        self.events = 0
        self._checked_header: ExportHeader | None = None
        """The head of the export that is read, or was read last."""
        self._reader = ExportReader()
        self._index = 0
        self._learning_state: dict[str, RecordPut] = {}
        self.not_taken_over: set[LearningState] = set()

    def feed(self, data: bytes) -> Iterator[Sequence[Entry]]:
        """Take the next bytes, and yield the rows that are complete by then, in order.

        Raises:
            CorruptionError: They are not those of an export.
            InvalidError: The export does not continue the previous one.
        """
        for entry in self._reader.feed(data):
            self._check_continuity()
            yield from self._fill_gap(entry.index - 1)
            self._index = entry.index
            self.events += len(entry.events)
            events = self._timestamp_corrector.correct(entry.events, self._now_ms)
            if events[0].session_id == LEARNING_SESSION_ID:
                self._learning_state |= {event.key: event for event in events if isinstance(event, RecordPut)}
            yield [Entry(term=TERM, index=entry.index, kind=EntryKind.NORMAL, data=encode(events))]

    def finish(self) -> Iterator[Sequence[Entry]]:
        """Finish one export, and yield its remaining rows. The next bytes belong to another export.

        Raises:
            CorruptionError: It ends too early.
            InvalidError: As in `feed`.
        """
        end: ExportTrailer = self._reader.finish()
        self._check_continuity()
        yield from self._fill_gap(end.index)
        self._reader = ExportReader()

    def close(self) -> Sequence[Entry]:
        """Return the rows that follow the last export."""
        events = build_state_reset(list(self._learning_state.values()), self._now_ms)
        self.not_taken_over = set(filter(None, map(name_state, events)))
        return [Entry(term=TERM, index=self._index + 1, kind=EntryKind.NORMAL, data=encode(events))] if events else []

    def _check_continuity(self) -> None:
        """Check, once for each export, that nothing is missing before it."""
        head = self._reader.head
        if head is None:
            raise CorruptionError("the export has no first line")
        if head is self._checked_header:
            return
        previous = self._checked_header or head
        if head.after > self._index:
            raise InvalidError(
                f"the export begins after log entry {head.after}, but the earlier exports end at entry "
                f"{self._index}: name the exports before it first"
            )
        if (head.store_id, head.session_id, head.user_id) != (previous.store_id, previous.session_id, previous.user_id):
            raise InvalidError("the exports are not of the same store and the same sessions: they do not go together")
        if head.after < self._index:
            raise InvalidError(
                f"the export begins after log entry {head.after}, but entry {self._index} is already imported"
            )
        self._checked_header = head

    def _fill_gap(self, up_to: int) -> Iterator[Sequence[Entry]]:
        while self._index < up_to:
            last = min(up_to, self._index + GAP_ROWS_MAX)
            yield [Entry(term=TERM, index=index) for index in range(self._index + 1, last + 1)]
            self._index = last
