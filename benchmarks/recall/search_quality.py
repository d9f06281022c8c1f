"""How well are memories found? Plain BM25, plain vectors, and engram's recipe on public questions.

    python -m benchmarks.recall.search_quality            all of it, about a minute; writes results/recall.json
    python -m benchmarks.recall.search_quality --quick    one conversation of each; writes nothing
    python -m benchmarks.recall.search_quality --json     the results as JSON on standard output
    python -m benchmarks.recall.search_quality --embedder minilm
                                                   the same with another embedder; shows, and writes nothing

any@k: one of the answers is among the first k; all@k: every one is. Session level: hits are grouped by the session
they are in, in the order of their best hit. `make data` downloads the data; --data names another folder.
"""

import argparse
import math
import statistics
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Protocol

import msgspec
import numpy as np
from rich import box
from rich.console import Console
from rich.progress import Progress
from rich.table import Table

from benchmarks.recall import embedders
from benchmarks.recall.datasets import FILES, Conversation, DatasetMessage, Question, load_conversations, to_message_row
from benchmarks.recall.embedders import AnyEmbedder
from benchmarks.recall.plain_contexts import Bm25Index
from benchmarks.recall.ranking import rank_indexes
from engram.errors import ConfigError
from engram.inference.embedder import EmbedderError
from engram.projections.primary.rows import EmbeddingSpace, RecallDelta
from engram.recall.index.embedding_spaces import UNNAMED_MODEL
from engram.recall.index.session import SessionIndex
from engram.recall.ranking.rank import EmbedFunction, parse_query
from tools.public_data import CONVERSATIONS_DIR, HOW_TO_DOWNLOAD

RESULTS = Path(__file__).parents[1] / "results"

MEASURES = ("any@5", "any@10", "all@5", "all@10", "MRR", "NDCG@10")
HITS = 100
"""Hits that are evaluated: the session level needs more than ten."""


class SearchMethod(Protocol):
    """A way to search one conversation."""

    def find(self, question: Question) -> Sequence[int]:
        """Return the places of the best messages, best first."""


class PlainBm25:
    """BM25 alone."""

    def __init__(self, messages: Sequence[DatasetMessage], _embedder: AnyEmbedder) -> None:
        self._index = Bm25Index([message.text for message in messages])

    def find(self, question: Question) -> Sequence[int]:
        return _top_positions(self._index.score(question.text))


class PlainDense:
    """Cosines of the embedder's vectors, one a message however long it is."""

    def __init__(self, messages: Sequence[DatasetMessage], embedder: AnyEmbedder) -> None:
        self._embedder = embedder
        self._vectors = embedder.embed([message.text for message in messages])

    def find(self, question: Question) -> Sequence[int]:
        return _top_positions(self._vectors @ self._embedder.embed([question.text])[0])


class EngramSearch:
    """The search of a node."""

    def __init__(self, messages: Sequence[DatasetMessage], embedder: AnyEmbedder) -> None:
        self._embedder = embedder
        self._model: str = getattr(
            embedder, "model", UNNAMED_MODEL
        )  # which languages it knows decides what its vectors weigh
        vectors = embedders.build_vector_rows(embedder, [message.text for message in messages])
        self.index = SessionIndex.empty()
        self.index.fold(
            RecallDelta(
                [to_message_row(position, message) for position, message in enumerate(messages)],
                [row._replace(model=self._model) for row in vectors],
            )
        )

    def find(self, question: Question) -> Sequence[int]:
        query = parse_query(question.text, question.now_ms)
        return [row.ordinal for row in rank_indexes([self.index], query, self.pool(question.text), HITS)]

    def pool(self, query: str) -> EmbedFunction:
        """Return what makes the vector of `query` from its words' weights."""
        pool = embedders.make_query_pooler(self._embedder, query)
        return lambda weights: {EmbeddingSpace(self._model, len(vector)): vector for vector in [pool(weights)]}


METHODS: dict[str, Callable[[Sequence[DatasetMessage], AnyEmbedder], SearchMethod]] = {
    "plain BM25": PlainBm25,
    "plain dense": PlainDense,
    "engram": EngramSearch,
}


class ScoreRow(msgspec.Struct, kw_only=True):
    """How well one method answers the questions of one data set."""

    data: str
    level: str
    method: str
    questions: int
    measures: dict[str, float]


def measure(name: str, conversations: Sequence[Conversation], embedder: AnyEmbedder) -> list[ScoreRow]:
    """Return a line for each level and method."""
    scores: dict[tuple[str, str], list[Sequence[float]]] = {}
    for conversation in conversations:
        for method_name, method in METHODS.items():
            searcher = method(conversation.messages, embedder)
            for question in conversation.questions:
                ranked = [conversation.messages[position] for position in searcher.find(question)]
                if question.messages:
                    mark = compute_measures([message.message_id for message in ranked], question.messages)
                    scores.setdefault(("message", method_name), []).append(mark)
                if question.sessions:
                    sessions = list(dict.fromkeys(message.session for message in ranked))
                    scores.setdefault(("session", method_name), []).append(
                        compute_measures(sessions, question.sessions)
                    )
    return [
        ScoreRow(
            data=name,
            level=level,
            method=method_name,
            questions=len(rows),
            measures={
                measure: round(statistics.fmean(column), 4)
                for measure, column in zip(MEASURES, zip(*rows, strict=True), strict=True)
            },
        )
        for (level, method_name), rows in sorted(scores.items(), key=lambda item: item[0][0])
    ]


def compute_measures(ranked: Sequence[str], gold_ids: frozenset[str]) -> Sequence[float]:
    """Return the measures of one answer, in the order of `MEASURES`."""
    right = [unit in gold_ids for unit in ranked]
    first = right.index(True) + 1 if any(right) else math.inf
    gain = sum(1 / math.log2(position + 2) for position, is_right in enumerate(right[:10]) if is_right)
    ideal = sum(1 / math.log2(position + 2) for position in range(min(len(gold_ids), 10)))
    return (
        float(any(right[:5])),
        float(any(right[:10])),
        float(sum(right[:5]) == len(gold_ids)),
        float(sum(right[:10]) == len(gold_ids)),
        1 / first,
        gain / ideal,
    )


def main(arguments: Sequence[str]) -> int:
    """Measure with the data sets that are there; report those that are missing."""
    parser = argparse.ArgumentParser(prog="recall_quality", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="one conversation of each data set, and keep nothing")
    parser.add_argument("--json", action="store_true", help="print JSON instead of a table")
    parser.add_argument(
        "--data", type=Path, default=CONVERSATIONS_DIR, help="folder of the data; default: that of `make data`"
    )
    embedders.add_embedder_options(parser)
    options = parser.parse_args(arguments)
    try:
        embedder = embedders.create_embedder(options)
        return _measure_datasets(options, embedder)
    except (ConfigError, EmbedderError, ValueError) as error:
        sys.stderr.write(f"recall_quality: {error}\n")
        return 2


def _measure_datasets(options: argparse.Namespace, embedder: AnyEmbedder) -> int:
    notes = Console(stderr=True)
    lines: list[ScoreRow] = []
    with Progress(console=notes, transient=True) as progress:
        for name in progress.track(FILES, description="searching"):
            try:
                conversations = load_conversations(name, options.data)
            except FileNotFoundError:
                notes.print(
                    f"SKIPPED {name}: no {FILES[name]} in {options.data}; {HOW_TO_DOWNLOAD}", style="bold yellow"
                )
                continue
            lines += measure(name, conversations[:1] if options.quick else conversations, embedder)
    encoded = msgspec.json.format(msgspec.json.encode(lines), indent=2)
    if options.json:
        sys.stdout.write(encoded.decode() + "\n")
    elif lines:
        Console().print(_build_table(lines, embedders.embedder_label(options)))
    if lines and not options.quick and options.embedder == "builtin":
        RESULTS.mkdir(exist_ok=True)
        (RESULTS / "recall.json").write_bytes(encoded + b"\n")
        notes.print(f"written: {RESULTS.name}/recall.json")
    return 0


def _build_table(lines: Sequence[ScoreRow], embedder: str) -> Table:
    counts = ", ".join(
        f"{data} {questions}" for data, questions in {line.data: line.questions for line in lines}.items()
    )
    table = Table(
        title="How well are memories found?",
        caption=f"questions: {counts}; embedder: {embedder}",
        box=box.SIMPLE,
        padding=(0, 0, 0, 1),
        pad_edge=False,
        show_edge=False,
    )
    for column in ("data", "method", *MEASURES):
        table.add_column(column, justify="right" if column in MEASURES else "left", no_wrap=True)
    for line in lines:
        scores = [f"{line.measures[name]:.3f}" for name in MEASURES]
        is_last = line.method == list(METHODS)[-1]
        style = "bold" if is_last else None
        table.add_row(f"{line.data} {line.level}s", line.method, *scores, style=style, end_section=is_last)
    return table


def _top_positions(scores: np.ndarray) -> Sequence[int]:
    return [int(position) for position in np.argsort(-scores, kind="stable")[:HITS]]


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
