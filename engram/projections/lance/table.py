"""A table of LanceDB, kept in small fragments, so that removing a row from every file rewrites only its fragment.

LanceDB's own `delete` only marks rows, and its `optimize` then rewrites whole indexes. Neither is used. Instead Lance, the
library below it, is told which fragments to write and which to drop. Searches go through LanceDB.
"""

import logging
import math
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple

import numpy as np

from engram.disk import batches
from engram.disk import files as disk
from engram.projections.lance.lazy_import import import_lancedb
from engram.util.allocator import trim_memory
from engram.util.cache_sizes import CACHE_SIZES

FRAGMENT_BYTES: Final = 2 * 1024 * 1024
"""The size up to which fragments are written: about 1 700 short messages. Those below half of it are merged, those above twice are split."""

FRAGMENT_BITS: Final = 32
"""A row id is the number of the row's fragment and, in this many lower bits, its offset in the fragment."""

FILE_FORMAT: Final = "2.1"
"""Of new tables. Named, so that a newer library does not write files that the readers' versions cannot read."""

VERSION_RETENTION: Final = timedelta(minutes=1)
"""Other tools may still read an old version that they opened; it is deleted after this time, or with the next erasure."""

SCAN_ROWS: Final = 4096
"""Rows of a batch where only short columns are read."""

RANGE_BATCHES: Final = 4
"""One batch of the read models takes less room here than this many, with the rest of its last entry and vectors of twice the size."""

METADATA_CACHE_BYTES: Final = CACHE_SIZES["lance_metadata"].bytes_max
INDEX_CACHE_BYTES: Final = CACHE_SIZES["lance_indexes"].bytes_max
"""Lance's two caches, which would take gigabytes if there were enough rows."""

_OWNER_COLUMNS: Final = ("tenant", "session_id", "user_id")

_log = logging.getLogger(__name__)


class Fragment(NamedTuple):
    """A part of a table with a file of its own. It never changes."""

    fragment_id: int
    rows: int
    size_bytes: int
    has_marked_rows: bool
    """Whether it has rows that are only marked as deleted: an earlier version of engram was killed while it removed them."""

    @property
    def is_small(self) -> bool:
        """Whether it waits to be merged with others."""
        return self.size_bytes < FRAGMENT_BYTES // 2

    @property
    def needs_rewriting(self) -> bool:
        """Whether it is as earlier versions of engram left them."""
        return self.has_marked_rows or (self.size_bytes > 2 * FRAGMENT_BYTES and self.rows > 1)


def parse_local_path(uri: str) -> Path | None:
    """Return the path of a folder or a `file:` URI; None for a location that is not on a local disk."""
    if uri.startswith("file:"):
        return disk.parse_file_uri(uri)
    return None if "://" in uri else Path(uri)


class Database(NamedTuple):
    """A folder or URI with tables, and the libraries through which they are reached."""

    uri: str
    lance: Any
    arrow: Any

    @property
    def is_local(self) -> bool:
        """Whether the tables are on a local disk, so that a read error cannot be a network failure."""
        return parse_local_path(self.uri) is not None

    def open_table(self, name: str) -> LanceTable | None:
        """Return a table; None if there is none."""
        try:
            dataset = self.lance.dataset(self._table_uri(name), session=_create_session(self.lance))
        except ValueError as error:
            if "was not found" in str(error):  # it has no class of its own
                return None
            raise
        return LanceTable(self, name, dataset)

    def create_table(self, name: str, columns: Any) -> LanceTable:
        """Return a new, empty table."""
        dataset = self.lance.write_dataset(
            columns.empty_table(),
            self._table_uri(name),
            data_storage_version=FILE_FORMAT,
            session=_create_session(self.lance),
        )
        return LanceTable(self, name, dataset)

    def drop_table(self, name: str) -> None:
        """Delete a table, if it exists. It may be damaged, or what a crash left of one."""
        uri = self._table_uri(name)
        if (path := parse_local_path(uri)) is None:
            self._drop_remote_table(uri)
            return
        if path.exists():
            disk.remove_folder(path)
            disk.sync(path.parent)

    def list_tables(self) -> list[str]:
        """Return the names of the tables, also of damaged ones."""
        if (path := parse_local_path(self.uri)) is None:
            folders = self.lance.file.LanceFileSession(self.uri).list_with_delimiter().common_prefixes
        else:
            folders = [folder.name for folder in path.glob("*.lance")]
        return sorted(folder.removesuffix(".lance") for folder in folders if folder.endswith(".lance"))

    def has_row_files(self, name: str) -> bool:
        """Return whether a table has a file with rows. Some object stores go on listing the folders of a deleted table."""
        uri = self._table_uri(name)
        if (path := parse_local_path(uri)) is None:
            return bool(self.lance.file.LanceFileSession(uri).list_with_delimiter("data").objects)
        return any(path.glob("data/*"))

    def sync_removals(self, name: str) -> None:
        """Make it durable that files of a local table are deleted. Lance flushes nothing, so a power cut would bring them back."""
        if (path := parse_local_path(self._table_uri(name))) is None:
            return
        emptied_indexes = [folder for folder in path.glob("_indices/*/") if not any(folder.iterdir())]
        for folder in (*emptied_indexes, *path.glob("*/"), path, path.parent):
            disk.sync(folder)

    def _drop_remote_table(self, uri: str) -> None:
        try:
            self.lance.LanceDataset.drop(uri, ignore_not_found=True)
        except ValueError:  # Lance refuses a table without a manifest, as an interrupted drop leaves it
            files = self.lance.file.LanceFileSession(uri)
            for path in files.list():
                files.delete_file(path)

    def _table_uri(self, name: str) -> str:
        place, mark, options = self.uri.partition("?") if "://" in self.uri else (self.uri, "", "")
        return f"{place.removesuffix('/')}/{name}.lance{mark}{options}"


def _create_session(library: Any) -> Any:
    """Return new caches for Lance or LanceDB: their keys are paths and version numbers, which a table that is made again uses again."""
    return library.Session(index_cache_size_bytes=INDEX_CACHE_BYTES, metadata_cache_size_bytes=METADATA_CACHE_BYTES)


class LanceTable:
    """An open table. It must have no other writer. All calls block."""

    def __init__(self, database: Database, name: str, dataset: Any) -> None:
        self.database = database
        self._name = name
        self._search_table: Any = None
        self.dataset = dataset
        """The latest version."""
        self.schema = dataset.schema
        self._fragments: dict[int, Fragment] = {}
        self._indexed_ids: frozenset[int] | None = None
        self._is_swept = False
        """Whether no file has a row that was removed, or that a crash kept from being committed."""

    @property
    def metadata(self) -> Mapping[str, str]:
        """The metadata of the schema."""
        return {key.decode(): value.decode() for key, value in (self.schema.metadata or {}).items()}

    def open_for_search(self) -> Any:
        """Return the latest version as a table of LanceDB."""
        if self._search_table is None:
            lancedb = import_lancedb()
            connection = lancedb.connect(self.database.uri, session=_create_session(lancedb))
            self._search_table = connection.open_table(self._name)
        elif self._search_table.version != self.dataset.version:
            self._search_table.checkout_latest()
        return self._search_table

    def list_fragments(self) -> list[Fragment]:
        """Return the fragments, in the order in which they were written."""
        self._fragments = {
            fragment_id: self._fragments.get(fragment_id) or self._describe_fragment(fragment_id)
            for fragment_id in sorted(self.dataset.fragment_ids())
        }
        return list(self._fragments.values())

    def list_unindexed_fragments(self) -> list[Fragment]:
        """Return the fragments that no index covers."""
        if self._indexed_ids is None:
            self._indexed_ids = frozenset(each for segment in self._list_segments() for each in segment.fragment_ids)
        return [fragment for fragment in self.list_fragments() if fragment.fragment_id not in self._indexed_ids]

    def read_range(self, after: int, up_to: int) -> tuple[Any, int]:
        """Return the whole rows with a log index in (after, end] as an Arrow table, and `end`.

        That is `up_to`, unless the rows up to there fill several batches, as those of a deleted user can until they are erased.
        """
        parts, size_bytes, end = [], 0, up_to
        for batch in self._scan(None, filter=f"log_index > {after} AND log_index <= {up_to}").to_batches():
            parts.append(batch)
            size_bytes += batch.nbytes
            # Fragments are not in log order, so the scan goes on after the range was halved.
            while batches.is_full(size_bytes // RANGE_BATCHES) and (middle := _find_middle(parts)):
                end = min(end, middle)
                parts = self._drop_later_rows(parts, end)
                size_bytes = sum(part.nbytes for part in parts)
        if end < up_to:
            parts = self._drop_later_rows(parts, end)
        return self.database.arrow.Table.from_batches(parts, self.schema), end

    def _drop_later_rows(self, parts: Sequence[Any], end: int) -> list[Any]:
        return [part.filter(self.database.arrow.compute.less_equal(part["log_index"], end)) for part in parts]

    def select(self, columns: Sequence[str], where: str | None, fragment_ids: Collection[int] | None = None) -> Any:
        """Return some short columns and `_rowid` as an Arrow table; `fragment_ids` limits it to these fragments."""
        return self._scan(
            fragment_ids, columns=list(columns), filter=where, with_row_id=True, batch_size=SCAN_ROWS
        ).to_table()

    def find_row_ids(self, where: str, fragment_ids: Collection[int] | None = None) -> list[int]:
        """Return the ids of the rows that match a filter. They are valid until the table is changed."""
        return self.select((), where, fragment_ids)["_rowid"].to_pylist()  # type: ignore[no-any-return]

    def find_sessions(self, where: str) -> dict[str, int]:
        """Return the session ids of the rows that match a filter, each with its lowest log index."""
        lowest: dict[str, int] = {}
        for batch in self._scan(
            None, columns=["session_id", "log_index"], filter=where, batch_size=SCAN_ROWS
        ).to_batches():
            for session_id, index in zip(batch["session_id"].to_pylist(), batch["log_index"].to_pylist(), strict=True):
                lowest[session_id] = min(index, lowest.get(session_id, index))
        return lowest

    def find_maxima(self, column: str, fragment_ids: Collection[int]) -> dict[int, int]:
        """Return the highest value of a column of integers in each of some fragments."""
        maxima: dict[int, int] = {}
        for batch in self._scan(fragment_ids, columns=[column], with_row_id=True, batch_size=SCAN_ROWS).to_batches():
            values, owners = batch[column].to_numpy(), batch["_rowid"].to_numpy() >> FRAGMENT_BITS
            for fragment_id in np.unique(owners).tolist():
                maxima[fragment_id] = max(maxima.get(fragment_id, 0), int(values[owners == fragment_id].max()))
        return maxima

    def append(self, rows: Any) -> None:
        """Add an Arrow table in one commit."""
        if self.dataset.latest_version != self.dataset.version:  # Lance would commit a list of files that are gone
            raise OSError(f"version {self.dataset.version} is not the table's latest any more")
        self._commit(self.database.lance.LanceOperation.Append(self._write_fragments(rows, len(rows), rows.nbytes)))

    def remove(self, row_ids: Collection[int]) -> None:
        """Write the fragments of some rows again, without them. The old files stay until `sweep`."""
        if not row_ids:
            return
        self._is_swept = False
        removed = self.database.arrow.array(row_ids, "uint64")
        fragment_ids = fragment_ids_of(row_ids)
        self._rewrite([[each] for each in self.list_fragments() if each.fragment_id in fragment_ids], removed)

    def set_users(self, where: str, users: Mapping[tuple[str, str], str | None]) -> None:
        """Give the sessions in `users`, by tenant and id, these users in one commit. `where` finds their rows, and may find more."""
        rows = self.select(_OWNER_COLUMNS, where).to_pydict().values()
        stale = [
            row_id for *name, user_id, row_id in zip(*rows, strict=True) if users.get(tuple(name), user_id) != user_id
        ]
        if not stale:
            return
        self._is_swept = False
        fragment_ids = fragment_ids_of(stale)
        groups = [[each] for each in self.list_fragments() if each.fragment_id in fragment_ids]
        self._rewrite(groups, self.database.arrow.array([], "uint64"), partial(self._replace_users, users))

    def _replace_users(self, users: Mapping[tuple[str, str], str | None], batch: Any) -> Any:
        rows = zip(*(batch[name].to_pylist() for name in _OWNER_COLUMNS), strict=True)
        field = self.schema.field("user_id")
        column = [users.get((tenant, session_id), user_id) for tenant, session_id, user_id in rows]
        return batch.set_column(
            self.schema.get_field_index(field.name), field, self.database.arrow.array(column, field.type)
        )

    def compact(self) -> None:
        """Merge small fragments, and split the large ones that earlier versions of engram made."""
        groups = [[fragment] for fragment in self.list_fragments() if fragment.needs_rewriting]
        small = [each for each in self.list_unindexed_fragments() if each.is_small and not each.needs_rewriting]
        groups += [group for group in _group_by_size(small) if len(group) > 1]
        if groups:
            self._rewrite(groups, self.database.arrow.array([], "uint64"))
            trim_memory()

    def add_segments(self, segments: Sequence[Any]) -> None:
        """Commit segments of indexes together."""
        self._indexed_ids = None
        self._commit(self.database.lance.LanceOperation.CreateIndex(list(segments), []))

    def drop_indexes(self, *, keep: Collection[str]) -> None:
        """Drop all indexes but those named. Their files stay until `sweep` or `drop_old_versions`."""
        if segments := [segment for segment in self._list_segments() if segment.name not in keep]:
            self._is_swept = False
            self._drop_segments(segments)

    def drop_old_versions(self) -> None:
        """Delete the versions that are older than VERSION_RETENTION, and the files that only they need."""
        self.dataset.cleanup_old_versions(
            older_than=VERSION_RETENTION, delete_unverified=True, error_if_tagged_old_versions=False
        )

    def sweep(self) -> None:
        """Delete every file that the current version does not need, leftovers of a crash included, if one may have a removed row."""
        if self._is_swept:
            return
        for tag in self.dataset.tags.list():  # a tag would keep its version, and every row in it
            _log.warning("a tag of the long-term store is dropped, so that rows can be erased", extra={"tag": tag})
            self.dataset.tags.delete(tag)
        self.dataset.cleanup_old_versions(retain_versions=1, delete_unverified=True)
        self.database.sync_removals(self._name)
        self._is_swept = True
        trim_memory()

    def _describe_fragment(self, fragment_id: int) -> Fragment:
        stored = self.dataset.get_fragment(fragment_id).metadata
        size_bytes = sum(
            file.file_size_bytes or self.dataset.new_file_session().size(f"data/{file.path}") for file in stored.files
        )
        return Fragment(fragment_id, stored.physical_rows, size_bytes, stored.deletion_file is not None)

    def _scan(self, fragment_ids: Collection[int] | None, **options: object) -> Any:
        fragments = None if fragment_ids is None else [self.dataset.get_fragment(each) for each in sorted(fragment_ids)]
        # An erasure must not depend on an index, which may be damaged.
        return self.dataset.scanner(fragments=fragments, use_scalar_index=False, **options)

    def _rewrite(
        self, groups: Sequence[Sequence[Fragment]], removed: Any, change: Callable[[Any], Any] = lambda batch: batch
    ) -> None:
        """Replace each group of fragments with its rows, except the row ids in `removed`, in one commit. Each batch passes `change`."""
        old_ids = {fragment.fragment_id for group in groups for fragment in group}
        # A segment has the words and vectors of its fragments. It goes first, so that after a crash none outlives them.
        self._drop_segments([each for each in self._list_segments() if not old_ids.isdisjoint(each.fragment_ids)])
        written = []
        for group in groups:
            remaining = self._read_remaining([fragment.fragment_id for fragment in group], removed)
            reader = self.database.arrow.RecordBatchReader.from_batches(self.schema, map(change, remaining))
            written += self._write_fragments(
                reader, sum(each.rows for each in group), sum(each.size_bytes for each in group)
            )
        self._commit(
            self.database.lance.LanceOperation.Update(removed_fragment_ids=sorted(old_ids), new_fragments=written)
        )

    def _read_remaining(self, fragment_ids: Collection[int], removed: Any) -> Iterator[Any]:
        compute = self.database.arrow.compute
        for batch in self._scan(fragment_ids, with_row_id=True, batch_readahead=2).to_batches():
            remaining = batch.filter(compute.invert(compute.is_in(batch["_rowid"], removed)))
            if len(remaining):
                yield self.database.arrow.RecordBatch.from_arrays(remaining.columns[:-1], schema=self.schema)

    def _write_fragments(self, data: Any, rows: int, size_bytes: int) -> list[Any]:
        """Write rows into as few files of equal length as keep them within FRAGMENT_BYTES; they are not committed."""
        files = max(1, math.ceil(size_bytes / FRAGMENT_BYTES))
        return self.database.lance.fragment.write_fragments(  # type: ignore[no-any-return]
            data, self.dataset, self.schema, max_rows_per_file=math.ceil(rows / files)
        )

    def _list_segments(self) -> list[Any]:
        return [
            self.database.lance.Index(
                segment.uuid, index.name, index.fields, segment.dataset_version_at_last_update, set(segment.fragment_ids), segment.index_version
            )
            for index in self.dataset.describe_indices()
            for segment in index.segments
        ]  # fmt: skip

    def _drop_segments(self, segments: Sequence[Any]) -> None:
        if segments:
            self._indexed_ids = None
            self._commit(self.database.lance.LanceOperation.CreateIndex([], list(segments)))

    def _commit(self, operation: Any) -> None:
        self.dataset = self.database.lance.LanceDataset.commit(
            self.dataset, operation, read_version=self.dataset.version
        )


def fragment_ids_of(row_ids: Collection[int]) -> set[int]:
    """Return the fragments that have some rows."""
    return {row_id >> FRAGMENT_BITS for row_id in row_ids}


def _find_middle(parts: Sequence[Any]) -> int | None:
    """Return the log index that ends the first half of the entries in some batches of Arrow; None if they have only one entry."""
    indexes = np.unique(np.concatenate([part["log_index"].to_numpy() for part in parts]))
    return int(indexes[len(indexes) // 2 - 1]) if len(indexes) > 1 else None


def _group_by_size(fragments: Sequence[Fragment]) -> Iterator[list[Fragment]]:
    """Yield runs of fragments that together have at most FRAGMENT_BYTES."""
    group: list[Fragment] = []
    size_bytes = 0
    for fragment in fragments:
        if size_bytes + fragment.size_bytes > FRAGMENT_BYTES:
            yield group
            group, size_bytes = [], 0
        group.append(fragment)
        size_bytes += fragment.size_bytes
    yield group
