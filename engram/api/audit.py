"""The audit of reads: who read what, and when, as a line of JSON in a file for each day. Writes are already in the event log.

No line has an id or a text of memory. A session is identified by the log index of its creation, which cannot be traced to a person once
the session is deleted.

Lines are buffered and written by a thread, so no request waits for the disk. All processes of a node append to the same file: the lines
of one append stay together.
"""

import asyncio
import logging
from collections import defaultdict
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from typing import Final

import msgspec

from engram.api.auth.rights import Access
from engram.api.http.times import format_time
from engram.disk.files import append, remove
from engram.errors import StorageError
from engram.util.clock import Clock

FOLDER: Final = "audit"
DAYS: Final = 90
WRITE_S: Final = 1.0
LINES_MAX: Final = 100_000
"""Lines that are buffered while the disk cannot be written; more are dropped."""

_log = logging.getLogger(__name__)


class AuditLine(msgspec.Struct, frozen=True):
    """One read in the audit log."""

    at: str
    key: str | None
    """The id of the key; None: there was none, or it was that of the settings, or a token of an issuer."""
    tenant: str | None
    """None: it is not known who asked."""
    route: str
    session: int | None
    """The log index at which the session was created; None: the read was not of a single session, or was refused."""
    status: int
    index: int
    """The log index that the response is as of."""
    request_id: str


_encode = msgspec.json.Encoder().encode


class Audit:
    """Writes the audit files into a folder."""

    def __init__(self, folder: Path, clock: Clock) -> None:
        self._folder = folder
        self._clock = clock
        self._waiting: defaultdict[date, list[bytes]] = defaultdict(list)
        self._count = 0
        self._lost = 0
        self._trouble = ""
        self._tidied: date | None = None

    def note(
        self, access: Access | None, route: str, session: int | None, status: int, index: int, request_id: str
    ) -> None:
        """Buffer a read, which is written a second later; `access` is None where it is not known who asked."""
        if self._count >= LINES_MAX:
            self._lost += 1
            return
        at_ms = self._clock.now_ms()
        by, tenant = (None, None) if access is None else (access.by, access.tenant)
        line = AuditLine(format_time(at_ms), by, tenant, route, session, status, index, request_id)
        self._waiting[_day(at_ms)].append(_encode(line))
        self._count += 1

    async def run(self) -> None:
        """Flush the buffer periodically until cancelled, and once more at the end."""
        try:
            while True:
                await asyncio.sleep(WRITE_S)
                await self._write()
        finally:
            await self._write()

    async def _write(self) -> None:
        today = _day(self._clock.now_ms())
        trouble = ""
        try:
            if self._tidied != today:
                await asyncio.to_thread(_tidy, self._folder, today)
                self._tidied = today
            for day in sorted(self._waiting):
                lines = self._waiting.pop(day)
                try:
                    await asyncio.to_thread(append, self._folder / f"{day}.jsonl", b"\n".join([*lines, b""]))
                except StorageError:
                    self._waiting[day][:0] = lines
                    raise
                self._count -= len(lines)
        except (StorageError, OSError) as error:
            trouble = str(error)
        if trouble and trouble != self._trouble:
            _log.error("the audit of reads cannot be written: %s", trouble)
        self._trouble = trouble
        if self._lost:
            _log.error("reads are missing in the audit: it could not be written", extra={"reads": self._lost})
            self._lost = 0


def _day(at_ms: int) -> date:
    return datetime.fromtimestamp(at_ms / 1000, UTC).date()


def _tidy(folder: Path, today: date) -> None:
    """Create the folder, and remove files that are older than DAYS."""
    folder.mkdir(parents=True, exist_ok=True)
    first = f"{today - timedelta(days=DAYS)}.jsonl"
    for path in folder.glob("????-??-??.jsonl"):
        if path.name < first:
            remove(path)
