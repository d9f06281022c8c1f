"""Other stores of memories, as their documentation uses them, and the measurement of engram beside them.

`bench_peers` runs this module in an environment of the peers' own, with their telemetry off. Each store has the same embedder,
engram's built-in one, and the same notes, in one scope:

* **engram**: a node over HTTP, one connection; a message a note. Its answer says that the note is on the disk.
* **`EngramStore`** and **`engram_client.mem0`**: the same node with the interfaces of the other two, through the Python client; a document a note.
* **LangGraph**'s `SqliteStore`, in process: a `put` a note, with an index on its text. The connection is made as
  `from_conn_string` makes it, but by `pysqlite3`, because many builds of Python's own module load no extensions.
* **mem0**, in process: `add(infer=False)`, which calls no language model, into its default store, Qdrant's local one. Neither
  spaCy nor fastembed is installed, as after `pip install mem0ai`: it searches by vectors alone.

Both peers keep SQLite's own settings, so a transaction is flushed to the disk before they return; `is_durable` asks for that.
"""

import asyncio
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Protocol

import msgspec
import pysqlite3
from langgraph.store.base import BaseStore
from langgraph.store.sqlite import SqliteStore
from mem0 import Memory

import engram_client
import engram_client.mem0
from benchmarks.measurement.http_connection import HttpConnection, build_request, session_path
from benchmarks.measurement.random_conversations import ConversationGenerator
from benchmarks.measurement.timing import Timing
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.embedder import Matrix
from engram_client.langgraph import EngramStore

SEED = 20260501
TURN_REQUESTS = 25
"""Requests to one store before the next one's turn, so that changes in the machine's speed affect all equally."""

TOP_K = 10
WARM_UP = 5
FULL_SYNCHRONOUS = 2


class StoreResult(msgspec.Struct, kw_only=True):
    """One store."""

    name: str
    is_durable: bool
    """Whether a note is on the disk when `add` returns."""
    add: Timing
    search: Timing
    stands_for: str = ""
    """The store whose interface it has."""


class TextEmbedder(Protocol):
    """The model of a peer."""

    @property
    def dimension(self) -> int:
        """The numbers in a vector."""

    def embed(self, texts: Sequence[str]) -> Matrix:
        """Return a vector for each text."""


class NoteStore(Protocol):
    """Keeps notes and finds them."""

    name: str
    stands_for: str

    def is_durable(self) -> bool:
        """Return whether a note is on the disk when `add` returns."""

    def add(self, note: str) -> None:
        """Keep a note, so that the next search can find it."""

    def search(self, query: str) -> Sequence[str]:
        """Return the ten best notes, best first."""


class EngramHttpStore:
    """A node on this machine."""

    name = "engram, over HTTP"
    stands_for = ""

    def __init__(self, port: int) -> None:
        self._loop = asyncio.new_event_loop()
        self._connection = self._loop.run_until_complete(HttpConnection.open(port))

    def is_durable(self) -> bool:
        """Every write is."""
        return True

    def add(self, note: str) -> None:
        """Write a message."""
        self._post("/messages", {"role": "user", "content": note})

    def search(self, query: str) -> Sequence[str]:
        """Search the session."""
        response = msgspec.json.decode(self._post("/search", {"query": query, "top_k": TOP_K}))
        return [hit["text"] for hit in response["results"]]

    def _post(self, path: str, body: object) -> bytes:
        request = build_request("POST", session_path("notes", path), body)
        response = self._loop.run_until_complete(self._connection.send(request))
        assert response.status in {200, 204}, response.body
        return response.body


class LangGraphSqliteStore:
    """LangGraph's store in a file of SQLite."""

    name = "LangGraph SqliteStore"
    stands_for = ""

    def __init__(self, folder: Path, embedder: TextEmbedder) -> None:
        connection = pysqlite3.connect(str(folder / "langgraph.db"), check_same_thread=False, isolation_level=None)
        self._store: BaseStore = SqliteStore(
            connection,
            index={
                "dims": embedder.dimension,
                "embed": lambda texts: embedder.embed(texts).tolist(),
                "text_fields": ["text"],  # it ignores `fields`, and would embed the value's JSON
            },
        )
        self._store.setup()
        self._count = 0

    def is_durable(self) -> bool:
        """Ask its connection."""
        return _is_synchronous_full(self._store.conn)

    def add(self, note: str) -> None:
        """Put a value under a key of its own."""
        self._count += 1
        self._store.put(("notes",), str(self._count), {"text": note})

    def search(self, query: str) -> Sequence[str]:
        """Search by vector."""
        return [item.value["text"] for item in self._store.search(("notes",), query=query, limit=TOP_K)]


class LangGraphOnEngram(LangGraphSqliteStore):
    """The same program with a node."""

    name = "EngramStore"
    stands_for = LangGraphSqliteStore.name

    def __init__(self, client: engram_client.Engram) -> None:
        self._store = EngramStore(client, index={"fields": ["text"]})
        self._count = 0

    def is_durable(self) -> bool:
        """Every write is."""
        return True


class Mem0LocalStore:
    """mem0 with a folder of its own; the API keys are dummies for clients that it creates, but never uses."""

    name = "mem0"
    stands_for = ""

    def __init__(self, folder: Path, embedder: TextEmbedder) -> None:
        unused = {"provider": "openai", "config": {"api_key": "unused"}}
        vectors = {"path": str(folder / "qdrant"), "embedding_model_dims": embedder.dimension, "on_disk": True}
        self.memory = Memory.from_config(
            {
                "vector_store": {"provider": "qdrant", "config": vectors},
                "history_db_path": str(folder / "history.db"),
                "llm": unused,
                "embedder": unused,
            }
        )
        self.memory.embedding_model = _Mem0EmbedderAdapter(embedder)

    def is_durable(self) -> bool:
        """Ask one of its two connections: both have SQLite's own settings."""
        return _is_synchronous_full(self.memory.db.connection)

    def add(self, note: str) -> None:
        """Keep it as it is."""
        self.memory.add(note, user_id="notes", infer=False)

    def search(self, query: str) -> Sequence[str]:
        """Search the user's memories, with its own threshold."""
        response = self.memory.search(query, filters={"user_id": "notes"}, top_k=TOP_K)
        return [hit["memory"] for hit in response["results"]]


class Mem0OnEngram(Mem0LocalStore):
    """The same program with a node."""

    name = "engram_client.mem0"
    stands_for = Mem0LocalStore.name

    def __init__(self, client: engram_client.Engram) -> None:
        self.memory = engram_client.mem0.Memory(client=client)

    def is_durable(self) -> bool:
        """Every write is."""
        return True


class _Mem0EmbedderAdapter:
    """The embedder with the method that mem0 calls."""

    def __init__(self, embedder: TextEmbedder) -> None:
        self._embedder = embedder

    def embed(self, text: str, memory_action: str | None = None) -> list[float]:  # noqa: ARG002 - it is given
        return self._embedder.embed([text])[0].tolist()  # type: ignore[no-any-return]


def main(port: str, folder: str, notes: str, queries: str) -> None:
    """Measure, and write the results to standard output as JSON."""
    embedder = BuiltinEmbedder()
    with engram_client.Engram(f"http://127.0.0.1:{port}") as client:
        stores: list[NoteStore] = [
            EngramHttpStore(int(port)),
            LangGraphSqliteStore(Path(folder), embedder),
            Mem0LocalStore(Path(folder), embedder),
            LangGraphOnEngram(client),
            Mem0OnEngram(client),
        ]
        sys.stdout.buffer.write(msgspec.json.encode(measure(stores, int(notes), int(queries))))


def measure(stores: Sequence[NoteStore], notes: int, queries: int) -> list[StoreResult]:
    """Let each store add the same `notes` and answer the same `queries`, in turns."""
    generator = ConversationGenerator(SEED)
    texts, query_texts = [generator.text() for _ in range(notes)], [generator.query() for _ in range(queries)]
    for store in stores:
        for number in range(WARM_UP):
            store.add(f"{generator.text()} {number}")
            store.search(generator.query())
    added = _time_interleaved([store.add for store in stores], texts)
    searched = _time_interleaved([store.search for store in stores], query_texts)
    for store in stores:
        assert store.search(texts[0])[0] == texts[0], f"{store.name} does not find what it was given"
    return [
        StoreResult(name=store.name, is_durable=store.is_durable(), add=add, search=search, stands_for=store.stands_for)
        for store, add, search in zip(stores, added, searched, strict=True)
    ]


def _time_interleaved(calls: Sequence[Callable[[str], object]], texts: Sequence[str]) -> list[Timing]:
    latencies_s: list[list[float]] = [[] for _ in calls]
    for turn, start in enumerate(range(0, len(texts), TURN_REQUESTS)):
        for position in range(len(calls)):
            which = (position + turn) % len(calls)
            for text in texts[start : start + TURN_REQUESTS]:
                started_s = time.perf_counter()
                calls[which](text)
                latencies_s[which].append(time.perf_counter() - started_s)
    return [Timing(each, sum(each)) for each in latencies_s]


def _is_synchronous_full(connection: Any) -> bool:
    """Return whether SQLite flushes a transaction to the disk before it says that it is committed."""
    return bool(connection.execute("PRAGMA synchronous").fetchone()[0] >= FULL_SYNCHRONOUS)


if __name__ == "__main__":
    main(*sys.argv[1:])
