"""Whole chat turns of engram and of other memories, all with MiniLM. `benchmarks/README.md` has the method.

`bench_peers` runs this module in the peers' environment, with their telemetry off.
"""

import asyncio
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Protocol

import msgspec
import numpy as np

from benchmarks.measurement.cpu_time import tree_cpu_time_s, wait_idle
from benchmarks.measurement.timing import Timing
from benchmarks.speed.bench_peers import TurnResult
from benchmarks.speed.chat_load import DEFAULTS, DEGRADED, read_metric, wait_for_vectors
from benchmarks.speed.exchanges import Exchange, load_exchanges
from benchmarks.speed.peer_stores import TOP_K, LangGraphSqliteStore, Mem0LocalStore, NoteStore
from benchmarks.speed.plain_hybrid import PlainHybridStore
from engram.inference.embedder import Matrix
from engram.inference.pretrained.recall_model import load_recall_model
from engram.inference.pretrained.sentence_model import MINILM_NAME
from engram.workers.embedding.message_chunks import choose_chunks
from engram_client import Engram
from tests.deadlines import wait_until
from tests.server_process import ServerProcess, find_free_port
from tools.public_data import CONVERSATIONS_DIR

CHAT_TURNS = 10

FACT = Exchange("My sailing boat is called Otter.", "That is a fine name.")
PROBE = Exchange("What is my sailing boat called?", "You have told me before.")


class ExchangeEmbedder:
    """MiniLM at its cheapest for the peers: one pass over the beginning of each text, shared by `add` and `search`."""

    def __init__(self) -> None:
        self._model = load_recall_model(downloads=True)
        self._vectors: dict[str, Matrix] = {}
        self.dimension = self._model.dimension

    def read(self, exchange: Exchange) -> None:
        """Run the model on both texts, one after the other as in a chat, and forget earlier ones."""
        beginnings = {
            exchange.request: choose_chunks(exchange.request, "user", "minilm")[:1],
            exchange.answer: choose_chunks(exchange.answer, "assistant", "minilm")[:1],
        }
        self._vectors = {text.strip(): self._model.embed(chunks) for text, chunks in beginnings.items()}

    def embed(self, texts: Sequence[str]) -> Matrix:
        """Return the vectors of texts of the last exchange."""
        return np.concatenate([self._vectors[text.strip()] for text in texts])  # mem0 strips a query


class ChatMemory(Protocol):
    """The memory of one user."""

    name: str

    def play_turn(self, chat: str, exchange: Exchange) -> object:
        """Add the request, recall, and add the answer. Return what the chat model would get."""

    def finish_work(self) -> None:
        """Wait for the work that its turns have left."""


class PeerMemory:
    """A store in this process. The app has the present chat itself."""

    def __init__(self, store: NoteStore, embedder: ExchangeEmbedder) -> None:
        self.name = store.name
        self._store = store
        self._embedder = embedder

    def play_turn(self, chat: str, exchange: Exchange) -> object:  # noqa: ARG002 - all chats are in one scope
        """Add, search and add."""
        self._embedder.read(exchange)
        self._store.add(exchange.request)
        hits = self._store.search(exchange.request)
        self._store.add(exchange.answer)
        return hits

    def finish_work(self) -> None:
        """There is none."""


class EngramMemory:
    """A node, through the Python client."""

    name = "engram"

    def __init__(self, client: Engram, port: int, user_id: str) -> None:
        self._user = client.user(user_id)
        self._port = port

    def add(self, chat: str, exchange: Exchange) -> None:
        """Add both messages."""
        session = self._user.session(f"{self._user.user_id}-{chat}")
        session.add(exchange.request)
        session.add(exchange.answer, role="assistant")

    def play_turn(self, chat: str, exchange: Exchange) -> object:
        """Add, read the prompt, and add."""
        session = self._user.session(f"{self._user.user_id}-{chat}")
        session.add(exchange.request)
        prompt = session.prompt()
        session.add(exchange.answer, role="assistant")
        return dict(prompt)

    def finish_work(self) -> None:
        """Wait for the vectors of the new messages."""
        asyncio.run(wait_for_vectors(self._port))

    def is_ranked_by_model(self) -> bool:
        """Return whether MiniLM ranks the user's memories."""
        return MINILM_NAME in str(self._user.context(PROBE.request, explain=True).explain)


def main(folder: Path, kind: str, message_count: int, chat_count: int, user_count: int) -> None:
    """Measure, and write the results to standard output as JSON. The users have the same history, and share the chats."""
    exchanges = iter(load_exchanges(kind, CONVERSATIONS_DIR))
    history = [FACT, *(next(exchanges) for _ in range(message_count // 2 - 2))]
    chats = [[next(exchanges) for _ in range(CHAT_TURNS)] for _ in range(chat_count)]
    embedder = ExchangeEmbedder()
    with ServerProcess(folder / "node", find_free_port(), DEFAULTS) as node, Engram(node.url) as client:
        names = [f"user-{number}" for number in range(user_count)]
        engrams = {name: EngramMemory(client, node.port, name) for name in names}
        users = [_prepare_memories(engram, folder / name, embedder, history) for name, engram in engrams.items()]
        results = _measure(node, users, chats)
        # Only now: a read that ranks would end the model's rest for a memory that fits.
        for engram in engrams.values():
            wait_until(engram.is_ranked_by_model)
        assert not asyncio.run(read_metric(node.port, DEGRADED)), "some prompts were degraded"
    sys.stdout.buffer.write(msgspec.json.encode(results))


def _prepare_memories(
    engram: EngramMemory, folder: Path, embedder: ExchangeEmbedder, history: Sequence[Exchange]
) -> list[ChatMemory]:
    """Return engram and the peers, each with a user's history. Its last chat warms them up."""
    folder.mkdir()
    stores: list[NoteStore] = [
        PlainHybridStore(folder, embedder.embed, embedder.dimension, TOP_K),
        LangGraphSqliteStore(folder, embedder),
        Mem0LocalStore(folder, embedder),
    ]
    assert all(store.is_durable() for store in stores)
    for number, exchange in enumerate(history[:-CHAT_TURNS]):
        engram.add(f"earlier-{number // CHAT_TURNS}", exchange)
        embedder.read(exchange)
        for store in stores:
            store.add(exchange.request)
            store.add(exchange.answer)
    engram.finish_work()
    memories: list[ChatMemory] = [engram, *(PeerMemory(store, embedder) for store in stores)]
    for memory in memories:
        assert FACT.request in str(memory.play_turn("probe", PROBE)), f"{memory.name} misses the fact"
        _play_chat(memory, "warm-up", history[-CHAT_TURNS:])
    return memories


def _measure(
    node: ServerProcess, users: Sequence[Sequence[ChatMemory]], chats: Sequence[Sequence[Exchange]]
) -> list[TurnResult]:
    """Let the memories take turns, a chat at a time. The first is charged with all that the node does meanwhile."""
    latencies_s: dict[str, list[float]] = {memory.name: [] for memory in users[0]}
    processor_s = dict.fromkeys(latencies_s, 0.0)
    wait_idle(node)
    node_began_s = tree_cpu_time_s(node.pid)
    for number, exchanges in enumerate(chats):
        memories = users[number % len(users)]
        first = number % len(memories)
        for memory in (*memories[first:], *memories[:first]):
            began_s = time.process_time()
            latencies_s[memory.name] += _play_chat(memory, f"chat-{number}", exchanges)
            processor_s[memory.name] += time.process_time() - began_s
    wait_idle(node)
    processor_s[EngramMemory.name] += tree_cpu_time_s(node.pid) - node_began_s
    return [
        TurnResult(
            name=name, processor_ms=1000 * processor_s[name] / len(turns_s), timing=Timing(turns_s, sum(turns_s))
        )
        for name, turns_s in latencies_s.items()
    ]


def _play_chat(memory: ChatMemory, chat: str, exchanges: Sequence[Exchange]) -> list[float]:
    """Return the seconds of each turn."""
    latencies_s = []
    for exchange in exchanges:
        began_s = time.perf_counter()
        memory.play_turn(chat, exchange)
        latencies_s.append(time.perf_counter() - began_s)
    memory.finish_work()
    return latencies_s


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2], *map(int, sys.argv[3:]))
