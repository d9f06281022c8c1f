"""Helpers for tests of the long-term store: embedded rows, a fake primary store, and a search of the files on disk."""

import asyncio
from collections.abc import Callable, Sequence
from pathlib import Path

import lance
import numpy as np
import pyarrow as pa

from engram.disk.batches import Batch
from engram.events import record_name
from engram.projections.lance.rows import UNCOMPRESSED, SearchScope
from engram.projections.lance.store import LanceStore
from engram.projections.primary.rows import EmbeddedRow
from engram.projections.primary.store import PrimaryStore
from engram.session_ids import namespace_session_id
from tests.projections.index_files import dictionary_has_word

MODEL = "model-a"
DIMENSION = 8
LOG_END = 1_000_000
AT_MS = 1_700_000_000_000
NEVER = 10**9


def row(
    log_index: int,
    text: str = "some words",
    *,
    session_id: str = "s1",
    message_id: str | None = None,
    ordinal: int | None = None,
    chunk: int = 0,
    tenant: str = "default",
    agent_id: str | None = None,
    model: str = MODEL,
    dimension: int = DIMENSION,
) -> EmbeddedRow:
    """Return the row of a message embedded at `log_index`. Its id and ordinal are derived from that index by default."""
    return EmbeddedRow(
        tenant=tenant,
        session_id=session_id,
        agent_id=agent_id,
        user_id=None,
        message_id=message_id or f"m{log_index}",
        ordinal=log_index if ordinal is None else ordinal,
        chunk=chunk,
        start=0,
        end=len(text),
        role="user",
        name=None,
        when_ms=AT_MS + log_index,
        text=text,
        model=model,
        vector=vector(log_index, dimension),
        log_index=log_index,
    )


def vector(seed: int, dimension: int = DIMENSION) -> bytes:
    """Return a unit vector that is the same for the same seed."""
    values = np.random.default_rng(seed).standard_normal(dimension)
    return (values / np.linalg.norm(values)).astype("<f2").tobytes()


def as_query(log_index: int) -> np.ndarray[tuple[int], np.dtype[np.float32]]:
    """Return the vector of `row(log_index)` to search with."""
    return np.frombuffer(vector(log_index), dtype="<f2").astype(np.float32)


class Rows(PrimaryStore):
    """A fake primary store that returns rows in log order, and never splits an entry's rows across batches."""

    def __init__(self, rows: Sequence[EmbeddedRow] = ()) -> None:
        self.rows = list(rows)
        self.before_read: Callable[[], None] = lambda: None
        self.read = asyncio.Event()
        """Set by every read."""

    @property
    def applied_index(self) -> int:
        return max((row.log_index for row in self.rows), default=0)

    async def chunks_embedded_after(self, cursor: int, limit: int) -> Batch[EmbeddedRow]:
        self.before_read()
        self.read.set()
        await asyncio.sleep(0)
        fresh = [row for row in self.rows if row.log_index > cursor]
        rows = [row for row in fresh if row.log_index <= fresh[min(limit, len(fresh)) - 1].log_index]
        return Batch(rows, is_full=len(rows) >= limit)


def store_at(folder: Path, *, model: str = MODEL, dimension: int = DIMENSION) -> LanceStore:
    """Return a store that is not open yet."""
    return LanceStore(str(folder), model=model, dimension=dimension)


def write_documents_table(location: Path, text: str, store_id: str | None = None) -> None:
    """Write the table `documents` with one document, as 0.8.0 did. In a shared location its name ends with the `store_id`."""
    values = {
        "tenant": pa.array(["default"]),
        "namespace": pa.array([["ann"]]),
        "key": pa.array(["k"]),
        "value": pa.array([f'{{"text":"{text}"}}']),
        "text": pa.array([text]),
        "vector": pa.array([as_query(1)], pa.list_(pa.float32(), DIMENSION)),
        "version": pa.array([1]),
        "updated_at": pa.array([AT_MS], pa.timestamp("ms", "UTC")),
        "session_id": pa.array([namespace_session_id(["ann"])]),
        "record": pa.array([record_name("", "k")]),
        "message_id": pa.array([None], pa.string()),
        "cursor": pa.array([1]),
    }
    fields = [pa.field(name, column.type, metadata=UNCOMPRESSED) for name, column in values.items()]
    schema = pa.schema(fields, {"engram.format": "1", "engram.model": MODEL, "engram.dimension": str(DIMENSION)})
    table = location / ("documents.lance" if store_id is None else f"documents_{store_id}.lance")
    lance.write_dataset(pa.table(values, schema), table, data_storage_version="2.1")
    assert files_with(table, text)


def files_with(folder: Path, marker: str) -> list[Path]:
    """Return the files below `folder` that hold `marker`, in their contents, in their names or as a word of an index."""
    marker_bytes = marker.encode()
    return [
        path
        for path in sorted(folder.rglob("*"))
        if marker in path.name
        or (path.is_file() and (marker_bytes in path.read_bytes() or dictionary_has_word(path, marker)))
    ]


async def search_message_ids(store: LanceStore, scope: SearchScope, k: int = 1000) -> list[str]:
    """Return the sorted ids of all messages in `scope`. A message with two chunks appears twice."""
    return sorted(hit.message_id for hit in await store.search(as_query(1), scope, k))


class FixedMembers:
    """A cluster with the store ids `current`, which once also had `former`."""

    def __init__(self, current: set[str], former: Sequence[str] = ()) -> None:
        self._current = current
        self._former = former

    def list_store_ids(self) -> set[str]:
        return self._current

    async def sort_non_members(self, store_ids: Sequence[str]) -> tuple[list[str], list[str]]:
        others = [each for each in store_ids if each not in self._current]
        return [each for each in others if each in self._former], [each for each in others if each not in self._former]
