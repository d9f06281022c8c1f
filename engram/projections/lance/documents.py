"""The table `documents`, beside that of the messages: each document with its present value, in one row.

It is made for the first document. The cursor is the highest one in its rows, and is written in one commit with them. Rows are removed
from all files also when they are replaced, so a deletion need not ask what older files hold of a document.
"""

import logging
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from engram.projections.lance import document_rows
from engram.projections.lance.document_rows import SearchDataBuilder, StoredDocument
from engram.projections.lance.rows import STORE_ID_KEY, LanceErasure, TableLocation, find_erased_rows, quote_sql_string
from engram.projections.lance.store import LanceStore
from engram.projections.lance.table import LanceTable
from engram.projections.primary.rows import DocumentRow, EmbeddingSpace

_log = logging.getLogger(__name__)


class _StoredVersion(NamedTuple):
    """The stored version of a document."""

    row_id: int
    identity: tuple[str, str, str]
    updated_at_ms: int


class DocumentTable:
    """The table beside that of `lance`, which must be open. Calls are made one after the other, in the thread of that store.

    Every failure of LanceDB is a LanceError, after which both must be opened again.
    """

    def __init__(self, lance: LanceStore, describe: SearchDataBuilder | None) -> None:
        """`describe` returns the search data of documents; without it none can be written."""
        self._lance = lance
        self.describe = describe
        self._table: LanceTable | None = None
        self.cursor = 0
        """The table has every document that was stable at this log index."""

    @property
    def exists(self) -> bool:
        """Whether there is a table."""
        return self._table is not None

    async def open(self, *, log_last_index: int) -> None:
        """Open the table if there is one; drop one that cannot be read, is of another format, or belongs to another log."""
        await self._lance.run_with_location(lambda location: self._open(location, log_last_index))

    async def open_existing(self) -> str | None:
        """Open the table if there is one, and change nothing; return the reason if it cannot be compared, else None."""
        return await self._lance.run_with_location(self._open_existing)

    async def add(self, rows: Sequence[DocumentRow], cursor: int) -> None:
        """Write documents in place of their earlier versions, and move the cursor. The first ones make the table."""
        await self._lance.run_with_location(lambda location: self._add(location, rows, cursor))

    async def find_outdated(self, rows: Sequence[DocumentRow], before_ms: int) -> list[DocumentRow]:
        """Return those of `rows` of which the table has a version from before `before_ms`."""
        return await self._lance.run_with_location(lambda _: self._find_outdated(rows, before_ms))

    async def forget(self, erasures: Sequence[LanceErasure]) -> None:
        """Remove the rows of `erasures` from the table and from all of its files. Repeating it is cheap."""
        if self._table is not None:
            await self._lance.run_with_location(lambda _: self._forget(erasures))

    async def find_sessions(self, tenant: str, up_to: int) -> Mapping[str, int]:
        """Return a tenant's namespaces that have rows up to a log index, each with its lowest one; scans all rows."""
        where = f"tenant = {quote_sql_string(tenant)} AND version <= {up_to}"
        return await self._lance.run_with_location(
            lambda _: {} if self._table is None else self._table.find_sessions("version", where)
        )

    async def optimize(self) -> None:
        """Merge small files, split large ones, and drop old versions."""
        if self._table is not None:
            await self._lance.run_with_location(lambda _: self._optimize())

    async def clear(self) -> None:
        """Drop the table."""
        await self._lance.run_with_location(self._drop_table)

    async def count(self) -> int:
        """Return the number of documents."""
        return await self._lance.run_with_location(
            lambda _: 0 if self._table is None else int(self._table.dataset.count_rows())
        )

    async def read_range(self, after: int, up_to: int) -> tuple[list[StoredDocument], int]:
        """Return the rows and the end that `LanceTable.read_range` does; scans the versions of all rows."""

        def read(_: TableLocation) -> tuple[list[StoredDocument], int]:
            if self._table is None:
                return [], up_to
            rows, end = self._table.read_range("version", after, up_to)
            return document_rows.from_arrow_table(rows), end

        return await self._lance.run_with_location(read)

    def _open(self, location: TableLocation, log_last_index: int) -> None:
        try:
            mismatch = self._open_existing(location)
        except Exception as error:
            if not location.database.is_local:
                raise
            mismatch = f"is unreadable: {type(error).__name__}"
        if mismatch is None and self.cursor > log_last_index:
            mismatch = "belongs to another log"
        if mismatch is not None:
            _log.warning("the table of documents in the long-term store %s, rebuilding it", mismatch)
        if mismatch is not None or (self._table is None and location.database.is_local):  # a crash may have left files
            self._drop_table(location)

    def _open_existing(self, location: TableLocation) -> str | None:
        self._close()
        table = location.database.open_table(_table_name(location))
        if table is None:
            return None
        if (mismatch := _describe_schema_mismatch(location, table.schema)) is not None:
            return mismatch
        cursors = table.select(["cursor"], None)["cursor"]
        self._table, self.cursor = table, location.database.arrow.compute.max(cursors).as_py() or 0
        return None

    def _close(self) -> None:
        self._table = None
        self.cursor = 0

    def _drop_table(self, location: TableLocation) -> None:
        self._close()
        location.database.drop_table(_table_name(location))

    def _add(self, location: TableLocation, rows: Sequence[DocumentRow], cursor: int) -> None:
        assert self.describe is not None, "writing documents requires `describe`"
        search_data = self.describe([row.record for row in rows])
        if self._table is None:
            columns = document_rows.build_schema(location.database.arrow, search_data.space, location.store_id)
            self._table = location.database.create_table(_table_name(location), columns)
        elif _read_embedding_space(self._table.schema) != search_data.space:
            self._drop_table(location)  # the cursor is 0 again: the feed goes on from there
            return
        else:
            self._table.remove([version.row_id for version in self._find_stored_versions(rows)])
        stored = document_rows.to_stored_documents(rows, search_data)
        self._table.append(document_rows.to_arrow_table(location.database.arrow, self._table.schema, stored, cursor))
        self.cursor = cursor

    def _find_outdated(self, rows: Sequence[DocumentRow], before_ms: int) -> list[DocumentRow]:
        old = {version.identity for version in self._find_stored_versions(rows) if version.updated_at_ms < before_ms}
        return [row for row in rows if _document_identity(row) in old]

    def _find_stored_versions(self, rows: Sequence[DocumentRow]) -> list[_StoredVersion]:
        """Return what the table has of some documents."""
        assert self._table is not None
        matches = self._table.select([*document_rows.KEY_COLUMNS, "updated_at"], document_rows.documents_filter(rows))
        columns = [matches[name].to_pylist() for name in document_rows.KEY_COLUMNS]
        times = matches["updated_at"].cast("int64").to_pylist()
        identities = set(map(_document_identity, rows))
        versions = map(_StoredVersion, matches["_rowid"].to_pylist(), zip(*columns, strict=True), times, strict=True)
        return [version for version in versions if version.identity in identities]

    def _forget(self, erasures: Sequence[LanceErasure]) -> None:
        assert self._table is not None
        self._table.drop_indexes()
        self._table.remove(find_erased_rows(self._table, erasures, document_rows.erasures_filter(erasures)))
        self._table.sweep()

    def _optimize(self) -> None:
        assert self._table is not None
        self._table.compact()
        self._table.drop_old_versions()


def _document_identity(row: DocumentRow) -> tuple[str, str, str]:
    return row.tenant, row.session_id, row.record.name


def _table_name(location: TableLocation) -> str:
    return document_rows.TABLE + location.suffix


def _read_embedding_space(columns: Any) -> EmbeddingSpace:
    return EmbeddingSpace(columns.metadata[b"engram.model"].decode(), int(columns.metadata[b"engram.dimension"]))


def _describe_schema_mismatch(location: TableLocation, columns: Any) -> str | None:
    """Return how a table with `columns` differs from one of this version and this log; None if it does not."""
    metadata = {key.decode(): value.decode() for key, value in (columns.metadata or {}).items()}
    if metadata.get("engram.format") != document_rows.FORMAT:
        return f"is of format {metadata.get('engram.format')}, not {document_rows.FORMAT}"
    if location.store_id is not None and metadata.get(STORE_ID_KEY) != location.store_id:
        return "belongs to another log"
    if not columns.equals(
        document_rows.build_schema(location.database.arrow, _read_embedding_space(columns), location.store_id)
    ):
        return "has other columns"
    return None
