"""What LanceDB holds of documents: the columns of their table, and the filters that find rows in it."""

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Any, Final, NamedTuple

import numpy as np

from engram.disk.batches import Batch
from engram.projections.lance.rows import STORE_ID_KEY, UNCOMPRESSED, LanceErasure, in_list_filter, quote_sql_string
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.record_queries import documents_changed_after
from engram.projections.primary.rows import DocumentRow, EmbeddingSpace, RecordRow
from engram.session_ids import parse_namespace_labels

TABLE: Final = "documents"

FORMAT: Final = "1"
"""Raised when the columns change their names or meaning; a table of another format is rebuilt."""

KEY_COLUMNS: Final = ("tenant", "session_id", "record")
"""The columns that tell documents apart."""

SIMILARITY_MIN: Final = 0.999
"""The lowest similarity between two vectors of the same text that were computed on different processors."""


class DocumentSearchData(NamedTuple):
    """The search text and vector of each of some documents, in their order."""

    space: EmbeddingSpace
    texts: Sequence[str]
    """Empty: the document is not searched."""
    vectors: Sequence[bytes | None]
    """Little-endian float16 of length one; None for a text without a word."""


type SearchDataBuilder = Callable[[Sequence[RecordRow]], DocumentSearchData]
"""Returns the search texts and vectors of documents. It may be called from any thread."""


class StoredDocument(NamedTuple):
    """A row of the table."""

    tenant: str
    session_id: str
    record: str
    namespace: Sequence[str]
    key: str
    value: str
    text: str
    message_id: str | None
    updated_at_ms: int
    version: int
    vector: bytes | None

    @property
    def identity(self) -> tuple[str, str, str]:
        """Which document it is, whatever its version."""
        return self.tenant, self.session_id, self.record


async def read_changed_documents(source: PrimaryReads, cursor: int, limit: int) -> Batch[DocumentRow]:
    """Return documents of the primary store that changed after a log index, in log order; an entry is never cut."""
    return await source.run_query(partial(documents_changed_after, cursor=cursor, limit=limit))


def to_stored_documents(rows: Sequence[DocumentRow], search_data: DocumentSearchData) -> list[StoredDocument]:
    """Return the rows that LanceDB should have for documents of the primary store."""
    return [
        StoredDocument(
            tenant=row.tenant,
            session_id=row.session_id,
            record=row.record.name,
            namespace=parse_namespace_labels(row.session_id) or (),
            key=row.record.key,
            value=row.record.value,
            text=text,
            message_id=row.record.message_id,
            updated_at_ms=row.record.at_ms,
            version=row.record.log_index,
            vector=vector,
        )
        for row, text, vector in zip(rows, search_data.texts, search_data.vectors, strict=True)
    ]


def build_schema(arrow: Any, space: EmbeddingSpace, store_id: str | None) -> Any:
    """Return the table's columns; its metadata has the format, the model, the dimension and the store id of the log."""
    text = arrow.string()
    fields = [
        arrow.field("tenant", text, nullable=False),
        arrow.field("namespace", arrow.list_(text), nullable=False),
        arrow.field("key", text, nullable=False),
        arrow.field("value", text, nullable=False),
        arrow.field("text", text, nullable=False),
        arrow.field("vector", arrow.list_(arrow.float32(), space.dimension)),
        arrow.field("version", arrow.int64(), nullable=False),
        arrow.field("updated_at", arrow.timestamp("ms", "UTC"), nullable=False),
        arrow.field("session_id", text, nullable=False),
        arrow.field("record", text, nullable=False),
        arrow.field("message_id", text),
        arrow.field("cursor", arrow.int64(), nullable=False),
    ]
    return arrow.schema(
        [field.with_metadata(UNCOMPRESSED) for field in fields],
        metadata={
            "engram.format": FORMAT,
            "engram.model": space.model,
            "engram.dimension": str(space.dimension),
            **({} if store_id is None else {STORE_ID_KEY: store_id}),
        },
    )


def to_arrow_table(arrow: Any, columns: Any, rows: Sequence[StoredDocument], cursor: int) -> Any:
    """Return `rows` as an Arrow table with the columns of `build_schema`."""
    values = {name: [getattr(row, name) for row in rows] for name in StoredDocument._fields if name != "updated_at_ms"}
    values["updated_at"] = [row.updated_at_ms for row in rows]
    values["vector"] = [None if row.vector is None else np.frombuffer(row.vector, "<f2") for row in rows]
    values["cursor"] = [cursor] * len(rows)
    arrays = [arrow.array(values[field.name], field.type) for field in columns]
    return arrow.Table.from_arrays(arrays, schema=columns)


def from_arrow_table(rows: Any) -> list[StoredDocument]:
    """Return the rows of an Arrow table with the columns of `build_schema`."""
    columns = {name: rows[name].to_pylist() for name in rows.column_names if name not in {"updated_at", "cursor"}}
    columns["updated_at_ms"] = rows["updated_at"].cast("int64").to_pylist()
    columns["namespace"] = [tuple(labels) for labels in columns["namespace"]]
    columns["vector"] = [None if each is None else np.array(each, "<f2").tobytes() for each in columns["vector"]]
    return [StoredDocument(*values) for values in zip(*(columns[name] for name in StoredDocument._fields), strict=True)]


def differing_fields(actual: StoredDocument, expected: StoredDocument) -> list[str]:
    """Return the names of the fields in which two rows differ. The last bits of a vector depend on the processor."""
    fields = zip(StoredDocument._fields, actual, expected, strict=True)
    names = [name for name, one, other in fields if name != "vector" and one != other]
    return names if _vectors_match(actual.vector, expected.vector) else [*names, "vector"]


def _vectors_match(one: bytes | None, other: bytes | None) -> bool:
    if one is None or other is None or len(one) != len(other):
        return one == other
    first, second = (np.frombuffer(vector, "<f2").astype("<f4") for vector in (one, other))
    return bool(first @ second >= SIMILARITY_MIN)


def documents_filter(rows: Iterable[DocumentRow]) -> str:
    """Return a filter for all rows of some documents, and of some with the same keys in other namespaces."""
    return in_list_filter("record", {row.record.name for row in rows})


def erasures_filter(erasures: Iterable[LanceErasure]) -> str:
    """Return the filter for the rows to delete for any of `erasures`."""
    return " OR ".join(f"({_erasure_filter(erasure)})" for erasure in erasures)


def _erasure_filter(erasure: LanceErasure) -> str:
    parts = [
        f"tenant = {quote_sql_string(erasure.tenant)}",
        f"session_id = {quote_sql_string(erasure.session_id)}",
        f"version <= {erasure.up_to_index}",
    ]
    if erasure.message_id is not None:
        parts.append(f"message_id = {quote_sql_string(erasure.message_id)}")
    if erasure.record is not None:
        parts.append(f"record = {quote_sql_string(erasure.record)}")
    return " AND ".join(parts)
