"""What does a pretrained model take to embed a text, to load, and in memory?

    python -m benchmarks.speed.bench_pretrained                        MiniLM; downloads it when it is not there
    python -m benchmarks.speed.bench_pretrained intfloat/e5-small-v2   another one, or a folder
    python -m benchmarks.speed.bench_pretrained --reranker             what RERANKER=minilm takes to read the hits of a search

Times are processor time, which other programs disturb less. Memory is the growth of the process.
"""

import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from statistics import median
from time import process_time

from rich.console import Console
from rich.table import Table

from engram.inference.pretrained import cross_encoder
from engram.inference.pretrained.cross_encoder import get_cross_encoder
from engram.inference.pretrained.sentence_model import MINILM, get_sentence_model
from engram.recall.ranking.rerank import PASSAGE_BYTES, RERANKED_HITS

TEXTS = {
    "a short message": "I moved to Hamburg last May, and Ada came along.",
    "a long one": "We had dinner at the small place near the old station, and she told me about the new job. " * 2,
    "a full chunk": "The committee discussed the annual budget of the harbour with great care, as always. " * 9,
}

ROUNDS = 40


def main(arguments: Sequence[str]) -> int:
    """Measure, and print a table."""
    if arguments[:1] == ["--reranker"]:
        return _measure_reranker(*arguments[1:])
    (location,) = arguments or [MINILM]
    before_mb, started_s = _resident_mb(), process_time()
    model = get_sentence_model(location)
    table = Table("what", "bytes", "ms", title=f"{location}, called {model.name}")
    table.add_row("load", "", f"{1000 * (process_time() - started_s):.0f}")
    for name, text in TEXTS.items():
        table.add_row(f"embed {name}", str(len(text)), f"{_median_ms(lambda text=text: model.embed([text])):.0f}")  # type: ignore[misc]
    query = "Where did we have dinner?"
    table.add_row("read a query", str(len(query)), f"{_median_ms(lambda: model.encode_query(query)):.0f}")
    Console().print(table, f"{_resident_mb() - before_mb:.0f} MB of memory")
    return 0


def _measure_reranker(location: str = cross_encoder.MINILM) -> int:
    before_mb, started_s = _resident_mb(), process_time()
    model = get_cross_encoder(location)
    table = Table("what", "ms", title=location)
    table.add_row("load", f"{1000 * (process_time() - started_s):.0f}")
    for text in TEXTS.values():
        hits = [text[:PASSAGE_BYTES]] * RERANKED_HITS
        took_ms = _median_ms(lambda hits=hits: model.logits("Where did we have dinner?", hits))  # type: ignore[misc]
        table.add_row(f"read {RERANKED_HITS} hits of {len(hits[0])} bytes", f"{took_ms:.0f}")
    Console().print(table, f"{_resident_mb() - before_mb:.0f} MB of memory")
    return 0


def _median_ms(work: Callable[[], object]) -> float:
    times = []
    for _ in range(ROUNDS):
        started_s = process_time()
        work()
        times.append(1000 * (process_time() - started_s))
    return median(times)


def _resident_mb() -> float:
    pages = int(Path("/proc/self/statm").read_text("ascii").split()[1])
    return pages * 4096 / 1e6


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
