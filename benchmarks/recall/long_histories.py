"""Does a default context of a long history, or of a long file, have what a request needs?

    python -m benchmarks.recall.long_histories                  half an hour, most of it for the recall model, which it downloads
    python -m benchmarks.recall.long_histories --set implicit files
    python -m benchmarks.recall.long_histories --data-dir DIR   keeps the node's data, so that the next run of these sets embeds nothing
    python -m benchmarks.recall.long_histories --set LoCoMo BEAM LongMemEval    the subsets of `make data`
    python -m benchmarks.recall.long_histories --locomo locomo10.json --beam BEAM/chats/100K    the parts that engram was not tuned on

A node without settings gets each history, and each request as a new conversation. A figure is the number of requests with all their needs
shown; a message counts if half of it is. Top-k is given for the built-in vectors, and for the node's own of MiniLM.

For its default sets it reads two files from the folder `data` in DATA_DIR, and leaves out the sets of one that is missing:

    histories_dev.json.xz   {users: [{id, set, now, conversations: [{time, messages: [{id, role, content}]}], requests: [{turns, needs}]}]}
    files_everyday.json     [{files: [{name, text}], questions: [{question, needs}]}]

`needs` is a list of alternatives each: ids of messages, or `{text}` of a file. benchmarks/README.md names the sources.
"""

import argparse
import json
import lzma
import os
import re
import sqlite3
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path
from statistics import fmean, median
from typing import Any, Final
from urllib.request import Request, urlopen
from uuid import uuid4

import numpy as np
from rich.console import Console
from rich.progress import track
from rich.table import Table

from benchmarks.recall import datasets
from benchmarks.recall.plain_contexts import METHODS, PlainContexts
from benchmarks.recall.public_histories import load_untuned_beam, load_untuned_locomo, to_users
from engram.events import FILES_COLLECTION, RECALL_VECTOR_BYTES, record_name
from engram.files.passages import split_passages
from engram.files.records import READER_VERSION, FileContent
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.pretrained.recall_model import load_recall_model
from engram.inference.tokens import TokenCounter
from engram.recall.index.vectors import Floats
from engram.util.clock import SystemClock
from tests.server_process import ServerProcess, find_free_port
from tools.public_data import CONVERSATIONS_DIR

Json = Any

HISTORIES: Final = CONVERSATIONS_DIR / "histories_dev.json.xz"
FILES: Final = CONVERSATIONS_DIR / "files_everyday.json"
HISTORY_SETS: Final = ("implicit", "changing", "projects")
SETS: Final = (*HISTORY_SETS, "files")

STEP: Final = timedelta(seconds=20)


class Run:
    """A node, and the budget of its contexts."""

    def __init__(self, node: ServerProcess, data_dir: Path, budget: int) -> None:
        self._node, self._data_dir, self._budget = node, data_dir, budget
        self._builtin = BuiltinEmbedder()
        self._model, self._tokens = load_recall_model(downloads=True), TokenCounter()
        self.context_durations_s: list[float] = []

    def call(self, method: str, path: str, body: Json = None) -> bytes:
        """Send a request, and return the body of the response."""
        data, kind = (
            (body.encode(), "text/plain") if isinstance(body, str) else (json.dumps(body).encode(), "application/json")
        )
        request = Request(self._node.url + path, None if body is None else data, {"Content-Type": kind}, method=method)
        with urlopen(request, timeout=300) as response:
            return bytes(response.read())

    def write(self, session_id: str, user_id: str, began: datetime, messages: Sequence[Json]) -> None:
        """Store a conversation."""
        rows = [{"timestamp": (began + number * STEP).isoformat(), **each} for number, each in enumerate(messages)]
        self.call("POST", f"/sessions/{session_id}/messages", {"messages": rows, "session": {"user_id": user_id}})

    def wait_for_vectors(self) -> None:
        """Return when the recall model has read everything."""
        with Console(stderr=True).status("") as status:
            while pending := re.findall(rb"\nengram_recall_vectors_pending ([1-9]\d*)", self.call("GET", "/metrics")):
                status.update(f"{int(pending[0])} texts wait for the recall model")
                time.sleep(1)

    def measure_history(self, user: Json) -> Iterator[tuple[str, bool]]:
        """Yield for each request and method whether all needs are shown."""
        messages = [(each["time"][:10], message) for each in user["conversations"] for message in each["messages"]]
        ids, texts = ([message[field] for _, message in messages] for field in ("id", "content"))
        costs = self._tokens.count_all([f"- [{day}] {each['role']}: {each['content']}\n" for day, each in messages])
        stored = dict(
            self._read_vectors(
                user["id"], "message_id", "JOIN messages m ON m.session_key = v.session_key AND ordinal = number"
            )
        )
        plain = self._build_plain(
            texts, costs, [stored.get(each, np.zeros(RECALL_VECTOR_BYTES, np.float32)) for each in ids]
        )
        for request in user["requests"]:
            query = request["turns"][-1]["content"]
            shown = {method: {ids[each] for each in positions} for method, positions in self._fill(plain, query)}
            items = self._ask(user["id"], datetime.fromisoformat(user["now"]), request["turns"])
            shown["engram"] = {each["id"] for each in items if each.get("left_out_tokens", 0) <= each["tokens"]}
            yield from ((method, all(map(found.intersection, request["needs"]))) for method, found in shown.items())

    def measure_files(self, user_id: str, owner: Json) -> Iterator[tuple[str, bool]]:
        """Yield for each question and method whether all its evidence is shown."""
        stored: defaultdict[str, list[Floats]] = defaultdict(list)
        for name, vectors in self._read_vectors(user_id, "name", ""):
            stored[name] += list(vectors)
        texts = [passage for file in owner["files"] for passage in _split_file(file)]
        rows = [row for file in owner["files"] for row in stored[record_name(FILES_COLLECTION, file["name"])]]
        plain = self._build_plain(texts, self._tokens.count_all([f"- {text}\n" for text in texts]), rows)
        for question in owner["questions"]:
            shown = {
                method: [texts[each] for each in sorted(positions)]
                for method, positions in self._fill(plain, question["question"])
            }
            items = self._ask(
                user_id,
                datetime.fromtimestamp(SystemClock().now_ms() / 1000, UTC),
                [{"role": "user", "content": question["question"]}],
            )
            shown["engram"] = [each["text"] for each in items if "file" in each]
            for method, passages in shown.items():
                text = _keep_letters("".join(passages))
                yield (
                    method,
                    all(any(_keep_letters(each["text"]) in text for each in need) for need in question["needs"]),
                )

    def _build_plain(
        self, texts: Sequence[str], costs: Sequence[int], vectors: Sequence[Floats]
    ) -> Sequence[PlainContexts]:
        return [PlainContexts(texts, costs, each) for each in (list(self._builtin.embed(texts)), vectors)]

    def _fill(self, plain: Sequence[PlainContexts], query: str) -> Iterator[tuple[str, list[int]]]:
        budget = self._budget - self._tokens.count(query)
        yield from plain[0].fill(query, self._builtin.embed([query])[0], budget)
        yield "top-k, MiniLM", dict(plain[1].fill(query, self._model.embed([query])[0], budget))["top-k"]

    def _ask(self, user_id: str, now: datetime, turns: Sequence[Json]) -> list[Json]:
        session_id, later = uuid4().hex, (now + timedelta(minutes=2)).isoformat().replace("+", "%2B")
        self.write(session_id, user_id, now, turns)
        started_s = time.perf_counter()
        context = json.loads(
            self.call("GET", f"/sessions/{session_id}/context?scope=user&max_tokens={self._budget}&now={later}")
        )
        self.context_durations_s.append(time.perf_counter() - started_s)
        self.call("DELETE", f"/sessions/{session_id}")
        return [
            item for section in context["sections"] if section["name"] != "conversation" for item in section["items"]
        ]

    def _read_vectors(self, user_id: str, column: str, join: str) -> Iterator[tuple[str, Floats]]:
        query = f"SELECT {column}, vectors FROM recall_vectors v JOIN profiles USING (session_key) {join} WHERE user_id = ? ORDER BY v.slot"
        with closing(sqlite3.connect(self._data_dir / "projections.db")) as connection:
            for key, data in connection.execute(query, (user_id,)).fetchall():
                vectors = np.frombuffer(data, np.int8).reshape(-1, RECALL_VECTOR_BYTES).astype(np.float32)
                yield key, vectors / np.maximum(np.linalg.norm(vectors, axis=1, keepdims=True), 1.0)


def _split_file(file: Json) -> list[str]:
    text_format = "markdown" if file["name"].endswith(".md") else "text"
    content = FileContent(text=file["text"], format=text_format, size_bytes=0, sha256="", reader_version=READER_VERSION)
    return [passage.text for passage in split_passages(file["name"], file["text"], content)]


def _keep_letters(text: str) -> str:
    return re.sub(r"[\W_]+", "", text.casefold())


def measure(run: Run, users: Sequence[Json], owners: Sequence[Json]) -> dict[str, dict[str, list[bool]]]:
    """Return the marks of each method by set."""
    conversations = [
        (user["id"], each) for user in users for each in sorted(user["conversations"], key=lambda each: each["time"])
    ]
    for number, (user_id, each) in enumerate(conversations):
        run.write(f"past-{number}", user_id, datetime.fromisoformat(each["time"]), each["messages"])
    for number, owner in enumerate(owners):
        for file in owner["files"]:
            run.call("PUT", f"/files/{file['name']}?user_id=reader-{number}", file["text"])
    run.wait_for_vectors()
    jobs = [(user["set"], run.measure_history(user)) for user in users]
    jobs += [("files", run.measure_files(f"reader-{number}", owner)) for number, owner in enumerate(owners)]
    marks: dict[str, dict[str, list[bool]]] = defaultdict(lambda: defaultdict(list))
    for name, job in track(jobs, "asking", console=Console(stderr=True), transient=True):
        for method, is_met in job:
            marks[name][method].append(is_met)
    return marks


def _is_present(path: Path) -> bool:
    if not path.exists():
        print(f"left out: there is no {path}; benchmarks/README.md describes it", file=sys.stderr)
    return path.exists()


def _load_users(sets: Sequence[str], locomo: Path | None, beam: Path | None) -> list[Json]:
    users: list[Json] = []
    if set(sets) & set(HISTORY_SETS) and _is_present(HISTORIES):
        users += [user for user in json.loads(lzma.decompress(HISTORIES.read_bytes()))["users"] if user["set"] in sets]
    for name in (name for name in datasets.FILES if name in sets):
        users += to_users(name, datasets.load_conversations(name, CONVERSATIONS_DIR))
    if locomo:
        users += to_users("LoCoMo-6-10", load_untuned_locomo(locomo))
    if beam:
        users += to_users("BEAM-11-20", load_untuned_beam(beam))
    return users


def main(arguments: Sequence[str]) -> int:
    """Measure and show a table."""
    parser = argparse.ArgumentParser(prog="long_histories", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--budget", type=int, default=2_000, help="in tokens; default: 2000")
    parser.add_argument("--set", nargs="+", choices=(*SETS, *datasets.FILES), default=())
    parser.add_argument("--locomo", type=Path, metavar="FILE", help="locomo10.json, for its conversations 6 to 10")
    parser.add_argument("--beam", type=Path, metavar="FOLDER", help="BEAM's chats/100K, for its chats 11 to 20")
    parser.add_argument("--data-dir", type=Path)
    options = parser.parse_args(arguments)
    sets = options.set if options.set or options.locomo or options.beam else SETS
    try:
        users = _load_users(sets, options.locomo, options.beam)
    except FileNotFoundError as error:
        parser.error(f"there is no {error.filename}; benchmarks/README.md says how to get the data")
    owners = json.loads(FILES.read_bytes()) if "files" in sets and _is_present(FILES) else []
    if not users and not owners:
        return 0
    with tempfile.TemporaryDirectory() as folder:
        data_dir = (options.data_dir or Path(folder, "data")).absolute()
        environ = {name: value for name, value in os.environ.items() if name.startswith("HF_")}
        environ |= {"ENGRAM_RECALL_MODEL": "auto", "SUMMARIZER": "off", "ENGRAM_DATA_DIR": str(data_dir)}
        with ServerProcess(Path(folder), find_free_port(), environ) as node:
            run = Run(node, data_dir, options.budget)
            marks = measure(run, users, owners)
    table = Table(
        "set", "requests", *METHODS, "top-k, MiniLM", "engram", title=f"All needs shown in {options.budget} tokens"
    )
    for name, by_method in marks.items():
        table.add_row(
            name, str(len(by_method["engram"])), *(f"{sum(each)} ({fmean(each):.0%})" for each in by_method.values())
        )
    table.caption = f"median time of a context: {1000 * median(run.context_durations_s):.0f} ms"
    Console().print(table)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
