"""The table `documents`, beside that of the messages: each document with its present value, in one row.

It is made for the first document. The cursor is the highest one in its rows, and is written in one commit with them. Rows are removed
from all files also when they are replaced, so a deletion need not ask what older files hold of a document.
"""

import logging
from collections.abc import Sequence
from typing import Any, Final, NamedTuple

from engram.projections.lance import document_rows
from engram.projections.lance.document_rows import SearchDataBuilder, StoredDocument
from engram.projections.lance.removal import SWEEP_FAILED_MESSAGE, remove_rows, sweep_old_files
from engram.projections.lance.rows import STORE_ID_KEY, LanceErasure, TableLocation
from engram.projections.lance.store import VERSION_RETENTION, LanceError, LanceStore
from engram.projections.primary.rows import DocumentRow, EmbeddingSpace

REWRITE_COLUMN: Final = "version"
"""A column to name when rows are rewritten as they are."""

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
        self._table: Any = None
        self._is_swept = False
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

    async def optimize(self) -> None:
        """Merge small files, and drop old versions; costs up to 10 us for each row."""
        await self._lance.run_with_location(lambda _: self._table.optimize(cleanup_older_than=VERSION_RETENTION))

    async def clear(self) -> None:
        """Drop the table."""
        await self._lance.run_with_location(self._drop_table)

    async def count(self) -> int:
        """Return the number of documents."""
        return await self._lance.run_with_location(
            lambda _: 0 if self._table is None else int(self._table.count_rows())
        )

    async def read_range(self, after: int, up_to: int) -> list[StoredDocument]:
        """Return the rows with versions above `after`, up to and including `up_to`; scans that column of all rows."""
        where = f"version > {after} AND version <= {up_to}"
        return await self._lance.run_with_location(
            lambda _: (
                []
                if self._table is None
                else document_rows.from_arrow_table(self._table.search().where(where).to_arrow())
            )
        )

    def _open(self, location: TableLocation, log_last_index: int) -> None:
        try:
            mismatch = self._open_existing(location)
        except Exception as error:
            if not location.is_local:
                raise
            mismatch = f"is unreadable: {type(error).__name__}"
        if mismatch is None and self.cursor > log_last_index:
            mismatch = "belongs to another log"
        if mismatch is not None:
            _log.warning("the table of documents in the long-term store %s, rebuilding it", mismatch)
            self._drop_table(location)

    def _open_existing(self, location: TableLocation) -> str | None:
        self._close()
        name = _table_name(location)
        if name not in location.connection.list_tables().tables:
            return None
        table = location.connection.open_table(name)
        if (mismatch := _describe_schema_mismatch(location, table.schema)) is not None:
            return mismatch
        cursors = table.search().select(["cursor"]).to_arrow()["cursor"]
        self._table, self.cursor = table, location.arrow.compute.max(cursors).as_py() or 0
        return None

    def _close(self) -> None:
        self._table = None
        self._is_swept = False
        self.cursor = 0

    def _drop_table(self, location: TableLocation) -> None:
        self._close()
        location.connection.drop_table(_table_name(location), ignore_missing=True)

    def _add(self, location: TableLocation, rows: Sequence[DocumentRow], cursor: int) -> None:
        assert self.describe is not None, "writing documents requires `describe`"
        search_data = self.describe([row.record for row in rows])
        if self._table is None:
            columns = document_rows.build_schema(location.arrow, search_data.space, location.store_id)
            self._table = location.connection.create_table(_table_name(location), schema=columns)
        elif _read_embedding_space(self._table.schema) != search_data.space:
            self._drop_table(location)  # the cursor is 0 again: the feed goes on from there
            return
        else:
            self._remove_rows([version.row_id for version in self._find_stored_versions(rows)])
        stored = document_rows.to_stored_documents(rows, search_data)
        self._table.add(document_rows.to_arrow_table(location.arrow, self._table.schema, stored, cursor))
        self.cursor = cursor

    def _find_outdated(self, rows: Sequence[DocumentRow], before_ms: int) -> list[DocumentRow]:
        old = {version.identity for version in self._find_stored_versions(rows) if version.updated_at_ms < before_ms}
        return [row for row in rows if _document_identity(row) in old]

    def _find_stored_versions(self, rows: Sequence[DocumentRow]) -> list[_StoredVersion]:
        """Return what the table has of some documents."""
        query = (
            self._table.search()
            .where(document_rows.documents_filter(rows))
            .select([*document_rows.KEY_COLUMNS, "updated_at"])
        )
        matches = query.with_row_id(True).to_arrow()  # noqa: FBT003  its only parameter
        columns = [matches[name].to_pylist() for name in document_rows.KEY_COLUMNS]
        times = matches["updated_at"].cast("int64").to_pylist()
        identities = set(map(_document_identity, rows))
        versions = map(_StoredVersion, matches["_rowid"].to_pylist(), zip(*columns, strict=True), times)
        return [version for version in versions if version.identity in identities]

    def _remove_rows(self, row_ids: Sequence[int]) -> None:
        if row_ids:
            remove_rows(self._table, row_ids, REWRITE_COLUMN)
            self._is_swept = False

    def _forget(self, erasures: Sequence[LanceErasure]) -> None:
        query = self._table.search().where(document_rows.erasures_filter(erasures)).select([REWRITE_COLUMN])
        row_ids = query.with_row_id(True).to_arrow()["_rowid"].to_pylist()  # noqa: FBT003  its only parameter
        if not row_ids and self._is_swept:
            return
        self._remove_rows(row_ids)
        if not sweep_old_files(self._table):
            raise LanceError(SWEEP_FAILED_MESSAGE)
        self._is_swept = True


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
        document_rows.build_schema(location.arrow, _read_embedding_space(columns), location.store_id)
    ):
        return "has other columns"
    return None
