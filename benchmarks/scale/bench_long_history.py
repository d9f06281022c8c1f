"""Does the cost of a history of a million tokens grow faster than its length?

    python -m benchmarks.scale.bench_long_history     two minutes; needs `make data`; writes nothing

A new node with the recall model stores a quarter of a chat of BEAM 1M, and another node all of it. That is done twice: as BEAM's
sessions, with each question in a new chat, and as one chat that goes on. Times are those that the client waits.
"""

import argparse
import json
import sys
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from functools import partial
from itertools import groupby
from pathlib import Path
from statistics import median
from typing import Final, NamedTuple
from uuid import uuid4

from rich.console import Console
from rich.table import Table

from benchmarks.measurement.cpu_time import group_pss_bytes
from benchmarks.recall.datasets import DatasetMessage, parse_beam_entry, read_xz_json
from benchmarks.recall.prompt_client import PromptClient
from benchmarks.recall.public_histories import REQUEST_DELAY
from engram_client import MEMORY_TOOL
from tests.server_process import ServerProcess, find_free_port
from tools.public_data import CONVERSATIONS_DIR

USER_ID: Final = "ann"
LONG_CHAT_ID: Final = "long-chat"
BATCH_MESSAGES: Final = 100
SHARES: Final = (0.25, 1)
NODE_SETTINGS: Final = {"ENGRAM_RECALL_MODEL": "minilm", "ENGRAM_FRONTS": "0"}


class TurnTimes(NamedTuple):
    """Seconds of a turn's first prompt, and of those that each answer a look-up."""

    prompt_s: float
    query_s: float
    exact_s: float


def _time_s(action: Callable[[], object]) -> float:
    started_s = time.perf_counter()
    action()
    return time.perf_counter() - started_s


def _store(client: PromptClient, messages: Sequence[DatasetMessage], *, is_one_chat: bool) -> None:
    for session_id, group in groupby(messages, lambda each: LONG_CHAT_ID if is_one_chat else f"old-{each.session}"):
        rows = [{"role": each.role, "content": each.text, "timestamp": each.when.isoformat()} for each in group]
        for start in range(0, len(rows), BATCH_MESSAGES):
            client.write(session_id, USER_ID, messages[0].when, rows[start : start + BATCH_MESSAGES])


def _build_call(**arguments: str) -> Mapping[str, object]:
    function = {"name": MEMORY_TOOL, "arguments": json.dumps(arguments)}
    return {"role": "assistant", "tool_calls": [{"id": uuid4().hex, "type": "function", "function": function}]}


def _play_turn(client: PromptClient, session_id: str, now: datetime, question: str) -> TurnTimes:
    def time_prompt_s(message: Mapping[str, object]) -> float:
        client.write(session_id, USER_ID, now, [message])
        return _time_s(partial(client.fetch_prompt, session_id, now, memory_tool=True))

    times = TurnTimes(
        prompt_s=time_prompt_s({"role": "user", "content": question}),
        query_s=time_prompt_s(_build_call(query=question)),
        exact_s=time_prompt_s(_build_call(exact=max(question.strip("?").split(), key=len))),
    )
    client.write(session_id, USER_ID, now, [{"role": "assistant", "content": "Noted."}])
    return times


def measure(messages: Sequence[DatasetMessage], questions: Sequence[str], *, is_one_chat: bool) -> dict[str, float]:
    """Return the figures of a new node that stores `messages`, by their labels."""
    now = messages[-1].when + REQUEST_DELAY

    def play_turn(client: PromptClient, question: str) -> TurnTimes:
        return _play_turn(client, LONG_CHAT_ID if is_one_chat else uuid4().hex, now, question)

    with tempfile.TemporaryDirectory() as folder:
        with ServerProcess(Path(folder), find_free_port(), NODE_SETTINGS) as server:
            client = PromptClient(server.url)
            store_s = _time_s(partial(_store, client, messages, is_one_chat=is_one_chat))
            embed_s = _time_s(client.wait_for_vectors)
            first, *later = [play_turn(client, question) for question in questions[:-1]]
            memory_bytes = group_pss_bytes(server.pid)
        with ServerProcess(Path(folder), find_free_port(), NODE_SETTINGS) as server:
            restarted = play_turn(PromptClient(server.url), questions[-1])
    warm = TurnTimes(*map(median, zip(*later, strict=True)))
    return {
        "store, s": store_s,
        "embed, s": embed_s,
        "first prompt, ms": 1000 * first.prompt_s,
        "first prompt after a restart, ms": 1000 * restarted.prompt_s,
        "warm prompt, ms": 1000 * warm.prompt_s,
        "prompt with a look-up by query, ms": 1000 * warm.query_s,
        "prompt with an exact look-up, ms": 1000 * warm.exact_s,
        "memory of the node, MB": memory_bytes / 1e6,
    }


def main(arguments: Sequence[str]) -> int:
    """Measure, and show a table for each way to store the history."""
    parser = argparse.ArgumentParser(prog="bench_long_history", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--dataset", type=Path, default=CONVERSATIONS_DIR / "beam_1m_untuned.json.xz")
    options = parser.parse_args(arguments)
    chat, *_ = map(parse_beam_entry, read_xz_json(options.dataset).values())
    questions = [each.text for each in chat.questions]
    counts = [round(share * len(chat.messages)) for share in SHARES]
    for title, is_one_chat in (("sessions", False), ("one chat", True)):
        columns = []
        for count in counts:
            print(f"{title}: {count} messages", file=sys.stderr)
            columns.append(measure(chat.messages[:count], questions, is_one_chat=is_one_chat))
        small, large = columns
        table = Table(title, *(f"{count} messages" for count in counts), "ratio")
        for label in small:
            table.add_row(label, f"{small[label]:.1f}", f"{large[label]:.1f}", f"{large[label] / small[label]:.1f}")
        Console(width=140).print(table)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
