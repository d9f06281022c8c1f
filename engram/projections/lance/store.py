"""The long-term store: every message with its vectors in LanceDB, open to other tools. Only this package calls lancedb.

It follows the primary store and can be dropped at any time. Its cursor is not stored separately: it is
the highest `log_index` in the table. A batch is one commit of LanceDB, so rows and cursor cannot disagree, and
a crash at any point neither loses nor doubles a row.

Measured behaviour of LanceDB 0.40, and how it is handled here:

* `optimize()` reads the whole table as long as it has less than a million rows: 10 us a row. The feed spaces the
  calls by what they cost.
* It drops deleted rows from disk only where they are more than a tenth of a fragment, or the fragment has small
  neighbours. So an update first moves all other rows out of the fragments of what is deleted: then the delete removes
  whole files.
* Its reads buffer up to 2 GiB, and its threads keep what they freed: bounded in `lazy_import.py`.
* Importing it takes more than a second and 120 MB, so that happens here, in the store's own thread, when it opens.
"""

import asyncio
import logging
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from typing import Any, NamedTuple, ParamSpec, TypeVar

import numpy as np
import numpy.typing as npt

from engram.errors import ConfigError
from engram.projections.lance import rows as lance_rows
from engram.projections.lance.lazy_import import import_lancedb
from engram.projections.lance.removal import SWEEP_FAILED_MESSAGE, remove_rows, sweep_old_files
from engram.projections.lance.rows import (
    TABLE,
    HighestOrdinalCache,
    LanceErasure,
    SearchScope,
    StoredChunk,
    TableLocation,
    log_range_filter,
    sample_legacy_table,
)
from engram.projections.primary.rows import EmbeddedRow, EmbeddingSpace
from engram.util.allocator import trim_memory

INDEXED_COLUMN = "session_id"
INDEX_NAME = "session_id_idx"

INDEX_ROWS_MIN = 20_000
"""In larger tables a scan for one session costs more than 5 ms; with the bitmap index it stays at 5 ms."""

VERSION_RETENTION = timedelta(minutes=1)
"""Other tools may still read an old version that they opened; the first `optimize` after this time deletes it."""

ORDINAL_CACHE_COLUMNS = ("tenant", "session_id", "ordinal")

TRIM_ROWS = 20_000
"""Freed memory is returned to the system after this many new rows: without that the process would take 60 MB more."""

ERROR_CHARACTERS_MAX = 300

CACHE_BYTES = 16 * 1024 * 1024
"""Each of LanceDB's two caches, which would take gigabytes if there were enough rows; searches here are rare."""

STOP_TIMEOUT_S = 1.0
"""How long shutdown waits for LanceDB: merging a large table takes longer."""

P = ParamSpec("P")
T = TypeVar("T")

_log = logging.getLogger(__name__)


class LanceError(Exception):
    """The long-term store failed; opening it again and repeating the call is safe."""


class LanceHit(NamedTuple):
    """A chunk found by its vector."""

    session_id: str
    message_id: str
    chunk: int
    log_index: int
    similarity: float
    """Cosine, -1 to 1."""


class LanceStore:
    """A table under any URI that LanceDB takes. It must have no other writer: see `table_name.py`.

    All calls run in one thread of its own, one after the other; none blocks the event loop. Every failure of
    LanceDB is a LanceError, after which the store must be opened again.
    """

    def __init__(
        self,
        uri: str,
        *,
        model: str,
        dimension: int,
        accepts_other_space: bool = False,
        table: Callable[[], str] = lambda: TABLE,
        store_id: str | None = None,
    ) -> None:
        """`accepts_other_space`: an existing table with vectors of another model is used as it is, until `switch_space` changes it.

        `table` returns the table's name; it is called in the store's thread. `store_id` is that of the log which feeds it; None: any.
        """
        self._uri = uri
        self._get_table_name = table
        self._table_name = TABLE
        self._store_id = store_id
        self._accepts_other_space = accepts_other_space
        self.space = EmbeddingSpace(model, dimension)
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="engram-lance")
        self._lancedb: Any = None
        self._arrow: Any = None
        self._connection: Any = None
        self._table: Any = None
        self._is_stopped = self._is_swept = False
        self._highest_ordinals = HighestOrdinalCache()
        self._untrimmed_rows = 0
        self.cursor = 0
        """The table has every row whose vectors were logged at or below this index."""

    async def open(self, *, log_last_index: int) -> None:
        """Open or create the table, and find the cursor.

        A table that cannot be read, of another format or other columns, or ahead of `log_last_index`, so that it belongs to another
        log, is dropped: the cursor is 0 then.

        Raises:
            ConfigError: The table holds vectors of another model or dimension.
            LanceError: LanceDB failed.
        """
        await self._run_in_thread(self._open, log_last_index)

    async def add(self, rows: Sequence[EmbeddedRow]) -> None:
        """Add `rows` in one commit and move the cursor to the last one's `log_index`.

        They come in the order of that index and hold whole entries. A message that is there already with other
        vectors is replaced. Vectors of another model are left out: nothing could be compared with them.
        """
        await self._run_in_thread(self._add, rows)

    async def forget(self, erasures: Sequence[LanceErasure]) -> None:
        """Remove the rows of `erasures` from the table and from all of its files. Repeating it is cheap."""
        await self._run_in_thread(self._forget, erasures)

    async def optimize(self) -> None:
        """Merge small files, drop old versions, bring the index up to date; costs up to 10 us for each row."""
        await self._run_in_thread(self._optimize)

    async def search(self, vector: npt.NDArray[np.float32], scope: SearchScope, k: int) -> list[LanceHit]:
        """Return the `k` chunks of `scope` nearest to `vector`, best first; exact, it compares every row."""
        return await self._run_in_thread(self._search, vector, scope, k)

    async def read_range(self, after: int, up_to: int) -> list[StoredChunk]:
        """Return the rows with log indexes above `after`, up to and including `up_to`; scans that column of all rows."""
        return await self._run_in_thread(
            lambda: lance_rows.from_arrow_table(self._table.search().where(log_range_filter(after, up_to)).to_arrow())
        )

    async def sample_legacy_table(self) -> list[tuple[int, str, str, str]]:
        """Return log index, tenant, session and message of some rows of the table that 0.1.0 made here for all nodes."""
        return (
            []
            if self._table_name == TABLE
            else await self._run_in_thread(lambda: sample_legacy_table(self._connection, self._arrow))
        )

    async def drop_legacy_table(self) -> None:
        """Drop that table, if it is still there."""
        await self._run_in_thread(lambda: self._connection.drop_table(TABLE, ignore_missing=True))

    async def open_existing(self) -> str | None:
        """Open the existing table, and change nothing; return the reason if it cannot be read, else None."""
        return await self._run_in_thread(self._open_existing)

    async def count(self) -> int:
        """Return the number of rows."""
        return await self._run_in_thread(lambda: int(self._table.count_rows()))

    async def run_with_location(self, work: Callable[[TableLocation], T]) -> T:
        """Call `work` with the location of this table, in the store's thread, and return its result. The store must be open."""
        return await self._run_in_thread(lambda: work(self._table_location()))

    async def switch_space(self, space: EmbeddingSpace) -> None:
        """Drop the table and recreate it for another model: the cursor is 0. It need not be open."""
        self.space = space
        await self.clear()

    async def clear(self) -> None:
        """Drop the table and recreate it for this store's model: the cursor is 0. It need not be open."""
        await self._run_in_thread(self._clear)

    async def close(self) -> None:
        """Wait for the call in progress and release the table; `open` opens it again."""
        await self._run_in_thread(self._release_table)

    async def stop(self) -> None:
        """Close it and end its thread, for good.

        A call that takes longer than STOP_TIMEOUT_S is abandoned and ends with the process: each is one commit, which was
        either made or is made again. The import of the driver is not waited for: nothing is open before it ends.
        """
        self._is_stopped = True
        if self._lancedb is not None:
            try:
                await asyncio.wait_for(self.close(), STOP_TIMEOUT_S)
            except TimeoutError:
                _log.info("leaving a call of the long-term store unfinished")
        self._thread.shutdown(wait=False, cancel_futures=True)

    async def _run_in_thread(self, function: Callable[P, T], *arguments: P.args, **options: P.kwargs) -> T:
        loop = asyncio.get_running_loop()
        return await loop.run_in_executor(self._thread, lambda: _call_wrapping_errors(function, *arguments, **options))

    def _open(self, log_last_index: int) -> None:
        self._connect()
        if self._table_name not in self._connection.list_tables().tables:
            self._create_table()
            return
        try:
            self._table = self._connection.open_table(self._table_name)
            mismatch = lance_rows.describe_schema_mismatch(self._arrow, self._table.schema)
            self.cursor = 0 if mismatch else self._highest_log_index()
        except Exception as error:
            if not self._is_local():
                raise
            _log.warning("long-term store unreadable, rebuilding it", extra={"error": type(error).__name__})
            self._recreate_table()
            return
        if mismatch is not None:
            _log.warning("the table of the long-term store %s, rebuilding it", mismatch)
            self._recreate_table()
            return
        self._check_log_and_space(log_last_index)

    def _open_existing(self) -> str | None:
        self._connect()
        if self._table_name not in self._connection.list_tables().tables:
            return "it has no table yet"
        self._table = self._connection.open_table(self._table_name)
        mismatch = lance_rows.describe_schema_mismatch(self._arrow, self._table.schema)
        if mismatch is not None:
            return f"its table {mismatch}"
        metadata = self._metadata()
        stored_space = EmbeddingSpace(metadata["engram.model"], int(metadata["engram.dimension"]))
        if stored_space != self.space:
            return f"its vectors are of {stored_space.model}, {stored_space.dimension} dimensions"
        self.cursor = self._highest_log_index()
        return None

    def _metadata(self) -> dict[str, str]:
        return {key.decode(): value.decode() for key, value in (self._table.schema.metadata or {}).items()}

    def _check_log_and_space(self, log_last_index: int) -> None:
        metadata = self._metadata()
        if self.cursor > log_last_index or not self._matches_store_id(metadata):
            _log.warning("long-term store belongs to another log, rebuilding it", extra={"cursor": self.cursor})
            self._recreate_table()
            return
        model, dimension = metadata["engram.model"], int(metadata["engram.dimension"])
        if (model, dimension) != self.space:
            if self._table.count_rows() == 0:  # made before anything was written, and nothing can be lost
                self._recreate_table()
                return
            if self._accepts_other_space:
                self.space = EmbeddingSpace(model, dimension)
                return
            raise ConfigError(
                f"{self._uri} holds vectors of {model!r} with dimension {dimension}, but the embedder is "
                f"{self.space.model!r} with dimension {self.space.dimension}: stop the node and run `engram "
                "reembed`, or set the embedder back"
            )

    def _matches_store_id(self, metadata: Mapping[str, str]) -> bool:
        return self._store_id is None or metadata.get(lance_rows.STORE_ID_KEY, self._store_id) == self._store_id

    def _connect(self) -> None:
        self._release_table()
        self._table_name = self._get_table_name()
        self._lancedb, self._arrow = import_lancedb()
        if self._is_stopped:
            raise LanceError("the node stopped meanwhile")
        session = self._lancedb.Session(index_cache_size_bytes=CACHE_BYTES, metadata_cache_size_bytes=CACHE_BYTES)
        self._connection = self._lancedb.connect(self._uri, session=session)

    def _release_table(self) -> None:
        self._table = self._connection = None
        self._is_swept = False
        self._highest_ordinals = HighestOrdinalCache()
        self.cursor = 0

    def _create_table(self) -> None:
        columns = lance_rows.build_schema(self._arrow, self.space, self._store_id)
        self._table = self._connection.create_table(self._table_name, schema=columns)
        self._is_swept = True

    def _recreate_table(self) -> None:
        self._table = None
        self._highest_ordinals = HighestOrdinalCache()
        self.cursor = 0
        self._connection.drop_table(self._table_name)
        self._create_table()

    def _clear(self) -> None:
        self._connect()
        if self._table_name in self._connection.list_tables().tables:
            self._connection.drop_table(self._table_name)
        self._create_table()

    def _table_location(self) -> TableLocation:
        suffix = self._table_name.removeprefix(TABLE)
        return TableLocation(self._connection, self._arrow, suffix, self._store_id, self._is_local())

    def _is_local(self) -> bool:
        """Return whether the table is on a local disk, so that a read error cannot be a network failure."""
        return "://" not in self._uri or self._uri.startswith("file:")

    def _highest_log_index(self) -> int:
        column = self._table.search().select(["log_index"]).to_arrow()["log_index"]
        return self._arrow.compute.max(column).as_py() or 0

    def _add(self, rows: Sequence[EmbeddedRow]) -> None:
        in_space = [row for row in rows if self.space.contains(row)]
        if in_space:
            self._remove_replaced_rows(in_space)
            self._table.add(lance_rows.to_arrow_table(self._arrow, self._table.schema, in_space))
            self._highest_ordinals.record_written(in_space)
            self._trim_memory_if_due(len(in_space))
        self.cursor = rows[-1].log_index

    def _remove_replaced_rows(self, rows: Sequence[EmbeddedRow]) -> None:
        """Delete older rows of these messages, if any; most calls need no read."""
        if uncached := self._highest_ordinals.uncached_rows(rows):
            lowest = min(row.ordinal for row in uncached)
            stored = self._select_columns(lance_rows.min_ordinal_filter(uncached, lowest), *ORDINAL_CACHE_COLUMNS)
            self._highest_ordinals.load_from_table(
                uncached, zip(*(stored[name] for name in ORDINAL_CACHE_COLUMNS), strict=True), lowest
            )
        if possibly_stored := self._highest_ordinals.possibly_stored_rows(rows):
            self._remove_rows(self._find_message_row_ids(possibly_stored))

    def _trim_memory_if_due(self, rows: int) -> None:
        self._untrimmed_rows += rows
        if self._untrimmed_rows >= TRIM_ROWS:
            self._untrimmed_rows = 0
            trim_memory()

    def _find_message_row_ids(self, rows: Sequence[EmbeddedRow]) -> list[int]:
        message_keys = {(row.tenant, row.session_id, row.message_id) for row in rows}
        stored = self._select_columns(lance_rows.messages_filter(rows), "tenant", "session_id", "message_id")
        keys = zip(stored["tenant"], stored["session_id"], stored["message_id"], strict=True)
        return [row_id for key, row_id in zip(keys, stored["_rowid"], strict=True) if key in message_keys]

    def _select_columns(self, where: str, *columns: str) -> dict[str, list[Any]]:
        query = self._table.search().where(where).select(list(columns)).with_row_id(True)  # noqa: FBT003  its only parameter
        return query.to_arrow().to_pydict()  # type: ignore[no-any-return]

    def _remove_rows(self, row_ids: Sequence[int]) -> None:
        if row_ids:
            remove_rows(self._table, row_ids, "chunk")
            self._is_swept = False

    def _forget(self, erasures: Sequence[LanceErasure]) -> None:
        erasures = [erasure for erasure in erasures if erasure.record is None]
        row_ids = self._select_columns(lance_rows.erasures_filter(erasures), "chunk")["_rowid"] if erasures else []
        if not row_ids and self._is_swept:
            return
        if self._is_indexed():
            self._table.drop_index(INDEX_NAME)
        self._remove_rows(row_ids)
        self._sweep_old_files()
        self._create_index_if_large()

    def _sweep_old_files(self) -> None:
        if not sweep_old_files(self._table):
            raise LanceError(SWEEP_FAILED_MESSAGE)
        self._is_swept = True

    def _optimize(self) -> None:
        self._create_index_if_large()
        self._table.optimize(cleanup_older_than=VERSION_RETENTION)
        trim_memory()

    def _create_index_if_large(self) -> None:
        if not self._is_indexed() and self._table.count_rows() >= INDEX_ROWS_MIN:
            self._table.create_index(INDEXED_COLUMN, config=self._lancedb.index.Bitmap(), name=INDEX_NAME)

    def _is_indexed(self) -> bool:
        return any(index.name == INDEX_NAME for index in self._table.list_indices())

    def _search(self, vector: npt.NDArray[np.float32], scope: SearchScope, k: int) -> list[LanceHit]:
        columns = ["session_id", "message_id", "chunk", "log_index"]
        query = self._table.search(vector, vector_column_name="vector").distance_type("cosine")
        filtered = query.where(lance_rows.scope_filter(scope), prefilter=True).limit(k).select([*columns, "_distance"])
        return [
            LanceHit(hit["session_id"], hit["message_id"], hit["chunk"], hit["log_index"], 1.0 - hit["_distance"])
            for hit in filtered.to_arrow().to_pylist()
        ]


def _call_wrapping_errors(function: Callable[P, T], *arguments: P.args, **options: P.kwargs) -> T:
    try:
        return function(*arguments, **options)
    except (ConfigError, LanceError):
        raise
    except BaseException as error:
        # RuntimeError, ValueError, OSError or, when its Rust code panics, a BaseException: the feed opens the store again.
        raise LanceError(f"{type(error).__name__}: {str(error)[:ERROR_CHARACTERS_MAX]}") from error
