"""Where a node keeps its tables, and where it has left some: the file `lancedb.json` of the data folder.

Erasures reach only the tables in use. So the tables of every other place are abandoned: they are deleted, and never used again, also
if the node returns there. Without the file, the place in use is the default one.
"""

import logging
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Final

import msgspec

from engram.disk import files as disk
from engram.projections.lance.table import parse_local_path

FILE_NAME: Final = "lancedb.json"

DEFAULT_FOLDER: Final = "lancedb"

_lock = threading.Lock()
"""Held from reading the file to writing it: the store and the sweeper have a thread each."""

_log = logging.getLogger(__name__)


class Place(msgspec.Struct, frozen=True):
    """The tables of one node in one location."""

    location: str
    """A URI or a folder. One inside the data folder is relative to that, so that a copy of the folder means its own tables."""
    suffix: str
    """What the tables' names end with."""


class _Record(msgspec.Struct, frozen=True):
    in_use: Place | None
    """None until a place has answered: a mistyped one has no tables, and could never be cleaned."""
    abandoned: tuple[Place, ...] = ()


def table_suffix(uri: str, data_dir: Path, store_id: str) -> str:
    """Return what the names of a node's tables end with."""
    return "" if is_inside_folder(uri, data_dir) else f"_{store_id}"


def is_inside_folder(uri: str, folder: Path) -> bool:
    """Return whether a URI is in the data folder, which one process has to itself; follows symbolic links."""
    return "://" not in uri and Path(uri).resolve().is_relative_to(folder.resolve())


class TablePlaces:
    """The places of the node whose log has `store_id`, and which is set to use `uri`.

    All methods block, and raise StorageError or OSError if the disk fails.
    """

    def __init__(self, uri: str, data_dir: Path, store_id: str) -> None:
        self._uri = uri
        self._data_dir = data_dir
        self._store_id = store_id
        self._path = data_dir / FILE_NAME

    @property
    def own(self) -> Place:
        """The place that the node is set to use."""
        return self._describe(self._uri)

    def get_uri(self, place: Place) -> str:
        """Return the URI or the folder of a place."""
        return place.location if "://" in place.location else str(self._data_dir / place.location)

    def abandon_others(self) -> list[Place]:
        """Abandon the place in use unless it is the own one; return all abandoned places but that."""
        record = self._update(lambda record: record if self._is_own(record.in_use) else _abandon(record))
        return [place for place in record.abandoned if not self._is_own(place)]

    def abandon_all(self) -> None:
        """Abandon the own place, too."""
        self.abandon_others()
        self._update(lambda record: _abandon(_Record(self.own, record.abandoned)))

    def is_own_abandoned(self) -> bool:
        """Return whether the tables of the own place must be deleted before it is used."""
        return any(map(self._is_own, self._read().abandoned))

    def mark_in_use(self) -> None:
        """Note that the own place gets rows from now on, and has no abandoned tables."""
        others = tuple(self.abandon_others())
        self._update(lambda _: _Record(self.own, others))

    def mark_deleted(self, place: Place) -> None:
        """Note that the tables of an abandoned place are gone."""
        self._update(lambda record: _Record(record.in_use, tuple(each for each in record.abandoned if each != place)))

    def _describe(self, uri: str) -> Place:
        suffix = table_suffix(uri, self._data_dir, self._store_id)
        if (path := parse_local_path(uri)) is None:
            return Place(uri, suffix)
        path, data_dir = path.resolve(), self._data_dir.resolve()
        return Place(str(path.relative_to(data_dir) if path.is_relative_to(data_dir) else path), suffix)

    def _is_own(self, place: Place | None) -> bool:
        own = self.own
        return place is not None and place.suffix == own.suffix and self._identify(place) == self._identify(own)

    def _identify(self, place: Place) -> str:
        """Return a location without what only says how to reach it: options, a last slash, and `+ddb` or the like."""
        scheme, mark, rest = place.location.partition("://")
        if not mark:
            return str((self._data_dir / place.location).resolve())
        path = rest.partition("?")[0].rstrip("/")
        return str(Path(path).resolve()) if scheme.startswith("file") else f"{scheme.partition('+')[0]}://{path}"

    def _read(self) -> _Record:
        try:
            return msgspec.json.decode(self._path.read_bytes(), type=_Record)
        except FileNotFoundError:
            pass
        except msgspec.MsgspecError as error:
            _log.warning("%s is damaged, so tables that this node used before may stay: %s", self._path, error)
            disk.remove(self._path)
        return _Record(self._describe(str(self._data_dir / DEFAULT_FOLDER)))

    def _update(self, change: Callable[[_Record], _Record]) -> _Record:
        with _lock:
            old = self._read()
            if (new := change(old)) != old:
                disk.write_durably(self._path, msgspec.json.encode(new))
            return new


def _abandon(record: _Record) -> _Record:
    if record.in_use is None or record.in_use in record.abandoned:
        return _Record(None, record.abandoned)
    return _Record(None, (*record.abandoned, record.in_use))
