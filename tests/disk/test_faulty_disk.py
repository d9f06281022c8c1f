"""The simulated disk itself: what it keeps, what it may lose, and what it must not do."""

import random

import pytest

from tests.disk.faulty_disk import Disk, DiskError, Fate, Fault, File

SECTOR = 512


def disk(fault: Fault = Fault.NONE, steps_left: int = 0) -> tuple[Disk, File]:
    medium = Disk(random.Random(7), SECTOR)
    file = medium.create("a")
    medium.sync_names()
    medium.start_process(fault, steps_left)
    return medium, file


def survivors(file: File, fate: Fate, tries: int = 200) -> set[bytes]:
    return {bytes(file.survivor(random.Random(seed), fate)) for seed in range(tries)}


def test_what_was_synced_survives_any_power_cut() -> None:
    medium, file = disk()
    medium.write(file, b"a" * 2000, 0)
    medium.sync(file)

    assert {image for fate in Fate for image in survivors(file, fate)} == {b"a" * 2000}


def test_unsynced_sectors_are_lost_independently() -> None:
    medium, file = disk()
    medium.write(file, b"a" * 1024, 0)
    medium.sync(file)
    medium.write(file, b"b" * 1024, 0)

    old, new = b"a" * SECTOR, b"b" * SECTOR
    assert survivors(file, Fate.MIXED) == {old + old, old + new, new + old, new + new}
    assert survivors(file, Fate.LOST) == {old + old}
    assert survivors(file, Fate.KEPT) == {new + new}


def test_torn_write_changes_only_the_written_part_of_a_sector() -> None:
    medium, file = disk()
    medium.write(file, b"a" * SECTOR, 0)
    medium.sync(file)
    medium.write(file, b"b" * 100, 200)

    images = survivors(file, Fate.TORN)
    assert any(0 < image.count(b"b") < 100 for image in images)
    assert {image[:200] + image[300:] for image in images} == {b"a" * 412}


def test_truncation_is_atomic() -> None:
    medium, file = disk()
    medium.write(file, b"a" * 1024, 0)
    medium.sync(file)
    medium.truncate(file, 0)

    assert survivors(file, Fate.MIXED) == {b"", b"a" * 1024}


def test_after_a_failed_sync_what_is_read_may_never_reach_the_disk() -> None:
    medium, file = disk(Fault.SYNC_FAILS)
    medium.write(file, b"a" * SECTOR * 20, 0)
    with pytest.raises(DiskError, match="IOERR_FSYNC"):
        medium.sync(file)
    medium.sync(file)

    assert medium.read(file, SECTOR, 0) == b"a" * SECTOR
    assert file.durable != file.view


def test_full_disk_accepts_overwrites() -> None:
    medium, file = disk(Fault.FULL, steps_left=1)
    medium.write(file, b"a" * 100, 0)
    with pytest.raises(DiskError, match="FULL"):
        medium.write(file, b"b" * 100, 100)
    medium.write(file, b"c" * 50, 0)

    assert medium.read(file, 50, 0) == b"c" * 50


@pytest.mark.parametrize("fault", [Fault.POWER_CUT, Fault.KILL])
def test_disk_refuses_operations_of_a_dead_process(fault: Fault) -> None:
    medium, file = disk(fault, steps_left=1)
    medium.write(file, b"a", 0)
    for _ in range(2):
        with pytest.raises(DiskError):
            medium.sync(file)
    with pytest.raises(DiskError):
        medium.read(file, 1, 0)

    assert file.durable == b""


def test_a_name_that_was_not_synced_may_be_gone() -> None:
    outcomes = set()
    for seed in range(50):
        medium = Disk(random.Random(seed), SECTOR)
        medium.create("a")
        medium.cut_power()
        outcomes.add("a" in medium.files)

    assert outcomes == {True, False}
