"""Which files and notes a node may send to an embedding server."""

import asyncio
import logging
from collections.abc import Collection
from pathlib import Path
from typing import Final

import msgspec

from engram.disk import files as disk

CONSENT_FILE: Final = "embedder-consent.json"
"""Beside the log. Without it, only what is stored from then on is sent."""

_SinceByKind = dict[str, dict[str, int]]
"""By kind and model: the time from which records may be sent."""

_log = logging.getLogger(__name__)


class EmbeddingConsent:
    """A kind that the settings name is sent from the time when they first named it with that model in use; older records on request."""

    def __init__(self, folder: Path, kinds: Collection[str]) -> None:
        """Reads the file."""
        self._path = folder / CONSENT_FILE
        self._lock = asyncio.Lock()
        stored = self._read()
        self._saved = msgspec.json.encode(stored)
        self._since_ms: _SinceByKind = {kind: stored.get(kind, {}) for kind in sorted(kinds) if kind != "messages"}

    @property
    def kinds(self) -> Collection[str]:
        """What the settings name besides messages."""
        return self._since_ms.keys()

    def allow_new(self, model: str, now_ms: int) -> None:
        """Allow what is stored from now on, unless `model` has a time already."""
        for by_model in self._since_ms.values():
            by_model.setdefault(model, now_ms)

    def allow_older(self, model: str) -> None:
        """Allow all records of `kinds`."""
        for by_model in self._since_ms.values():
            by_model[model] = 0

    def allows(self, model: str, kind: str, at_ms: int) -> bool:
        """Return whether a record that was stored at `at_ms` may be sent."""
        since_ms = self._since_ms.get(kind, {}).get(model)
        return since_ms is not None and at_ms >= since_ms

    async def save(self) -> None:
        """Store the changes durably.

        Raises:
            StorageError: The disk failed.
        """
        async with self._lock:
            if (data := msgspec.json.encode(self._since_ms)) != self._saved:
                await asyncio.to_thread(disk.write_durably, self._path, data)
                self._saved = data

    def _read(self) -> _SinceByKind:
        try:
            return msgspec.json.decode(self._path.read_bytes(), type=_SinceByKind)
        except FileNotFoundError:
            return {}
        except (OSError, msgspec.MsgspecError) as error:
            _log.warning("%s cannot be read, so only new files and notes are sent: %s", self._path, error)
            return {}
