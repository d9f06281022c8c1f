"""The read models on a disk that loses or tears what was not flushed. The log is in memory, and loses nothing."""

import asyncio
import os
import random
from collections.abc import Mapping
from pathlib import Path

import pytest

from engram.disk.database import run_integrity_check
from engram.errors import StorageError
from engram.events import Event, KeyMade
from engram.projections.eraser import Eraser
from engram.projections.primary.store import PrimaryStore
from tests.disk.crash_vfs import mount_read_models
from tests.disk.faulty_disk import Disk, Fault
from tests.projections.histories import MemoryLog, appended, apply, deleted, to_entries

pytestmark = pytest.mark.linux("the simulated disk has POSIX paths")

SEEDS = (
    [*range(60), *(pytest.param(seed, marks=pytest.mark.long) for seed in range(60, 300))]
    if os.environ.get("THOROUGH")
    else range(8)
)
RUNS = 6

LOST_ENTRIES_MAX = 40
"""Some more than those between two checkpoints on the simulated disk."""


class Node(MemoryLog):
    """A log, and what its node has promised about the read models."""

    def __init__(self, disk: Disk) -> None:
        super().__init__()
        self._disk, self.rng = disk, disk.rng
        self.durable_index = 0
        """The read models must not go back to before this entry."""
        self.erased: list[str] = []
        """Messages whose erasure was acknowledged. The text of each has its id."""
        self._messages: list[str] = []
        self._store: PrimaryStore

    async def rewrite(self, payloads: Mapping[int, bytes]) -> None:
        self._promise_durability()
        await super().rewrite(payloads)

    async def run(self, store: PrimaryStore, writes: int) -> None:
        """Fold what the read models lack, and then some new entries."""
        self._store = store
        eraser = Eraser.offline(self, store)
        await apply(store, self.committed[store.applied_index :])
        await eraser.erase_log_batch()
        for _ in range(writes):
            event = self._draw_event()
            await store.apply([self.append(event)])
            self.durable_index = max(self.durable_index, store.applied_index - LOST_ENTRIES_MAX)
            if isinstance(event, KeyMade):
                self._promise_durability()
            if await eraser.erase_log_batch():
                self.erased.append(event.message_id)
            await asyncio.sleep(0)  # for the checkpoints

    def _promise_durability(self) -> None:
        """Often the fault comes just then, before a checkpoint hides a missing flush."""
        self.durable_index = self._store.applied_index
        if self.rng.random() < 0.3:
            self._disk.start_process(self._disk.fault, 0)

    def _draw_event(self) -> Event:
        name = self.rng.randbytes(8).hex()  # a torn sector could join two consecutive numbers into an erased one
        [kind] = self.rng.choices(["message", "deletion", "key"], [30, 1, 1])
        if kind == "key":
            return KeyMade(session_id="", at_ms=1, key_id=name, public_key=b"k", name="a key", rights=["read"])
        if kind == "deletion" and self._messages:
            return deleted(self._messages.pop(self.rng.randrange(len(self._messages))))
        self._messages.append(name)
        return appended(name, f"secret {name} " * self.rng.choice([1, 10, 300]))


async def start_and_run(node: Node, path: Path, writes: int) -> dict[str, str]:
    """Run one process, and return the digests of its read models if it lives that long."""
    store = await PrimaryStore.open(path)
    assert store.applied_index >= node.durable_index
    assert await store.run_query(run_integrity_check) == []
    await node.run(store, writes)
    return await store.digest()


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
def test_a_power_cut_costs_only_recent_entries_and_no_key_or_erasure(seed: int) -> None:
    rng = random.Random(seed)
    disk = Disk(rng, rng.choice([512, 4096]))
    node = Node(disk)

    for _ in range(RUNS):
        fault = rng.choice([Fault.POWER_CUT, Fault.POWER_CUT, Fault.KILL])
        disk.start_process(fault, rng.randrange(1500))
        with mount_read_models(disk) as path, pytest.raises(StorageError):
            asyncio.run(start_and_run(node, path, writes=1000))
        if fault is Fault.POWER_CUT:
            disk.cut_power()
        files = b"".join(disk.snapshot_files().values())
        assert [name for name in node.erased if f"secret {name}".encode() in files] == []

    disk.start_process(Fault.NONE, 0)
    with mount_read_models(disk) as path:
        recovered = asyncio.run(start_and_run(node, path, writes=0))
    node.durable_index = 0
    with mount_read_models(Disk(rng, 4096)) as path:
        assert recovered == asyncio.run(start_and_run(node, path, writes=0))


async def test_read_models_are_rebuilt_after_a_checkpoint_failed_to_flush() -> None:
    disk = Disk(random.Random(0), 512)
    with mount_read_models(disk) as path:
        store = await PrimaryStore.open(path)
        entries = to_entries([appended(f"m{number}") for number in range(LOST_ENTRIES_MAX)])
        await store.apply(entries[:1])
        disk.start_process(Fault.SYNC_FAILS, 0)

        with pytest.raises(StorageError, match="FSYNC"):  # noqa: PT012
            for entry in entries[1:]:
                await store.apply([entry])
                await asyncio.sleep(0)
        with pytest.raises(StorageError, match="FSYNC"):
            await store.close()

    assert disk.files == {}
