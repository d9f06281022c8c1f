"""The files of a node's tables on a local disk, handled without Lance: importing that takes seconds, and it may be what fails."""

import logging
import shutil
from pathlib import Path
from typing import Final

from engram.disk import files as disk
from engram.errors import StorageError
from engram.projections.lance.rows import ALL_TABLES
from engram.projections.lance.table import parse_local_path
from engram.projections.lance.table_places import TablePlaces

TEMPORARY_FOLDERS: Final = ".tmp??????"
"""The names of Lance's temporary folders. While it builds an index, they have the codes of vectors."""

SCHEMA_MARK: Final = b"engram.model"
"""A key that the schema of every release's tables has, and so each of their manifests."""

_log = logging.getLogger(__name__)


class TableFiles:
    """The tables at `uri` of the node whose log has `store_id`. All methods block."""

    def __init__(self, uri: str, data_dir: Path, store_id: str) -> None:
        self._data_dir = data_dir
        self._places = TablePlaces(uri, data_dir, store_id)
        self._root = parse_local_path(uri)
        self.is_local = self._root is not None

    def may_have_rows(self) -> bool:
        """Return False if no table has a file with rows."""
        return not self.is_local or any(any(folder.glob("data/*")) for folder in self._list_folders())

    def delete(self) -> None:
        """Delete the tables, which no process may have open. The feed writes them again.

        Raises:
            StorageError: The disk failed.
        """
        for folder in self._list_folders():
            _delete_table(folder)
        remove_temporary_folders(self._data_dir)

    def discard(self) -> None:
        """Make sure that no row of any table is used again. Those in a bucket are deleted as soon as the feed reaches it.

        Raises:
            StorageError: The disk failed.
        """
        if self.is_local:
            self.delete()
            self._places.abandon_others()
        else:
            self._places.abandon_all()

    def leave_other_places(self) -> None:
        """Abandon the tables that the node used before, and delete the local ones. The sweeper repeats what fails here."""
        try:
            for place in self._places.abandon_others():
                if (folder := parse_local_path(self._places.get_uri(place))) is not None:
                    delete_abandoned_tables(folder, place.suffix)
        except (StorageError, OSError) as error:
            _log.warning("the tables of LanceDB that this node used before stay for now", extra={"error": str(error)})

    def _list_folders(self) -> list[Path]:
        assert self._root is not None, "the caller has checked it"
        return _list_table_folders(self._root, self._places.own.suffix)


def delete_abandoned_tables(root: Path, suffix: str) -> None:
    """Delete a node's tables in a folder that it no longer uses. Another program may have tables of the same names there.

    Raises:
        StorageError, OSError: The disk failed.
    """
    for folder in filter(Path.exists, _list_table_folders(root, suffix)):
        manifests = list(folder.glob("_versions/*.manifest"))  # an interrupted deletion may have left none
        if suffix or not manifests or any(SCHEMA_MARK in each.read_bytes() for each in manifests):
            _delete_table(folder)
            _log.info("a table of LanceDB that this node used before is deleted", extra={"table": str(folder)})


def remove_temporary_folders(data_dir: Path) -> None:
    """Remove what a killed process has left in the data folder."""
    for folder in data_dir.glob(TEMPORARY_FOLDERS):
        shutil.rmtree(folder, ignore_errors=True)


def _list_table_folders(root: Path, suffix: str) -> list[Path]:
    return [root / f"{name}{suffix}.lance" for name in ALL_TABLES]


def _delete_table(folder: Path) -> None:
    if folder.exists():
        disk.remove_all(folder)
        disk.sync(folder.parent)
    if folder.exists():
        raise StorageError(f"{folder} may have deleted data, and cannot be removed")
