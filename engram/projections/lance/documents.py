"""The table `documents`, beside that of the messages: each document with its present value, in one row.

It is made for the first document. The cursor is the highest one in its rows, and is written in one commit with them. Rows are removed
from all files also when they are replaced, so a deletion need not ask what older files hold of a document.
"""

import logging
from collections.abc import Sequence
from typing import Any, Final, NamedTuple

from engram.projections.lance import document_rows
from engram.projections.lance.document_rows import Describe, StoredDocument
from engram.projections.lance.removal import UNSWEPT, remove, sweep
from engram.projections.lance.rows import STORE, LanceErasure, Place
from engram.projections.lance.store import VERSIONS_KEPT, LanceError, LanceStore
from engram.projections.primary.rows import DocumentRow, Space

UNCHANGED: Final = "version"
"""A column to name when rows are rewritten as they are."""

_log = logging.getLogger(__name__)


class _Version(NamedTuple):
    """The stored version of a document."""

    row_id: int
    identity: tuple[str, str, str]
    updated_at_ms: int


class DocumentTable:
    """The table beside that of `lance`, which must be open. Calls are made one after the other, in the thread of that store.

    Every failure of LanceDB is a LanceError, after which both must be opened again.
    """

    def __init__(self, lance: LanceStore, describe: Describe | None) -> None:
        """`describe` returns the search data of documents; without it none can be written."""
        self._lance = lance
        self.describe = describe
        self._table: Any = None
        self._is_swept = False
        self.cursor = 0
        """The table has every document that was stable at this log index."""

    @property
    def is_there(self) -> bool:
        """Whether there is a table."""
        return self._table is not None

    async def open(self, *, log_last_index: int) -> None:
        """Open the table if there is one; drop one that cannot be read, is of another format, or belongs to another log."""
        await self._lance.beside(lambda place: self._open(place, log_last_index))

    async def look(self) -> str | None:
        """Open the table if there is one, and change nothing; return the reason if it cannot be compared, else None."""
        return await self._lance.beside(self._look)

    async def add(self, rows: Sequence[DocumentRow], cursor: int) -> None:
        """Write documents in place of their earlier versions, and move the cursor. The first ones make the table."""
        await self._lance.beside(lambda place: self._add(place, rows, cursor))

    async def outdated(self, rows: Sequence[DocumentRow], before_ms: int) -> list[DocumentRow]:
        """Return those of `rows` of which the table has a version from before `before_ms`."""
        return await self._lance.beside(lambda _: self._outdated(rows, before_ms))

    async def forget(self, erasures: Sequence[LanceErasure]) -> None:
        """Remove the rows of `erasures` from the table and from all of its files. Repeating it is cheap."""
        if self._table is not None:
            await self._lance.beside(lambda _: self._forget(erasures))

    async def optimize(self) -> None:
        """Merge small files, and drop old versions; costs up to 10 us for each row."""
        await self._lance.beside(lambda _: self._table.optimize(cleanup_older_than=VERSIONS_KEPT))

    async def clear(self) -> None:
        """Drop the table."""
        await self._lance.beside(self._drop)

    async def count(self) -> int:
        """Return the number of documents."""
        return await self._lance.beside(lambda _: 0 if self._table is None else int(self._table.count_rows()))

    async def kept(self, after: int, up_to: int) -> list[StoredDocument]:
        """Return the rows with versions above `after`, up to and including `up_to`; scans that column of all rows."""
        where = f"version > {after} AND version <= {up_to}"
        return await self._lance.beside(
            lambda _: [] if self._table is None else document_rows.found(self._table.search().where(where).to_arrow())
        )

    def _open(self, place: Place, log_last_index: int) -> None:
        try:
            misfit = self._look(place)
        except Exception as error:
            if not place.is_local:
                raise
            misfit = f"is unreadable: {type(error).__name__}"
        if misfit is None and self.cursor > log_last_index:
            misfit = "belongs to another log"
        if misfit is not None:
            _log.warning("the table of documents in the long-term store %s, rebuilding it", misfit)
            self._drop(place)

    def _look(self, place: Place) -> str | None:
        self._close()
        name = _name(place)
        if name not in place.connection.list_tables().tables:
            return None
        table = place.connection.open_table(name)
        if (misfit := _misfit(place, table.schema)) is not None:
            return misfit
        cursors = table.search().select(["cursor"]).to_arrow()["cursor"]
        self._table, self.cursor = table, place.arrow.compute.max(cursors).as_py() or 0
        return None

    def _close(self) -> None:
        self._table = None
        self._is_swept = False
        self.cursor = 0

    def _drop(self, place: Place) -> None:
        self._close()
        place.connection.drop_table(_name(place), ignore_missing=True)

    def _add(self, place: Place, rows: Sequence[DocumentRow], cursor: int) -> None:
        assert self.describe is not None, "writing documents requires `describe`"
        searched = self.describe([row.record for row in rows])
        if self._table is None:
            columns = document_rows.schema(place.arrow, searched.space, place.store_id)
            self._table = place.connection.create_table(_name(place), schema=columns)
        elif _space(self._table.schema) != searched.space:
            self._drop(place)  # the cursor is 0 again: the feed goes on from there
            return
        else:
            self._remove([version.row_id for version in self._versions(rows)])
        stored = document_rows.stored(rows, searched)
        self._table.add(document_rows.table(place.arrow, self._table.schema, stored, cursor))
        self.cursor = cursor

    def _outdated(self, rows: Sequence[DocumentRow], before_ms: int) -> list[DocumentRow]:
        old = {version.identity for version in self._versions(rows) if version.updated_at_ms < before_ms}
        return [row for row in rows if _identity(row) in old]

    def _versions(self, rows: Sequence[DocumentRow]) -> list[_Version]:
        """Return what the table has of some documents."""
        query = self._table.search().where(document_rows.of_documents(rows)).select([*document_rows.KEY, "updated_at"])
        found = query.with_row_id(True).to_arrow()  # noqa: FBT003  its only parameter
        columns = [found[name].to_pylist() for name in document_rows.KEY]
        times = found["updated_at"].cast("int64").to_pylist()
        wanted = set(map(_identity, rows))
        there = map(_Version, found["_rowid"].to_pylist(), zip(*columns, strict=True), times)
        return [version for version in there if version.identity in wanted]

    def _remove(self, row_ids: Sequence[int]) -> None:
        if row_ids:
            remove(self._table, row_ids, UNCHANGED)
            self._is_swept = False

    def _forget(self, erasures: Sequence[LanceErasure]) -> None:
        query = self._table.search().where(document_rows.to_forget(erasures)).select([UNCHANGED])
        row_ids = query.with_row_id(True).to_arrow()["_rowid"].to_pylist()  # noqa: FBT003  its only parameter
        if not row_ids and self._is_swept:
            return
        self._remove(row_ids)
        if not sweep(self._table):
            raise LanceError(UNSWEPT)
        self._is_swept = True


def _identity(row: DocumentRow) -> tuple[str, str, str]:
    return row.tenant, row.session_id, row.record.name


def _name(place: Place) -> str:
    return document_rows.TABLE + place.suffix


def _space(columns: Any) -> Space:
    return Space(columns.metadata[b"engram.model"].decode(), int(columns.metadata[b"engram.dimension"]))


def _misfit(place: Place, columns: Any) -> str | None:
    """Return how a table with `columns` differs from one of this version and this log; None if it does not."""
    metadata = {key.decode(): value.decode() for key, value in (columns.metadata or {}).items()}
    if metadata.get("engram.format") != document_rows.FORMAT:
        return f"is of format {metadata.get('engram.format')}, not {document_rows.FORMAT}"
    if place.store_id is not None and metadata.get(STORE) != place.store_id:
        return "belongs to another log"
    if not columns.equals(document_rows.schema(place.arrow, _space(columns), place.store_id)):
        return "has other columns"
    return None
