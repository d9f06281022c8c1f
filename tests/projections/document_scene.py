"""A harness that changes documents over time and reads them from LanceDB as an external tool would."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import lancedb
import msgspec

from engram.events import Event, RecordPut
from engram.projections.lance.document_feed import STABLE_AFTER_MS, DocumentFeed
from engram.projections.primary.store import PrimaryStore
from engram.recall.documents.lance_fields import build_search_fields
from engram.session_ids import namespace_session_id
from tests.projections.embedded import LOG_END, store_at
from tests.projections.histories import MemoryLog

MINUTE_S = 60.0
HOUR_S = STABLE_AFTER_MS / 1000
DAY_S = 24 * HOUR_S
ANN = namespace_session_id(["users", "ann"])


class HandClock:
    """A clock that advances only when a test sets it."""

    def __init__(self) -> None:
        self.seconds = 1e9

    def now_ms(self) -> int:
        return int(self.seconds * 1000)

    def monotonic_s(self) -> float:
        return self.seconds


class DocumentHarness:
    """A primary store with its log, and the documents of its long-term store."""

    def __init__(self, folder: Path, store: PrimaryStore) -> None:
        self.folder = folder
        self.store = store
        self.log = MemoryLog()
        self.clock = HandClock()
        self.lance = store_at(folder / "lancedb")
        self.feed = DocumentFeed(self.lance, store, self.clock, build_search_fields)

    async def put(self, key: str, value: dict[str, Any], session_id: str = ANN, **more: Any) -> int:
        """Write a document at the current time, and return its version."""
        text = msgspec.json.encode(value).decode()
        return await self.happen(
            RecordPut(session_id=session_id, at_ms=self.clock.now_ms(), key=key, value=text, **more)
        )

    async def happen(self, *events: Event) -> int:
        """Append an entry to the log, and fold it."""
        entry = self.log.append(*events)
        await self.store.apply([entry])
        return entry.index

    async def open(self, log_last_index: int = LOG_END) -> None:
        """Open the long-term store, as its feed does."""
        await self.lance.open(log_last_index=log_last_index)
        await self.feed.open(log_last_index=log_last_index)

    async def after(self, seconds: float) -> int:
        """Advance the clock, run the feed once, and return the number of documents that it wrote."""
        self.clock.seconds += seconds
        return await self.feed.write_due_batch()

    def rows(self) -> list[dict[str, Any]] | None:
        """Return the rows that an external tool reads, sorted by version, or None if the table does not exist."""
        return read_document_rows(self.folder)


def read_document_rows(folder: Path) -> list[dict[str, Any]] | None:
    connection = lancedb.connect(str(folder / "lancedb"))
    if "documents" not in connection.list_tables().tables:
        return None
    try:
        table = connection.open_table("documents")
    except ValueError:  # it is being made: its folder is there before its first version
        return None
    rows: list[dict[str, Any]] = table.to_arrow().to_pylist()
    return sorted(rows, key=lambda row: int(row["version"]))


def document_keys(rows: Sequence[dict[str, Any]] | None) -> list[str]:
    return [row["key"] for row in rows or ()]
