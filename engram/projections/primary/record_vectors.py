"""The vectors that this node's embedder made of files and notes: one for each text of a record, numbered from 0.

They are a cache, and not in the log. Those of one record are all of one space. They are saved only while that version of the record exists,
and a trigger blanks them together with it (`schema`), so no deletion needs a rule for them.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

from engram.disk.database import Connection
from engram.events import FILES_COLLECTION, NOTES_COLLECTION
from engram.projections.primary import record_queries
from engram.projections.primary.queries import snapshot
from engram.projections.primary.rows import EmbeddingSpace
from engram.projections.primary.schema import FORGET_RECORD_VECTORS
from engram.projections.state_machine.state import PRESENT

_PAGE_END: Final = "SELECT max(slot) FROM (SELECT slot FROM records WHERE slot > ? ORDER BY slot LIMIT ?)"
_UNEMBEDDED: Final = """
SELECT slot, collection, at_ms,
  CASE WHEN collection = :files AND json_valid(value) THEN coalesce(CAST(json_extract(value, '$.text_bytes') AS INTEGER), 0)
  ELSE size_bytes END,
  coalesce(v.number + 1, 0)
FROM records LEFT JOIN record_vectors v ON model = :model AND dimension = :dimension AND vector_key = (
  SELECT vector_key FROM record_vectors WHERE record_slot = slot AND record_slot > 0 ORDER BY number DESC LIMIT 1
) WHERE slot > :after AND slot <= :end AND +collection IN (:files, :notes) AND is_last IS NOT 1 ORDER BY slot
"""
_LATEST: Final = """
SELECT model, dimension, number, is_last FROM record_vectors WHERE record_slot = ? AND record_slot > 0 ORDER BY number DESC LIMIT 1
"""
_FORGET: Final = FORGET_RECORD_VECTORS.format(slot="?")
_VECTORS: Final = "SELECT vector FROM record_vectors WHERE record_slot = ? AND record_slot > 0 ORDER BY number"
_REFUSED: Final = """
SELECT count(*) FROM record_vectors WHERE record_slot > 0 AND length(vector) = 0 AND model = ? AND dimension = ?
"""


class UnembeddedRecord(NamedTuple):
    """A file's head or a note that lacks vectors."""

    slot: int
    collection: str
    at_ms: int
    size_bytes: int
    """About the size of its texts."""
    next_number: int
    """Its texts before this one have vectors."""


class UnembeddedPage(NamedTuple):
    """What a scan found."""

    records: Sequence[UnembeddedRecord]
    end: int
    """The last slot that was looked at."""


class TextPlace(NamedTuple):
    """Names one text of a record."""

    slot: int
    name: str
    number: int
    is_last: bool


RecordVersion = tuple[int, str, int]
"""The session key, the name and the log index of a record."""


class RecordVectors(NamedTuple):
    """All vectors of some records."""

    by_record: Sequence[bytes]
    """Rows of numbers; zeros for a text that has no vector."""
    number_type: str
    """As numpy names it."""
    log_index: int = 0
    """The last entry that recorded one."""


def scan_unembedded(connection: Connection, space: EmbeddingSpace, *, after: int, limit: int) -> UnembeddedPage | None:
    """Look at `limit` records of any kind after the slot `after`; None if there are no more."""
    (end,) = connection.execute(_PAGE_END, (after, limit)).fetchone()
    if end is None:
        return None
    values = {**space._asdict(), "after": after, "end": end, "files": FILES_COLLECTION, "notes": NOTES_COLLECTION}
    return UnembeddedPage([UnembeddedRecord(*row) for row in connection.execute(_UNEMBEDDED, values).fetchall()], end)


def count_refused(connection: Connection, space: EmbeddingSpace) -> int:
    """Return the number of texts that the embedder of `space` refused."""
    return int(connection.execute(_REFUSED, space).fetchone()[0])


def save_vectors(connection: Connection, space: EmbeddingSpace, vectors: Sequence[tuple[TextPlace, bytes]]) -> bool:
    """Add vectors in the caller's transaction; an empty one stands for a refused text. Return whether all were kept.

    One is not kept if its record is gone, or if the file was rebuilt and lacks the one before it.
    """
    kept_count = 0
    for (slot, name, number, is_last), vector in vectors:
        if connection.execute("SELECT 1 FROM records WHERE slot = ? AND name = ?", (slot, name)).fetchone() is None:
            continue
        if number == 0:
            connection.execute(_FORGET, (slot,))
        elif connection.execute(_LATEST, (slot,)).fetchone() != (*space, number - 1, False):
            continue
        connection.execute(
            "INSERT INTO record_vectors VALUES (NULL,?,?,?,?,?,?)", (slot, number, is_last, *space, vector)
        )
        kept_count += 1
    return kept_count == len(vectors)


def read_embedded(
    connection: Connection, versions: Sequence[RecordVersion], space: EmbeddingSpace
) -> RecordVectors | None:
    """Return the vectors of records, given oldest first; None unless these are the present versions, and have all their vectors."""
    slots: list[int] = []
    with snapshot(connection):
        # If any lacks them, it is usually the newest or the oldest.
        for session_key, name, log_index in [*versions[-1:], *versions]:
            record = record_queries.record(connection, PRESENT, session_key, name)
            if record is None or record.log_index != log_index:
                return None
            latest = connection.execute(_LATEST, (record.slot,)).fetchone()
            if latest is None or latest[:2] != space or not latest[-1]:
                return None
            slots.append(record.slot)
        zeros = bytes(2 * space.dimension)
        vectors = [b"".join([each or zeros for (each,) in connection.execute(_VECTORS, (slot,))]) for slot in slots[1:]]
    return RecordVectors(vectors, "<f2")
