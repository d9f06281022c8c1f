"""The table of caches has every cache of a node."""

import re
from pathlib import Path

import pytest

import engram
from engram.log.disk.sqlite import TAIL_CACHE_BYTES_MAX
from engram.projections.primary.store import PrimaryStore
from engram.util.cache_sizes import CACHE_SIZES

PACKAGE = Path(engram.__file__).parent
MIB = 1024**2

MAKES_A_CACHE = re.compile(r'LRU\(|lru_cache\(|"cache_size"|class \w*Caches?\b|_cache\b.* = \{|cache_size_bytes')

MODULES_BY_ROW = {
    "indexes": "recall/index/cache recall/index/segment_cache recall/ranking/scope_rows",
    "reader_pages": "projections/primary/db_file",
    "writer_pages": "projections/primary/db_file",
    "log_pages": "log/disk/pragmas",
    "log_tail": "log/disk/tail_cache",
    "feeds_pages": "projections/maintenance/integrity_check projections/maintenance/periodic_digests",
    "credentials": "api/auth/authenticator api/auth/hosts api/auth/login api/auth/oidc api/auth/tokens",
    "question_vectors": "recall/models/question_cache recall/ranking/query_vectors",
    "query_tokens": "recall/ranking/query_vectors",
    "words": (
        "inference/builtin_embedder inference/lexicon inference/word_classes learning/evidence learning/quotes"
        " recall/context/layout/find_question recall/context/layout/render recall/text/instructions recall/text/pleas"
        " recall/text/terms recall/text/word_rarity"
    ),
}
"""The modules whose caches a row covers, although they do not read the table."""

WITHOUT_A_ROW = {
    "it lasts for one request or job": "chat_formats/decoding recall/ranking/filters projections/primary/compaction",
    "a parser or a command has it": "file_formats/ import_export/importers/",
    "it has a few short values": "disk/bulk log/disk/wal",
    "it bounds state that cannot be computed again": (
        "projections/deletion_fence projections/redis/batches recall/models/vector_demand workers/embedding/recall_backlog"
    ),
}


def read_sources() -> dict[str, str]:
    return {path.relative_to(PACKAGE).as_posix(): path.read_text(encoding="utf-8") for path in PACKAGE.rglob("*.py")}


@pytest.mark.slow
def test_every_cache_takes_its_size_from_the_table_or_is_listed_here() -> None:
    sources = read_sources()
    listed = tuple(" ".join([*MODULES_BY_ROW.values(), *WITHOUT_A_ROW.values()]).split())
    read_rows = {row for source in sources.values() for row in re.findall(r'CACHE_SIZES\["(\w+)"\]', source)}

    unsized = [name for name, source in sources.items() if MAKES_A_CACHE.search(source) and "CACHE_SIZES" not in source]

    assert [name for name in unsized if not name.startswith(listed)] == []
    assert read_rows | set(MODULES_BY_ROW) == set(CACHE_SIZES)


@pytest.mark.parametrize("row", ["reader_pages", "writer_pages", "log_pages"])
def test_the_table_has_room_for_the_pages_of_a_connection(row: str) -> None:
    source = (PACKAGE / f"{MODULES_BY_ROW[row]}.py").read_text(encoding="utf-8")

    sizes_kib = map(int, re.findall(r'"cache_size", -([\d_]+)', source))

    assert max(sizes_kib) * 1024 <= CACHE_SIZES[row].bytes_max


def test_the_table_has_the_size_of_the_tail_of_the_log() -> None:
    assert CACHE_SIZES["log_tail"].bytes_max == TAIL_CACHE_BYTES_MAX


@pytest.mark.parametrize(("process_mib", "files_mib"), [(16, 64), (100, 100), (128, 128), (512, 128)])
def test_only_a_small_node_has_less_room_for_files(process_mib: int, files_mib: int) -> None:
    assert CACHE_SIZES["files"].lower_minimum(process_mib * MIB).compute_bytes(MIB) == files_mib * MIB


@pytest.mark.parametrize(("index_bytes", "is_cached"), [(128 * MIB, True), (1_000, False)])
async def test_the_cache_of_reads_follows_the_size_of_the_indexes(tmp_path, index_bytes, is_cached) -> None:
    store = await PrimaryStore.open(tmp_path / "projections.db")
    store.resize_cache(index_bytes)
    results = store.open_result_cache()

    for key in "first", "second":
        results.put(key, "a value", [1], size_bytes=500)

    await store.close()
    assert (results.get("first") is not None) == is_cached
