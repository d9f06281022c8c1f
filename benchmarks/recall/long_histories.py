"""Does a default prompt have all that a request needs of a long history?

    python -m benchmarks.recall.long_histories                  the published sets; needs `make data`; twenty minutes
    python -m benchmarks.recall.long_histories --set LoCoMo BEAM LongMemEval    those that engram was tuned on
    python -m benchmarks.recall.long_histories --data-dir DIR   keeps the node's data for the next run of the same sets

A node without settings gets each history, and each request as a new chat. A figure is the number of requests with all their needs
shown; a message counts if half of it is. The baselines get as many tokens as engram's prompts for that history have on average.
Top-k has one vector of MiniLM, which is downloaded, for each message. The hybrid adds the z-scores of that and of BM25. With `-user`, a
method searches only the user's messages, and with `built-in` it uses the built-in embedder.

The sets `implicit`, `changing`, `projects` and `files` are read from two files of your own, in the folder `data` of DATA_DIR:

    histories_dev.json.xz   {users: [{id, set, now, conversations: [{time, messages: [{id, role, content}]}], requests: [{turns, needs}]}]}
    files_everyday.json     [{files: [{name, text}], questions: [{question, needs}]}]

`needs` is a list of alternatives each: ids of messages, or `{text}` of a file.
"""

import argparse
import json
import os
import re
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from statistics import fmean, median
from typing import Any, Final, NamedTuple

from rich.console import Console
from rich.progress import track
from rich.table import Table

from benchmarks.recall import datasets
from benchmarks.recall.plain_contexts import CHAT_METHODS, PlainChatContexts
from benchmarks.recall.prompt_client import Prompt, PromptClient
from benchmarks.recall.public_histories import (
    PUBLISHED_FILES,
    load_set,
    load_untuned_beam,
    load_untuned_locomo,
    to_users,
)
from engram.files.passages import split_passages
from engram.files.records import READER_VERSION, FileContent
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.pretrained.recall_model import load_recall_model
from engram.inference.tokens import TokenCounter
from engram.util.clock import SystemClock
from tests.server_process import ServerProcess, find_free_port
from tools.public_data import CONVERSATIONS_DIR

Json = Any

HISTORIES: Final = CONVERSATIONS_DIR / "histories_dev.json.xz"
FILES: Final = CONVERSATIONS_DIR / "files_everyday.json"
HISTORY_SETS: Final = ("implicit", "changing", "projects")
PUBLIC_SETS: Final = (*PUBLISHED_FILES, *datasets.FILES)
BUILTIN_METHODS: Final = {"top-k, built-in": "top-k", "top-k-user, built-in": "top-k-user"}
ALL_METHODS: Final = (*CHAT_METHODS, *BUILTIN_METHODS, "engram")


class Outcome(NamedTuple):
    """The prompt for a request, and for each method whether all needs are shown."""

    prompt: Prompt
    is_met: Mapping[str, bool]


class Corpus(NamedTuple):
    """What the baselines search, and the line that shows each text."""

    roles: Sequence[str]
    texts: Sequence[str]
    lines: Sequence[str]


class Run:
    """Scores a node's prompts, and the baselines."""

    def __init__(self, client: PromptClient, budget: int | None) -> None:
        self.client, self._budget = client, budget
        self._builtin = BuiltinEmbedder()
        self._model, self._tokens = load_recall_model(downloads=True), TokenCounter()

    def measure_history(self, user: Json) -> Iterator[Outcome]:
        """Yield the outcome of each request."""
        conversations = sorted(user["conversations"], key=lambda each: each["time"])
        messages = [(each["time"][:10], message) for each in conversations for message in each["messages"]]
        ids, roles, texts = ([message[field] for _, message in messages] for field in ("id", "role", "content"))
        lines = [f"- [{day}] {each['role']}: {each['content']}\n" for day, each in messages]
        chats = [request["turns"] for request in user["requests"]]
        results = self._ask_all(user["id"], datetime.fromisoformat(user["now"]), chats, Corpus(roles, texts, lines))
        for request, (prompt, baselines) in zip(user["requests"], results, strict=True):
            shown = {method: {ids[each] for each in positions} for method, positions in baselines.items()}
            shown["engram"] = {
                each["id"] for each in prompt.recalled if each.get("left_out_tokens", 0) <= each["tokens"]
            }
            is_met = {method: all(map(found.intersection, request["needs"])) for method, found in shown.items()}
            yield Outcome(prompt, is_met)

    def measure_files(self, user_id: str, owner: Json) -> Iterator[Outcome]:
        """Yield the outcome of each question."""
        texts = [passage for file in owner["files"] for passage in _split_file(file)]
        chats = [[{"role": "user", "content": each["question"]}] for each in owner["questions"]]
        now = datetime.fromtimestamp(SystemClock().now_ms() / 1000, UTC)
        corpus = Corpus(["user"] * len(texts), texts, [f"- {text}\n" for text in texts])
        results = self._ask_all(user_id, now, chats, corpus)
        for question, (prompt, baselines) in zip(owner["questions"], results, strict=True):
            shown = {method: [texts[each] for each in sorted(positions)] for method, positions in baselines.items()}
            shown["engram"] = [each["text"] for each in prompt.recalled if "file" in each]
            yield Outcome(prompt, {method: _has_needs(each, question["needs"]) for method, each in shown.items()})

    def _ask_all(
        self, user_id: str, now: datetime, chats: Sequence[Json], corpus: Corpus
    ) -> Iterator[tuple[Prompt, dict[str, list[int]]]]:
        """Yield each chat's prompt, and the positions of the texts that each baseline shows."""
        prompts = [self.client.ask(user_id, now, turns, max_tokens=self._budget) for turns in chats]
        mean_tokens = round(fmean(self._tokens.count_all([prompt.text for prompt in prompts])))
        costs = self._tokens.count_all(corpus.lines)
        builtin, minilm = (
            PlainChatContexts(corpus.roles, corpus.texts, costs, list(each.embed(corpus.texts)))
            for each in (self._builtin, self._model)
        )
        for turns, prompt in zip(chats, prompts, strict=True):
            query = turns[-1]["content"]
            budget = mean_tokens - self._tokens.count(query)
            baselines = minilm.fill(query, self._model.embed([query])[0], budget)
            shown = builtin.fill(query, self._builtin.embed([query])[0], budget)
            yield prompt, baselines | {name: shown[method] for name, method in BUILTIN_METHODS.items()}


def _has_needs(passages: Sequence[str], needs: Json) -> bool:
    text = _keep_letters("".join(passages))
    return all(any(_keep_letters(each["text"]) in text for each in need) for need in needs)


def _split_file(file: Json) -> list[str]:
    text_format = "markdown" if file["name"].endswith(".md") else "text"
    content = FileContent(text=file["text"], format=text_format, size_bytes=0, sha256="", reader_version=READER_VERSION)
    return [passage.text for passage in split_passages(file["name"], file["text"], content)]


def _keep_letters(text: str) -> str:
    return re.sub(r"[\W_]+", "", text.casefold())


def measure(run: Run, users: Sequence[Json], owners: Sequence[Json]) -> dict[str, list[Outcome]]:
    """Return the outcomes by set."""
    conversations = [
        (user["id"], each) for user in users for each in sorted(user["conversations"], key=lambda each: each["time"])
    ]
    for number, (user_id, each) in enumerate(conversations):
        run.client.write(f"past-{number}", user_id, datetime.fromisoformat(each["time"]), each["messages"])
    for number, owner in enumerate(owners):
        for file in owner["files"]:
            run.client.call("PUT", f"/files/{file['name']}?user_id=reader-{number}", file["text"])
    run.client.wait_for_vectors()
    jobs = [(user["set"], run.measure_history(user)) for user in users]
    jobs += [("files", run.measure_files(f"reader-{number}", owner)) for number, owner in enumerate(owners)]
    outcomes: dict[str, list[Outcome]] = defaultdict(list)
    for name, job in track(jobs, "asking", console=Console(stderr=True), transient=True):
        outcomes[name] += job
    return outcomes


def _build_table(outcomes_by_set: Mapping[str, Sequence[Outcome]]) -> Table:
    table = Table("", *outcomes_by_set, title="All needs shown")
    labels = ("requests", "mean tokens", *ALL_METHODS, "median ms")
    for row in zip(labels, *map(_format_column, outcomes_by_set.values()), strict=True):
        table.add_row(*row)
    return table


def _format_column(outcomes: Sequence[Outcome]) -> list[str]:
    tokens = fmean(TokenCounter().count_all([each.prompt.text for each in outcomes]))
    counts = [sum(each.is_met[method] for each in outcomes) for method in ALL_METHODS]
    cells = [f"{count} ({count / len(outcomes):.0%})" for count in counts]
    duration_ms = 1000 * median(each.prompt.duration_s for each in outcomes)
    return [str(len(outcomes)), f"{tokens:.0f}", *cells, f"{duration_ms:.0f}"]


def _load_users(sets: Sequence[str], locomo: Path | None, beam: Path | None) -> list[Json]:
    users: list[Json] = []
    if set(sets) & set(HISTORY_SETS):
        users += [user for user in datasets.read_xz_json(HISTORIES)["users"] if user["set"] in sets]
    for name in (name for name in PUBLIC_SETS if name in sets):
        users += to_users(name, load_set(name, CONVERSATIONS_DIR))
    if locomo:
        users += to_users("LoCoMo-6-10", load_untuned_locomo(locomo))
    if beam:
        users += to_users("BEAM-11-20", load_untuned_beam(beam))
    return users


def main(arguments: Sequence[str]) -> int:
    """Measure and show a table."""
    parser = argparse.ArgumentParser(prog="long_histories", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--budget", type=int, help="`max_tokens` of the prompts, instead of their default")
    parser.add_argument("--set", nargs="+", choices=(*PUBLIC_SETS, *HISTORY_SETS, "files"), default=())
    parser.add_argument("--locomo", type=Path, metavar="FILE", help="locomo10.json, for its conversations 6 to 10")
    parser.add_argument("--beam", type=Path, metavar="FOLDER", help="BEAM's chats/100K, for its chats 11 to 20")
    parser.add_argument("--data-dir", type=Path)
    options = parser.parse_args(arguments)
    sets = options.set if options.set or options.locomo or options.beam else tuple(PUBLISHED_FILES)
    try:
        users = _load_users(sets, options.locomo, options.beam)
        owners = json.loads(FILES.read_bytes()) if "files" in sets else []
    except FileNotFoundError as error:
        parser.error(f"there is no {error.filename}; `make data` downloads the public sets")
    with tempfile.TemporaryDirectory() as folder:
        data_dir = (options.data_dir or Path(folder, "data")).absolute()
        environ = {name: value for name, value in os.environ.items() if name.startswith("HF_")}
        environ |= {"ENGRAM_RECALL_MODEL": "auto", "ENGRAM_DATA_DIR": str(data_dir)}
        with ServerProcess(Path(folder), find_free_port(), environ) as node:
            outcomes = measure(Run(PromptClient(node.url), options.budget), users, owners)
    Console(width=150).print(_build_table(outcomes))
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
