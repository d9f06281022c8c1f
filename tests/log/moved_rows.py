"""Histories of a log in which SQLite moves rows and leaves old copies of them, and the files that version 0.8 made of those."""

import random
import re
import sqlite3
from collections.abc import Mapping, Sequence
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

import google_crc32c

from engram.log.consensus.types import ConfState, Entry, HardState
from engram.log.disk import rows
from engram.log.disk.rows import LogState
from engram.log.disk.sqlite import SqliteLog
from engram.log.disk.write_plan import AppendRequest
from tests.log.logs import entry

SECRET = re.compile(rb"<secret \d{3}>")
ENTRIES = 60

SEEDS = {("truncation", 4096): 454, ("truncation", 8192): 96, ("shortening", 8192): 38}
"""By kind and page size, a seed that leaves copies; few do. `test_scrubber.py` checks that these still do."""


class History(NamedTuple):
    """Entries, of which either the newest are replaced by one, or the long ones are shortened."""

    entries: Sequence[Entry]
    replacement: Entry | None
    shortened: Mapping[int, bytes]

    @property
    def last_index(self) -> int:
        return ENTRIES if self.replacement is None else self.replacement.index

    @property
    def erasure(self) -> Mapping[int, bytes]:
        """The payloads that erase all secrets, and that move no row."""
        kept = ENTRIES if self.replacement is None else self.replacement.index - 1
        return dict.fromkeys(range(1, kept + 1), b"")

    async def play(self, log: SqliteLog) -> None:
        await log.append([AppendRequest(entries=self.entries, hard_state=HardState(term=1))])
        if self.replacement is None:
            await log.rewrite(self.shortened)
        else:
            await log.append([AppendRequest(entries=[self.replacement], hard_state=HardState(term=2))])


def draw_history(kind: str, page_bytes: int = 8192) -> History:
    rng = random.Random(SEEDS[kind, page_bytes])
    repeats = [rng.randrange(1, rng.choice([10, 40, 200, 1000])) for _ in range(ENTRIES)]
    entries = [entry(index, data=b"<secret %03d>" % index * count) for index, count in enumerate(repeats, 1)]
    if kind == "truncation":
        return History(entries, entry(rng.randrange(ENTRIES // 2, ENTRIES), term=2), {})
    return History(entries, None, {one.index: one.data[:3600] for one in entries if len(one.data) > page_bytes})


def write_as_last_release(path: Path, history: History, page_bytes: int = 8192) -> None:
    """Make the log that version 0.8 has after `history`: it wants a rebuild after a truncation, and none after a shortening."""
    state = LogState(
        store_id="old", node_id=1, term=2, last_index=history.last_index, base_members=ConfState(voters=(1,))
    )
    with closing(sqlite3.connect(path, isolation_level=None)) as connection:
        for pragma in (
            f"page_size = {page_bytes}",
            "locking_mode = exclusive",
            "journal_mode = wal",
            "secure_delete = 1",
        ):
            connection.execute(f"PRAGMA {pragma}").fetchall()
        connection.execute("BEGIN")
        rows.create_tables(connection, state)
        rows.insert_entries(connection, history.entries)
        rows.rewrite_payloads(connection, history.shortened)
        if history.replacement is not None:
            rows.truncate_entries(connection, history.replacement.index)
            rows.insert_entries(connection, [history.replacement])
        connection.execute("UPDATE state SET rebuild_due = ?", (int(history.replacement is not None),))
        fields = tuple(connection.execute("SELECT * FROM state").fetchone()[1:-1])
        connection.execute("UPDATE state SET crc = ?", (google_crc32c.value(repr(fields).encode()),))
        connection.execute("COMMIT")


def erase_as_last_release(path: Path, history: History) -> None:
    """Erase all secrets with `secure_delete` alone."""
    with closing(sqlite3.connect(path)) as connection, connection:
        connection.execute("PRAGMA secure_delete = 1")
        rows.rewrite_payloads(connection, history.erasure)
