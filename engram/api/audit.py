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

AUDIT_FOLDER: Final = "audit"
RETENTION_DAYS: Final = 90
FLUSH_INTERVAL_S: Final = 1.0
BUFFERED_LINES_MAX: Final = 100_000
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


class AuditLog:
    """Writes the audit files into a folder, and removes the old ones by `expiry_clock`; None: another process does that."""

    def __init__(self, folder: Path, clock: Clock, expiry_clock: Clock | None = None) -> None:
        self._expiry_clock = expiry_clock
        self._folder = folder
        self._clock = clock
        self._buffered_by_day: defaultdict[date, list[bytes]] = defaultdict(list)
        self._buffered_count = 0
        self._dropped_count = 0
        self._last_error = ""
        self._cleaned_on: date | None = None

    def record_read(
        self, access: Access | None, route: str, session: int | None, status: int, index: int, request_id: str
    ) -> None:
        """Buffer a read, which is written a second later; `access` is None where it is not known who asked."""
        if self._buffered_count >= BUFFERED_LINES_MAX:
            self._dropped_count += 1
            return
        at_ms = self._clock.now_ms()
        key_id, tenant = (None, None) if access is None else (access.key_id, access.tenant)
        line = AuditLine(
            at=format_time(at_ms),
            key=key_id,
            tenant=tenant,
            route=route,
            session=session,
            status=status,
            index=index,
            request_id=request_id,
        )
        self._buffered_by_day[_utc_date(at_ms)].append(_encode(line))
        self._buffered_count += 1

    async def run(self) -> None:
        """Flush the buffer periodically until cancelled, and once more at the end."""
        try:
            while True:
                await asyncio.sleep(FLUSH_INTERVAL_S)
                await self._flush()
        finally:
            await self._flush()

    async def _flush(self) -> None:
        today = _utc_date(0 if self._expiry_clock is None else self._expiry_clock.now_ms())
        error_text = ""
        try:
            if self._cleaned_on != today:
                await asyncio.to_thread(_remove_expired_files, self._folder, today)
                self._cleaned_on = today
            for day in sorted(self._buffered_by_day):
                lines = self._buffered_by_day.pop(day)
                try:
                    await asyncio.to_thread(append, self._folder / f"{day}.jsonl", b"\n".join([*lines, b""]))
                except StorageError:
                    self._buffered_by_day[day][:0] = lines
                    raise
                self._buffered_count -= len(lines)
        except (StorageError, OSError) as error:
            error_text = str(error)
        if error_text and error_text != self._last_error:
            _log.error("the audit of reads cannot be written: %s", error_text)
        self._last_error = error_text
        if self._dropped_count:
            _log.error("reads are missing in the audit: it could not be written", extra={"reads": self._dropped_count})
            self._dropped_count = 0


def _utc_date(at_ms: int) -> date:
    return datetime.fromtimestamp(at_ms / 1000, UTC).date()


def _remove_expired_files(folder: Path, today: date) -> None:
    """Create the folder, and remove files that are older than RETENTION_DAYS."""
    folder.mkdir(parents=True, exist_ok=True)
    oldest_name = f"{today - timedelta(days=RETENTION_DAYS)}.jsonl"
    for path in folder.glob("????-??-??.jsonl"):
        if path.name < oldest_name:
            remove(path)
