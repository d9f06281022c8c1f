"""The files of a node's tables on a local disk, handled without Lance: importing that takes seconds, and it may be what fails."""

import shutil
from pathlib import Path
from typing import Final

from engram.disk import files as disk
from engram.errors import StorageError
from engram.projections.lance import rows
from engram.projections.lance.table import parse_local_path
from engram.projections.lance.table_name import table_suffix

TEMPORARY_FOLDERS: Final = ".tmp??????"
"""The names of Lance's temporary folders. While it builds an index, they have the codes of vectors."""


class TableFiles:
    """The tables at `uri` of the node whose log has `store_id`. All methods block."""

    def __init__(self, uri: str, data_dir: Path, store_id: str) -> None:
        self._uri = uri
        self._data_dir = data_dir
        self._store_id = store_id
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
            if folder.exists():
                disk.remove_all(folder)
                disk.sync(folder.parent)
            if folder.exists():
                raise StorageError(f"{folder} may have deleted data, and cannot be removed")
        remove_temporary_folders(self._data_dir)

    def _list_folders(self) -> list[Path]:
        assert self._root is not None, "the caller has checked it"
        suffix = table_suffix(self._uri, self._data_dir, self._store_id)
        return [self._root / f"{name}{suffix}.lance" for name in (rows.TABLE, rows.LINES_TABLE, rows.OBSOLETE_TABLE)]


def remove_temporary_folders(data_dir: Path) -> None:
    """Remove what a killed process has left in the data folder."""
    for folder in data_dir.glob(TEMPORARY_FOLDERS):
        shutil.rmtree(folder, ignore_errors=True)
