"""A deleted tenant: closed in the order of the log, and then deleted session after session, whoever leads and whatever breaks off."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import msgspec
import pytest

from engram.errors import NoLeaderError
from engram.events import Event, KeyMade, TenantDeleted, TenantLimits, TenantSet, encode
from engram.projections.eraser import Eraser
from engram.projections.primary.store import PrimaryStore
from engram.projections.state_machine.state import Outcome
from engram.workers.tenant_removal import TenantRemovalWorker
from engram.writes.recorder import Receipt, Recorder
from tests.projections.histories import Entry, MemoryLog, appended, embedded, open_store, session_deleted

SET = TenantSet(session_id="", tenant="acme", at_ms=1)
DELETED = TenantDeleted(session_id="", tenant="acme", at_ms=1)
KEY = KeyMade(session_id="", tenant="acme", at_ms=1, key_id="k1", public_key=b"k", name="a bot", rights=["write"])


def acme(event: Event) -> Event:
    return msgspec.structs.replace(event, tenant="acme")


class Writer(Recorder):
    """Records into a store at once; after `left` entries nobody leads."""

    def __init__(self, store: PrimaryStore, log: MemoryLog, left: int = 1_000) -> None:
        self.store = store
        self.log = log
        self.left = left

    def next_timestamp_ms(self) -> int:
        return 1

    async def record(self, events: Sequence[Event]) -> Receipt:
        if not self.left:
            raise NoLeaderError("an election is under way")
        self.left -= 1
        entry = Entry(len(self.log.committed) + 1, encode(events))
        self.log.committed.append(entry)
        [verdicts] = await self.store.apply([entry])
        return Receipt(entry.index, verdicts)


async def outcomes(writer: Writer, *entries: Event | Sequence[Event]) -> list[Outcome]:
    receipts = [await writer.record([entry] if isinstance(entry, msgspec.Struct) else entry) for entry in entries]
    return [receipt.verdicts[0].outcome for receipt in receipts]


async def test_nothing_new_is_written_to_a_tenant_after_its_deletion(tmp_path: Path) -> None:
    store = await open_store(tmp_path)
    writer = Writer(store, MemoryLog([]))
    await outcomes(writer, SET, KEY, acme(appended("m1", session_id="s1")))

    actual = await outcomes(
        writer,
        DELETED,
        DELETED,
        acme(appended("m2", session_id="s1")),
        acme(appended("m1", session_id="s2")),
        msgspec.structs.replace(KEY, key_id="k2"),
        SET,
        acme(embedded("m1", 3, session_id="s1")),
        acme(session_deleted("s1")),
        acme(appended("m1", session_id="s1")),
    )

    accepted, forbidden = Outcome.ACCEPTED, Outcome.FORBIDDEN
    assert actual == [
        accepted, Outcome.DUPLICATE, forbidden, forbidden, forbidden, Outcome.CONFLICT, accepted, accepted, forbidden,
    ]  # fmt: skip
    assert [key.revoked_index for key in store.keyring.keys.values()] == [4]
    assert store.keyring.usage == {}
    await store.close()


async def test_tenant_name_can_be_reused_after_removal(tmp_path: Path) -> None:
    store = await open_store(tmp_path)
    writer = Writer(store, MemoryLog([]))
    limits = TenantLimits(messages=0)
    await outcomes(
        writer, msgspec.structs.replace(SET, limits=limits), KEY, acme(appended("m1")), DELETED, acme(session_deleted())
    )

    actual = await outcomes(writer, SET, acme(appended("m1")), msgspec.structs.replace(acme(appended("m2")), by="k1"))

    assert actual == [Outcome.ACCEPTED, Outcome.ACCEPTED, Outcome.FORBIDDEN]
    assert store.keyring.tenants["acme"].limits == TenantLimits()
    await store.close()


async def test_tenant_deletion_folds_the_same_in_one_batch_as_in_many(tmp_path: Path) -> None:
    history: list[list[Event]] = [
        [SET],
        [KEY],
        [acme(appended("m1"))],
        [DELETED],
        [acme(appended("m2"))],
        [acme(session_deleted())],
        [SET],
        [DELETED],
        [SET],
    ]
    entries = [Entry(index, encode(events)) for index, events in enumerate(history, start=1)]
    stores = []
    for name, batch in (("one", len(entries)), ("many", 1)):
        (tmp_path / name).mkdir()
        store = await open_store(tmp_path / name)
        for start in range(0, len(entries), batch):
            await store.apply(entries[start : start + batch])
        stores.append(store)

    one, many = stores
    assert (one.keyring.keys, one.keyring.tenants, one.keyring.usage) == (
        many.keyring.keys, many.keyring.tenants, many.keyring.usage,
    )  # fmt: skip
    assert one.keyring.tenants["acme"].made_index == 9
    for store in stores:
        await store.close()


@pytest.mark.slow
async def test_next_leader_continues_the_removal(tmp_path: Path) -> None:
    store = await open_store(tmp_path)
    log = MemoryLog([])
    writer = Writer(store, log)
    events: list[Event] = [acme(appended(text="secret", message_id="m1", session_id=f"s{n}")) for n in range(70)]
    await outcomes(writer, SET, *events, appended("m1", "kept"), DELETED)
    eraser = Eraser.offline(log, store)

    async def erase(_: float) -> None:
        if not await eraser.erase_log_batch():
            raise asyncio.CancelledError

    for left in (40, 100):
        writer.left = left
        with suppress(asyncio.CancelledError):
            await TenantRemovalWorker(store, writer, sleep=erase).run()
        await store.close()
        store = writer.store = await open_store(tmp_path)
        eraser = Eraser.offline(log, store)

    assert set(store.keyring.usage) == {"default"}
    assert not any(b"secret" in entry.data for entry in log.committed)
    assert any(b"kept" in entry.data for entry in log.committed)
    await store.close()
