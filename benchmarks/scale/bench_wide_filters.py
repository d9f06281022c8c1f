"""How much of an exhaustive search does a filtered search of 20 000 users find?

    python -m benchmarks.scale.bench_wide_filters                  ten minutes; needs `make data`
    python -m benchmarks.scale.bench_wide_filters --folder DATA    keep the node's data there for the next run

The users of `population.py` say consecutive sentences of LongMemEval, BEAM and LoCoMo, and the queries are the questions of those sets.
Metadata is drawn at random. A node answers over HTTP; the exhaustive search ranks all 120 000 messages in this process.
"""

import argparse
import asyncio
import json
import random
import re
import statistics
import sys
import tempfile
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import chain
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
from rich.console import Console
from rich.progress import track
from rich.table import Table

from benchmarks.recall.datasets import load_conversations
from benchmarks.scale.bench_many_users import PopulatedNode, Request
from benchmarks.scale.population import AT_MS, USER_MESSAGES, write_population
from engram.api.http.times import format_time
from engram.events import TENANT_DEFAULT, MetadataValue
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.projections.primary.queries import NO_LIMIT
from engram.projections.primary.store import PrimaryStore
from engram.recall.index.builtin_vectors import embed_query
from engram.recall.index.session import SessionIndex
from engram.recall.ranking.rank import parse_query, score_scope, select_top_hits
from engram.recall.ranking.scope_rows import ScopeFrameCache
from tests.server_process import ServerProcess, find_free_port
from tools.public_data import CONVERSATIONS_DIR

USERS = 20_000
HITS = 10
TEXT_CHARACTERS = range(80, 400)
SHARES = (0.0001, 0.01, 0.3, 1.0)

MessageName = tuple[str, str]
"""The ids of a session and of a message."""


class Corpus(NamedTuple):
    """Texts in the order of their conversations, and questions about them in random order."""

    texts: Sequence[str]
    questions: Sequence[str]
    about_speakers: Collection[str]
    """The questions of LoCoMo, which name the speakers of its messages."""


def load_corpus(folder: Path) -> Corpus:
    """Return enough distinct texts for all users, and up to 60 questions of each set."""
    sets = [load_conversations(name, folder) for name in ("LoCoMo", "LongMemEval", "BEAM", "BEAM 500K")]
    messages = (message.text for each in chain(*sets) for message in each.messages)
    texts = list(dict.fromkeys(chain.from_iterable(map(_split_text, messages))))[: USERS * USER_MESSAGES]
    rng = random.Random(1)
    questions = [[question.text for each in conversations for question in each.questions] for conversations in sets]
    mixed = [question for each in questions for question in rng.sample(each, min(len(each), 60))]
    return Corpus(texts, rng.sample(mixed, len(mixed)), set(questions[0]))


def _split_text(text: str) -> Iterator[str]:
    piece = ""
    for sentence in re.split(r"(?<=[.?!])\s+|\n+", text):
        piece = f"{piece} {sentence}".strip()
        if len(piece) >= TEXT_CHARACTERS.start:
            yield piece[: TEXT_CHARACTERS.stop]
            piece = ""


def draw_metadata(number: int) -> Mapping[str, MetadataValue]:
    """Return the metadata of a message: each filter lets it pass with the probability of its share."""
    draw = random.Random(number).random()
    return {"draw": draw, "tier": "rare" if draw < SHARES[0] else "some" if draw < SHARES[1] else "usual"}


def build_filter(share: float) -> object:
    """Return the filter that this share of the messages pass."""
    filters: Sequence[object] = (
        {"eq": {"metadata.tier": "rare"}},
        {"ne": {"metadata.tier": "usual"}},
        {"lt": {"metadata.draw": share}},
        None,
    )
    return filters[SHARES.index(share)]


async def search_exhaustively(path: Path, queries: Sequence[str]) -> list[dict[float, set[MessageName]]]:
    """Return the first hits of each query for each filter, with all messages of the read models ranked as one scope."""
    store, embedder, frames = await PrimaryStore.open(path), BuiltinEmbedder(), ScopeFrameCache()
    indexes, messages, users = list[SessionIndex](), list[dict[int, MessageName]](), list[int]()
    draws: list[Any] = []
    for session in await store.sessions(tenant=TENANT_DEFAULT, limit=NO_LIMIT, clients_only=True):
        delta = await store.recall_delta(session.session_key, next_ordinal=0, vectors_index=0)
        indexes.append(SessionIndex.empty())
        indexes[-1].fold(delta)
        messages.append({row.ordinal: (session.session_id, row.message_id) for row in delta.messages})
        draws += [row.metadata["draw"] for row in delta.messages]
        users.append(int(str(session.user_id).removeprefix("user-")))
    await store.close()
    expected = []
    for query in track(queries, "searching exhaustively", console=Console(stderr=True), transient=True):
        scope = score_scope(
            indexes, parse_query(query, AT_MS), lambda weights, text=query: embed_query(embedder, text, weights), frames(indexes),  # type: ignore[misc]
            has_many_users=True,
        )  # fmt: skip
        rows = {s: select_top_hits(scope, HITS, np.array(draws) < s, repeats=False, users=users) for s in SHARES}
        expected.append({s: {messages[row.session_position][row.ordinal] for row in rows[s]} for s in SHARES})
    return expected


def _measure(node: PopulatedNode, corpus: Corpus, expected: Sequence[dict[float, set[MessageName]]]) -> Table:
    table = Table("messages that pass", f"found of the first {HITS}", "without LoCoMo", "degraded", "median, s")
    for share in SHARES:
        found, degraded, durations_s = dict[str, float](), 0, []
        for query, of_query in zip(corpus.questions, expected, strict=False):
            body = {
                "everybody": True,
                "query": query,
                "top_k": HITS,
                "filter": build_filter(share),
                "now": format_time(AT_MS),
            }
            started_s = time.perf_counter()
            response = json.loads(node.send(Request("POST", "/search", body)))
            durations_s.append(time.perf_counter() - started_s)
            hits = {(hit["session_id"], hit["id"]) for hit in response["results"]}
            found[query] = len(of_query[share] & hits) / len(of_query[share])
            degraded += response.get("degraded", False)
        others = [each for query, each in found.items() if query not in corpus.about_speakers]
        means = (f"{statistics.mean(each):.3f} ({len(each)} queries)" for each in (found.values(), others))
        table.add_row(f"{share:.2%}", *means, str(degraded), f"{statistics.median(durations_s):.2f}")
    return table


def main(arguments: Sequence[str]) -> int:
    """Measure, and show a table."""
    parser = argparse.ArgumentParser(prog="bench_wide_filters", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--folder", type=Path, help="keep the node's data there for the next run")
    parser.add_argument("--queries", type=int, default=100)
    parser.add_argument("--skip", type=int, default=0, help="questions to pass over; the first 100 were used in tuning")
    options = parser.parse_args(arguments)
    corpus = load_corpus(CONVERSATIONS_DIR)
    corpus = corpus._replace(questions=corpus.questions[options.skip :])
    queries = corpus.questions[: options.queries]
    with tempfile.TemporaryDirectory() as name:
        node = PopulatedNode(ServerProcess(options.folder or Path(name), find_free_port()), USERS)
        try:
            if not node.server.data.exists():
                asyncio.run(write_population(node.server.data, USERS, lambda n: (corpus.texts[n], draw_metadata(n))))
                node.measure_start()
                node.server.stop()
            expected = asyncio.run(search_exhaustively(node.server.data / "projections.db", queries))
            node.server.start()
            node.send(Request("POST", "/search", {"everybody": True, "query": "This one starts LanceDB."}))
            Console().print(_measure(node, corpus, expected))
        finally:
            node.server.end()
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
