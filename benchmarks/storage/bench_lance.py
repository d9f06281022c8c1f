"""Which index of LanceDB pays? Searches in one session and in everything, without an index and with each kind.

    python -m benchmarks.storage.bench_lance            10 000 and 100 000 rows, some minutes; writes results/lance.json
    python -m benchmarks.storage.bench_lance --quick    2 000 rows; writes nothing

The columns are those of the long-term store, in one merged file. A search takes the 10 nearest rows by cosine. Vectors have
256 dimensions and form a few hundred clusters, as texts do by subject; "found" is the recall: the share of the exact 10 nearest.
"""

import argparse
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import lancedb
import lancedb.index
import msgspec
import numpy as np
import numpy.typing as npt
import pyarrow as pa
from rich.console import Console
from rich.progress import Progress
from rich.table import Table

from benchmarks.measurement.timing import BenchmarkResult, Timing, describe_machine, summarize_timing
from engram import __version__
from engram.projections.lance.rows import build_schema
from engram.projections.primary.rows import EmbeddingSpace

RESULTS = Path(__file__).parents[1] / "results"
SIZES, QUICK_SIZES = (10_000, 100_000), (2_000,)
SEARCHES, QUICK_SEARCHES = 60, 5
DIMENSION = 256
CENTRES = 300
SESSION_ROWS = 100
NEAREST = 10
PARTITION_ROWS = 400
PROBES, REFINE = 20, 10

Floats = npt.NDArray[np.float32]


class Report(msgspec.Struct, kw_only=True):
    """The results of one run, as they are written to the file."""

    version: str
    machine: dict[str, str]
    results: list[BenchmarkResult]


def main(arguments: Sequence[str]) -> int:
    """Measure, show a table, and keep the results of a full run."""
    parser = argparse.ArgumentParser(prog="bench_lance", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="once, small, and keep nothing")
    options = parser.parse_args(arguments)
    sizes, searches = (QUICK_SIZES, QUICK_SEARCHES) if options.quick else (SIZES, SEARCHES)
    console = Console()
    results: list[BenchmarkResult] = []
    with Progress(console=console) as progress:
        task = progress.add_task("LanceDB", total=5 * len(sizes))
        for rows in sizes:
            with tempfile.TemporaryDirectory() as name:
                bench = _IndexBenchmark(Path(name), rows, searches)
                for kind in (
                    bench.measure_unindexed,
                    bench.measure_bitmap,
                    bench.measure_btree,
                    bench.measure_ivf_flat,
                    bench.measure_ivf_pq,
                ):
                    progress.update(task, description=f"{rows} rows, {kind.__name__}")
                    results += kind()
                    progress.advance(task)
    console.print(_build_table(results))
    if not options.quick:
        report = Report(version=__version__, machine=describe_machine(), results=results)
        RESULTS.mkdir(exist_ok=True)
        (RESULTS / "lance.json").write_bytes(msgspec.json.format(msgspec.json.encode(report), indent=2) + b"\n")
    return 0


class _IndexBenchmark:
    """A table, and the searches in it."""

    def __init__(self, folder: Path, rows: int, searches: int) -> None:
        self._rows = rows
        self._searches = searches
        self._partitions = max(1, rows // PARTITION_ROWS)
        self._rng = np.random.default_rng(1)
        self._centres = _normalized(self._rng.normal(size=(CENTRES, DIMENSION)))
        columns = build_schema(pa, EmbeddingSpace("bench", DIMENSION))
        self._table: Any = lancedb.connect(folder).create_table("memories", schema=columns)
        self._table.add(self._generate_rows(columns))
        self._table.optimize()
        self._queries = self._sample_vectors(searches)
        self._exact = [self._search_ids(query, None) for query in self._queries]

    def measure_unindexed(self) -> list[BenchmarkResult]:
        """Measure without an index."""
        return [self._time_session_searches("no index"), self._time_global_searches("no index")]

    def measure_bitmap(self) -> list[BenchmarkResult]:
        """Measure with a bitmap on the session."""
        return self._measure_scalar_index("bitmap", lancedb.index.Bitmap())

    def measure_btree(self) -> list[BenchmarkResult]:
        """Measure with a B-tree on the session."""
        return self._measure_scalar_index("btree", lancedb.index.BTree())

    def measure_ivf_flat(self) -> list[BenchmarkResult]:
        """Measure with whole vectors in partitions."""
        return self._measure_vector_index(
            "IVF_FLAT", lancedb.index.IvfFlat(distance_type="cosine", num_partitions=self._partitions)
        )

    def measure_ivf_pq(self) -> list[BenchmarkResult]:
        """Measure with quantized vectors in partitions, and the best ones compared exactly."""
        config = lancedb.index.IvfPq(
            distance_type="cosine", num_partitions=self._partitions, num_sub_vectors=DIMENSION // 8
        )
        return self._measure_vector_index("IVF_PQ", config)

    def _measure_scalar_index(self, name: str, config: Any) -> list[BenchmarkResult]:
        built_s = _time_call_s(lambda: self._table.create_index("session_id", config=config, name="by_session"))
        result = self._time_session_searches(name)
        self._table.drop_index("by_session")
        return [msgspec.structs.replace(result, value=round(built_s, 2), unit="s to build")]

    def _measure_vector_index(self, name: str, config: Any) -> list[BenchmarkResult]:
        built_s = _time_call_s(lambda: self._table.create_index("vector", config=config, name="by_vector"))
        result = self._time_global_searches(name)
        self._table.drop_index("by_vector")
        return [msgspec.structs.replace(result, unit=f"{result.unit}, {built_s:.1f} s to build")]

    def _time_session_searches(self, case: str) -> BenchmarkResult:
        session_numbers = [int(number) for number in self._rng.integers(0, self._rows // SESSION_ROWS, self._searches)]
        took_s = [
            _time_call_s(lambda query=query, number=number: self._search_ids(query, number))  # type: ignore[misc]
            for query, number in zip(self._queries, session_numbers, strict=True)
        ]
        return summarize_timing("in one session", self._case_label(case), Timing(took_s, sum(took_s)))

    def _time_global_searches(self, case: str) -> BenchmarkResult:
        took_s: list[float] = []
        hit_count = 0
        for query, exact in zip(self._queries, self._exact, strict=True):
            started_s = time.perf_counter()
            hit_ids = self._search_ids(query, None)
            took_s.append(time.perf_counter() - started_s)
            hit_count += len(hit_ids & exact)
        result = summarize_timing("in everything", self._case_label(case), Timing(took_s, sum(took_s)))
        share = hit_count / sum(map(len, self._exact))
        return msgspec.structs.replace(result, value=round(share, 3), unit="found")

    def _case_label(self, case: str) -> str:
        return f"{self._rows} rows, {case}"

    def _search_ids(self, query: Floats, session: int | None) -> frozenset[str]:
        search = self._table.search(query, vector_column_name="vector").distance_type("cosine")
        search = search.nprobes(PROBES).refine_factor(REFINE).limit(NEAREST).select(["message_id", "_distance"])
        if session is not None:
            search = search.where(f"session_id = 's{session}'", prefilter=True)
        return frozenset(search.to_arrow()["message_id"].to_pylist())

    def _sample_vectors(self, count: int) -> Floats:
        around = self._centres[self._rng.integers(0, CENTRES, count)]
        return _normalized(around + 0.06 * self._rng.normal(size=(count, DIMENSION)))

    def _generate_rows(self, columns: Any) -> Any:
        numbers = range(self._rows)
        text = ["some text of about the length that a message has, one or two sentences in all"] * self._rows
        vectors = pa.FixedSizeListArray.from_arrays(pa.array(self._sample_vectors(self._rows).ravel()), DIMENSION)
        values = {
            "session_id": [f"s{number // SESSION_ROWS}" for number in numbers],
            "message_id": [f"m{number}" for number in numbers],
            "ordinal": list(numbers),
            "chunk": [0] * self._rows,
            "tenant": ["default"] * self._rows,
            "agent_id": [None] * self._rows,
            "user_id": [None] * self._rows,
            "role": ["user"] * self._rows,
            "name": [None] * self._rows,
            "text": text,
            "when": list(numbers),
            "log_index": list(numbers),
            "vector": vectors,
        }
        return pa.table(values, schema=columns)


def _normalized(rows: npt.NDArray[Any]) -> Floats:
    return np.asarray(rows / np.linalg.norm(rows, axis=1, keepdims=True), np.float32)


def _time_call_s(call: Callable[[], object]) -> float:
    started_s = time.perf_counter()
    call()
    return time.perf_counter() - started_s


def _build_table(results: Sequence[BenchmarkResult]) -> Table:
    table = Table(title="LanceDB")
    for heading in ("search", "case", "p50 ms", "p99 ms", "besides"):
        table.add_column(heading, justify="left" if heading in {"search", "case"} else "right")
    for each in results:
        besides = "" if each.value is None else f"{each.value} {each.unit}"
        table.add_row(each.question, each.case, f"{each.p50_ms:,.1f}", f"{each.p99_ms:,.1f}", besides)
    return table


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
