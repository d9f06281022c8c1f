"""What does an erasure cost in a table of a million rows with its indexes: as engram does it, and with LanceDB's own calls?

    python -m benchmarks.storage.bench_lance_erasure    ten minutes and 3 GB of disk; needs Linux and `make data`

Each user has five sessions of 20 messages, far apart in the log, and the messages of 100 sessions alternate. Texts are sentences of public
conversations, with the built-in embedder's vectors. An erasure is measured until the rest is indexed again and the old files are gone.
LanceDB gets the same small fragments. `defer_index_remap` and stable row ids would spare it the indexes, but leave erased words in them.
"""

import argparse
import asyncio
import random
import shutil
import tempfile
import time
import uuid
from collections.abc import Awaitable, Callable, Sequence
from datetime import timedelta
from functools import partial
from itertools import batched
from pathlib import Path

import lancedb
import psutil
from lancedb.index import FTS, Bitmap, IvfRq

from benchmarks.scale.bench_wide_filters import load_corpus
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.projections.lance.rows import TABLE, LanceErasure, erasures_filter
from engram.projections.lance.store import LanceStore
from engram.projections.primary.rows import EmbeddedRow
from tests.projections.index_files import index_files_with, list_files
from tools.public_data import CONVERSATIONS_DIR

SESSION_MESSAGES, USER_SESSIONS, CONCURRENT_SESSIONS = 20, 5, 100
ERASED = ("message", "session", "user") * 3
"""What is erased of the first users, whose first messages each end with a word of their own."""

type Erase = Callable[[Sequence[LanceErasure]], Awaitable[None]]


def _make_word(user: int) -> str:
    return f"{random.Random(user).getrandbits(128):032x}"


def _make_id(number: int) -> str:
    return str(uuid.uuid5(uuid.NAMESPACE_OID, str(number)))


def _list_erasures(user: int, rows: int) -> list[LanceErasure]:
    sessions = range(user, rows // SESSION_MESSAGES, rows // SESSION_MESSAGES // USER_SESSIONS)
    message_id = _make_id(-user - 1) if ERASED[user] == "message" else None
    return [
        LanceErasure("default", _make_id(each), message_id, rows)
        for each in sessions[: None if ERASED[user] == "user" else 1]
    ]


async def _fill(store: LanceStore, rows: int) -> None:
    texts, embedder = load_corpus(CONVERSATIONS_DIR).texts, BuiltinEmbedder()
    vectors = embedder.embed(texts).astype("<f2")

    def make_row(number: int) -> EmbeddedRow:
        wave, position = divmod(number, CONCURRENT_SESSIONS * SESSION_MESSAGES)
        ordinal, lane = divmod(position, CONCURRENT_SESSIONS)
        session = wave * CONCURRENT_SESSIONS + lane
        user, text = session % (rows // SESSION_MESSAGES // USER_SESSIONS), texts[number % len(texts)]
        is_first = number == user < len(ERASED)
        text += f" {_make_word(user)}" if is_first else ""
        return EmbeddedRow(
            "default", _make_id(session), "bot", f"user-{user}", _make_id(-number - 1), ordinal, 0, 0, len(text),
            "assistant" if ordinal % 2 else "user", None, number, text, embedder.model, vectors[number % len(texts)].tobytes(), number + 1, number + 1,
        )  # fmt: skip

    for numbers in batched(range(rows), 2048, strict=False):
        await store.add(list(map(make_row, numbers)))
    await _index(store)


async def _index(store: LanceStore) -> None:
    await store.optimize()
    while store.backlog.parts:
        await store.index_next_part()


async def _erase_with_lance(store: LanceStore, erasures: Sequence[LanceErasure]) -> None:
    await store.forget(erasures)
    await _index(store)


async def _optimize(table: lancedb.AsyncTable) -> None:
    options = lancedb.CompactionOptions(target_rows_per_fragment=1000, materialize_deletions_threshold=0)
    await table.optimize(cleanup_older_than=timedelta(0), delete_unverified=True, compaction_options=options)


async def _index_with_lancedb(table: lancedb.AsyncTable) -> None:
    for index in await table.list_indices():
        await table.drop_index(index.name)
    await table.create_index("text", config=FTS())
    await table.create_index("vector", config=IvfRq(num_partitions=1, num_bits=1))
    for column in ("tenant", "agent_id"):
        await table.create_index(column, config=Bitmap())
    await _optimize(table)


async def _erase_with_lancedb(table: lancedb.AsyncTable, erasures: Sequence[LanceErasure]) -> None:
    await table.delete(erasures_filter(erasures))
    await _optimize(table)


def _count_copies(folder: Path, word: str) -> tuple[int, int]:
    """Return how many files of data, and how many dictionaries of the word index, have a word."""
    data_files = list_files(folder / f"{TABLE}.lance" / "data")
    return sum(word.encode() in path.read_bytes() for path in data_files), len(index_files_with(folder, word))


def _read_counters() -> tuple[float, float, int]:
    return time.perf_counter(), time.process_time(), psutil.Process().io_counters().write_chars


async def _measure(name: str, erase: Erase, folder: Path, rows: int) -> None:
    for user, kind in enumerate(ERASED):
        assert all(_count_copies(folder, _make_word(user))), "the word is in the data and in the index"
        before = _read_counters()
        await erase(_list_erasures(user, rows))
        clock_s, processor_s, written = (end - start for start, end in zip(before, _read_counters(), strict=True))
        print(
            f"{name}, a {kind}: {clock_s:.2f} s, {processor_s:.2f} s of processor time, {written / 1e6:.1f} MB written"
        )
        assert not any(_count_copies(folder, _make_word(user))), "the word is gone"


async def _compare(folder: Path, rows: int) -> None:
    ours, theirs = folder / "lance", folder / "lancedb"
    store = LanceStore(str(ours), model=BuiltinEmbedder.model, dimension=BuiltinEmbedder.dimension)
    await store.open(log_last_index=rows)
    await _fill(store, rows)
    await store.forget([])  # old versions would count for the first erasure
    shutil.copytree(ours, theirs)
    await _measure("engram", partial(_erase_with_lance, store), ours, rows)
    await store.stop()
    table = await (await lancedb.connect_async(theirs)).open_table(TABLE)
    await _index_with_lancedb(table)
    await _measure("LanceDB alone", partial(_erase_with_lancedb, table), theirs, rows)


def main() -> None:
    """Measure, and print a line for each erasure."""
    parser = argparse.ArgumentParser(prog="bench_lance_erasure", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rows", type=int, default=1_000_000, help="a multiple of 10 000")
    with tempfile.TemporaryDirectory() as name:
        asyncio.run(_compare(Path(name), parser.parse_args().rows))


if __name__ == "__main__":
    main()
