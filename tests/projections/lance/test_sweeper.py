"""No table outlives its node, and those of another cluster stay."""

import asyncio
import shutil
from contextlib import closing
from pathlib import Path

import lance
import pyarrow as pa
import pytest

from engram.errors import NoLeaderError
from engram.projections.lance.store import LanceError
from engram.projections.lance.sweeper import SortNonMembers, SweepStatus, TableSweeper
from engram.projections.lance.table_files import TableFiles
from engram.projections.lance.table_name import create_lance_store
from engram.projections.lance.table_places import TablePlaces
from engram.projections.primary.rows import EmbeddingSpace
from tests.projections.embedded import DIMENSION, MODEL, FixedMembers, row, write_documents_table

OWN, MEMBER, FORMER, STRANGER = (f"{digit * 8}-0000-4000-8000-{digit * 12}" for digit in "1234")
MEMBERS = FixedMembers({OWN, MEMBER}, [FORMER])
BUCKET = "file-object-store://"

in_folder_and_bucket = pytest.mark.parametrize("scheme", ["", BUCKET], ids=["folder", "bucket"])


@pytest.fixture
def data(tmp_path: Path) -> Path:
    (tmp_path / "data").mkdir()
    return tmp_path / "data"


async def feed(uri: object, data: Path, store_id: str = OWN) -> int:
    """Open a node's table and give it a row; return the cursor that it had."""
    store = create_lance_store(str(uri), data, store_id, EmbeddingSpace(MODEL, DIMENSION))
    try:
        await store.open(log_last_index=9)
        cursor = store.cursor
        await store.add([row(cursor + 1)])
    finally:
        await store.stop()
    return cursor


async def feed_others(uri: str, folder: Path, *store_ids: str) -> None:
    for store_id in store_ids:
        (folder / store_id).mkdir()
        await feed(uri, folder / store_id, store_id)


async def sweep(uri: object, data: Path, sort: SortNonMembers = MEMBERS.sort_non_members) -> SweepStatus:
    with closing(TableSweeper(TablePlaces(str(uri), data, OWN), sort)) as sweeper:
        await sweeper.sweep()
        return sweeper.status()


def tables(folder: Path) -> set[str]:
    return {table.stem for table in folder.glob("*.lance") if any(path.is_file() for path in table.rglob("*"))}


@in_folder_and_bucket
async def test_tables_of_former_members_go_and_those_of_strangers_are_named(
    tmp_path: Path, data: Path, scheme: str
) -> None:
    uri = f"{scheme}{tmp_path / 'shared'}"
    await feed(uri, data)
    await feed_others(uri, tmp_path, MEMBER, FORMER, STRANGER)
    write_documents_table(tmp_path / "shared", "words", FORMER)

    status = await sweep(uri, data)

    assert tables(tmp_path / "shared") == {f"memories_{each}" for each in (OWN, MEMBER, STRANGER)}
    assert status == SweepStatus((f"memories_{STRANGER}",), has_dead_tables=False)


async def test_no_table_of_another_node_goes_while_the_members_are_unknown(tmp_path: Path, data: Path) -> None:
    async def refuse(_: list[str]) -> tuple[list[str], list[str]]:
        raise NoLeaderError("no leader is known")

    await feed_others(str(tmp_path / "shared"), tmp_path, FORMER)

    await sweep(tmp_path / "shared", data, refuse)

    assert tables(tmp_path / "shared") == {f"memories_{FORMER}"}


@in_folder_and_bucket
async def test_a_node_deletes_its_tables_in_an_earlier_location(tmp_path: Path, data: Path, scheme: str) -> None:
    await feed(f"{scheme}{tmp_path / 'old'}", data)
    await feed_others(f"{scheme}{tmp_path / 'old'}", tmp_path, MEMBER, FORMER)

    status = await sweep(data / "lancedb", data)

    assert tables(tmp_path / "old") == {f"memories_{MEMBER}"}
    assert status == SweepStatus()


async def test_a_node_deletes_the_tables_of_its_earlier_store_id(tmp_path: Path, data: Path) -> None:
    await feed(tmp_path / "shared", data, STRANGER)
    await feed(tmp_path / "shared", data)

    await sweep(tmp_path / "shared", data)

    assert tables(tmp_path / "shared") == {f"memories_{OWN}"}


async def test_the_default_folder_is_cleaned_at_the_start_but_for_another_programs_table(data: Path) -> None:
    await feed(data / "lancedb", data)
    lance.write_dataset(pa.table({"text": ["an app's"]}), data / "lancedb" / "documents.lance")

    await asyncio.to_thread(TableFiles(f"{BUCKET}{data.parent / 'new'}", data, OWN).leave_other_places)

    assert tables(data / "lancedb") == {"documents"}


async def test_a_copy_of_the_data_folder_deletes_its_own_tables(tmp_path: Path, data: Path) -> None:
    await feed(data / "inside", data)
    shutil.copytree(data, tmp_path / "copy")

    await sweep(tmp_path / "new", tmp_path / "copy")

    assert (tables(data / "inside"), tables(tmp_path / "copy" / "inside")) == ({"memories"}, set())


@pytest.mark.parametrize("spelling", ["{}/", "file://{}", BUCKET + "{}/"])
async def test_another_spelling_of_a_location_keeps_its_tables(tmp_path: Path, data: Path, spelling: str) -> None:
    await feed(tmp_path / "shared", data)
    uri = spelling.format(tmp_path / "shared")

    await sweep(uri, data)

    assert await feed(uri, data) == 1


async def test_a_node_that_returns_to_a_location_does_not_use_what_missed_erasures(tmp_path: Path, data: Path) -> None:
    bucket = f"{BUCKET}{tmp_path / 'bucket'}"
    await feed(bucket, data)

    await asyncio.to_thread(TableFiles(str(data / "lancedb"), data, OWN).leave_other_places)

    assert [await feed(bucket, data), await feed(bucket, data)] == [0, 1]


async def test_discarded_tables_in_a_bucket_are_not_used_again(tmp_path: Path, data: Path) -> None:
    bucket = f"{BUCKET}{tmp_path / 'bucket'}"
    await feed(bucket, data)

    await asyncio.to_thread(TableFiles(bucket, data, OWN).discard)

    assert [await feed(bucket, data), await feed(bucket, data)] == [0, 1]


async def test_a_location_that_fails_is_reported_and_tried_again(tmp_path: Path, data: Path) -> None:
    await feed(tmp_path / "old", data)
    table = tmp_path / "old" / f"memories_{OWN}.lance"
    table.rename(tmp_path / "moved")
    table.symlink_to(tmp_path / "moved")  # not even root can remove it as a folder

    failed = await sweep(data / "lancedb", data)
    table.unlink()
    (tmp_path / "moved").rename(table)
    repeated = await sweep(data / "lancedb", data)

    assert (failed.has_dead_tables, repeated.has_dead_tables) == (True, False)
    assert tables(tmp_path / "old") == set()


async def test_a_location_that_never_worked_is_not_remembered(tmp_path: Path, data: Path) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(LanceError):
        await feed(f"{BUCKET}{tmp_path / 'file' / 'mistyped'}", data)

    assert TablePlaces(str(data / "lancedb"), data, OWN).abandon_others() == []
