"""The log tells a cluster's former members from the nodes of another cluster."""

from collections.abc import AsyncIterator, Sequence
from pathlib import Path

import pytest

from engram.log.address_book import Member, encode_address_book
from engram.log.consensus.types import Change, ChangeKind, ConfChange, Entry, EntryKind, encode_conf_change
from engram.log.disk.restore import create_log_file
from engram.log.disk.rows import CHUNK_ENTRIES_MAX
from engram.log.disk.sqlite import SqliteLog
from engram.log.member_history import MemberHistory


def change(kind: ChangeKind, disks: str) -> bytes:
    """Return a change that carries `disks`, such as "1a 2b": each has its node's id, and a letter."""
    book = {int(disk[0]): Member(address="host:1", store_id=disk) for disk in disks.split()}
    changes = tuple(Change(kind, node_id) for node_id in book)
    return encode_conf_change(ConfChange(changes=changes, context=encode_address_book(book)))


FOUNDING = change(ChangeKind.ADD_VOTER, "1a 2a 3a")
REPLACEMENT = [change(kind, "3b") for kind in (ChangeKind.REMOVE, ChangeKind.ADD_LEARNER, ChangeKind.ADD_VOTER)]
RESTORED_FOUNDING = [change(ChangeKind.ADD_VOTER, "1b"), change(ChangeKind.ADD_LEARNER, "2b 3b")]
WRITES = [b""] * CHUNK_ENTRIES_MAX


@pytest.mark.parametrize(
    ("payloads", "members", "former", "foreign"),
    [
        pytest.param([FOUNDING, *WRITES, *REPLACEMENT], "1a 2a 3b", "3a", "1b 2b", id="a lost disk"),
        pytest.param([FOUNDING, change(ChangeKind.ADD_LEARNER, "2b")], "1a 2b", "2a 3a", "1b 3b", id="a recovery"),
        pytest.param([FOUNDING], "1b", "", "1a 2a 2b 3a 3b", id="a restored node"),
        pytest.param([FOUNDING, *RESTORED_FOUNDING], "1b 2b", "3b", "1a 2a 3a", id="a restored cluster"),
    ],
)
async def test_former_members_are_told_from_strangers(
    tmp_path: Path, payloads: Sequence[bytes], members: str, former: str, foreign: str
) -> None:
    async def entries() -> AsyncIterator[list[Entry]]:
        yield [
            Entry(term=1, index=index, kind=EntryKind.CONF_CHANGE_V2 if data else EntryKind.NORMAL, data=data)
            for index, data in enumerate(payloads, 1)
        ]

    await create_log_file(tmp_path / "log.db", entries(), node_id=1)
    log = await SqliteLog.open(tmp_path / "log.db", node_id=1, read_only=True)
    try:
        disks = ["1a", "1b", "2a", "2b", "3a", "3b"]
        found = await MemberHistory(log).sort_non_members(disks, members.split(), len(payloads))
    finally:
        await log.close()

    assert found == (former.split(), foreign.split())
