"""What does a look-up cost the node, beside a prompt?

    python -m benchmarks.speed.bench_look_ups     a few minutes; needs `make data`; writes nothing

One user has 1 000, and one 50 000 turns of LoCoMo, in chats of 500. Each of its questions gets a prompt, then one with a
look-up, and then that prompt again, as a later step does. Measured is the node's processor time.
"""

import argparse
import itertools
import json
import os
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from uuid import uuid4

from rich.console import Console
from rich.table import Table

from benchmarks.measurement.cpu_time import cpu_time_s, wait_idle
from benchmarks.recall.datasets import load_conversations
from engram_client import MEMORY_TOOL, Engram, Session, User
from tests.server_process import ServerProcess, find_free_port

CHAT_MESSAGES = 500
ROUNDS = 20

LOOK_UPS: Mapping[str, Callable[[str], Mapping[str, object]]] = {
    "query": lambda text: {"query": text},
    "query, brief": lambda text: {"query": text, "brief": True},
    "exact, a long word": lambda text: {"exact": max(text.strip("?").split(), key=len)},
    "exact, 'the'": lambda _: {"exact": "the"},
    "list": lambda _: {"since": "2020"},
    "read": lambda _: {"read": "#0"},
}


def _store(user: User, texts: Sequence[str]) -> None:
    for start in range(0, len(texts), CHAT_MESSAGES):
        roles = itertools.cycle(["user", "assistant"])
        chat = texts[start : start + CHAT_MESSAGES]
        user.session(uuid4().hex).add_all({"role": next(roles), "content": text} for text in chat)


def _time_prompt(server: ServerProcess, chat: Session) -> float:
    before_s = cpu_time_s(server.pid)
    chat.prompt(memory_tool=True)
    return cpu_time_s(server.pid) - before_s


def _time_turn(server: ServerProcess, user: User, question: str, arguments: Mapping[str, object]) -> list[float]:
    chat = user.session(uuid4().hex)
    chat.add(question)
    first_s = _time_prompt(server, chat)
    call = {"id": "c1", "type": "function", "function": {"name": MEMORY_TOOL, "arguments": json.dumps(arguments)}}
    chat.add_all([{"role": "assistant", "tool_calls": [call]}])
    return [first_s, _time_prompt(server, chat), _time_prompt(server, chat)]


def main(arguments: Sequence[str]) -> int:
    """Measure and show a table."""
    parser = argparse.ArgumentParser(prog="bench_look_ups", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--messages", type=int, nargs="+", default=[1_000, 50_000], help="the sizes of the histories")
    parser.add_argument("--recall-model", default="off", help="as ENGRAM_RECALL_MODEL; it must first read the history")
    options = parser.parse_args(arguments)
    conversations = load_conversations("LoCoMo", Path(os.environ.get("DATA_DIR", "downloads")) / "data")
    texts = [message.text for each in conversations for message in each.messages]
    questions = itertools.cycle(question.text for each in conversations for question in each.questions)
    table = Table("messages", "look-up", "prompt, ms", "look-up / prompt", "later step / prompt")
    environ = {"SUMMARIZER": "off", "ENGRAM_FRONTS": "0", "ENGRAM_RECALL_MODEL": options.recall_model}
    with (
        tempfile.TemporaryDirectory() as folder,
        ServerProcess(Path(folder), find_free_port(), environ) as server,
        Engram(server.url, timeout_s=600) as engram,
    ):
        for count in options.messages:
            user = engram.user(f"user-{count}")
            _store(user, list(itertools.islice(itertools.cycle(texts), count)))
            _time_turn(server, user, next(questions), {})  # builds the indexes
            wait_idle(server)
            for name, build in LOOK_UPS.items():
                print(f"{count} messages: {name}", file=sys.stderr)
                turns = [_time_turn(server, user, next(questions), build(next(questions))) for _ in range(ROUNDS)]
                first_s, second_s, later_s = map(sum, zip(*turns, strict=True))
                ratios = (f"{seconds / first_s:.2f}" for seconds in (second_s - later_s, later_s))
                table.add_row(str(count), name, f"{1000 * first_s / ROUNDS:.0f}", *ratios)
    Console(width=140).print(table)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
