"""What does a team's memory cost the node, in each prompt and for each member?

    python -m benchmarks.speed.bench_shared     a few minutes; needs `make data`; writes nothing

The team has 10 000 messages of LongMemEval, and its members have turns of LoCoMo. A member asks each question in two
chats, of which one reads the team's memory. Measured are the node's processor time, and its memory after all members
have had a prompt and a look-up.
"""

import argparse
import itertools
import os
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from uuid import uuid4

from rich.console import Console
from rich.table import Table

from benchmarks.measurement.cpu_time import cpu_time_s, group_pss_bytes, wait_idle
from benchmarks.recall.datasets import Conversation, load_conversations
from engram_client import Engram, User
from tests.server_process import ServerProcess, find_free_port

TEAM = "team"
TEAM_CHARACTERS = 500
"""Of a message: people in a team write less than an assistant."""

CHAT_MESSAGES = 10
HISTORY_SIZES = (120, 1_000)
"""A prompt shows the first whole, and ranks the second."""

CHATS = 8
TURNS = 5
EMBEDDING_S_MAX = 1_800.0


def _store(user: User, texts: Iterator[str], count: int) -> None:
    for _ in range(count // CHAT_MESSAGES):
        turns = zip(itertools.cycle(["user", "assistant"]), itertools.islice(texts, CHAT_MESSAGES))
        user.session(uuid4().hex).add_all({"role": role, "content": text} for role, text in turns)


def _cycle_texts(conversations: Sequence[Conversation]) -> Iterator[str]:
    texts = (message.text[:TEAM_CHARACTERS] for each in conversations for message in each.messages)
    return itertools.cycle(dict.fromkeys(filter(str.strip, texts)))


def _time_chat(server: ServerProcess, user: User, questions: Sequence[str], shared: Sequence[str]) -> float:
    """Return the processor time of all prompts but the first."""
    chat = user.session(uuid4().hex)
    times_s = []
    for question in questions:
        chat.add(question)
        before_s = cpu_time_s(server.pid)
        chat.prompt(shared=shared, memory_tool=True)
        times_s.append(cpu_time_s(server.pid) - before_s)
        chat.add("I will look into it.", role="assistant")
    return sum(times_s[1:])


def _compare_prompts(server: ServerProcess, user: User, questions: Iterator[str]) -> tuple[float, float]:
    """Return the milliseconds of a warm prompt alone, and with the team."""
    totals_s = {(): 0.0, (TEAM,): 0.0}
    for _ in range(CHATS):
        for shared in totals_s:
            totals_s[shared] += _time_chat(server, user, list(itertools.islice(questions, TURNS)), shared)
    alone_ms, shared_ms = (1000 * seconds / CHATS / (TURNS - 1) for seconds in totals_s.values())
    return alone_ms, shared_ms


def _measure_memory(server: ServerProcess, members: Sequence[User], shared: Sequence[str]) -> float:
    """Return the node's MiB after each member has asked."""
    for member in members:
        member.add("What have we planned for the weekend?")
        member.prompt(shared=shared)
        member.look_up("weekend", shared=shared)
    wait_idle(server)
    return group_pss_bytes(server.pid) / 2**20


def main(arguments: Sequence[str]) -> int:
    """Measure and show two tables."""
    parser = argparse.ArgumentParser(prog="bench_shared", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--messages", type=int, default=10_000, help="of the team")
    parser.add_argument("--members", type=int, default=200)
    parser.add_argument("--recall-model", default="auto", help="as ENGRAM_RECALL_MODEL")
    options = parser.parse_args(arguments)
    folder = Path(os.environ.get("DATA_DIR", "downloads")) / "data"
    team_texts = _cycle_texts(load_conversations("LongMemEval", folder))
    conversations = load_conversations("LoCoMo", folder)
    texts = _cycle_texts(conversations)
    questions = itertools.cycle(question.text for each in conversations for question in each.questions)
    environ = {"SUMMARIZER": "off", "ENGRAM_FRONTS": "0", "ENGRAM_RECALL_MODEL": options.recall_model}
    with (
        tempfile.TemporaryDirectory() as data_dir,
        ServerProcess(Path(data_dir), find_free_port(), environ) as server,
        Engram(server.url, timeout_s=600) as engram,
    ):
        print("storing and embedding", file=sys.stderr)
        members = [engram.user(f"member-{number}") for number in range(options.members)]
        for member in members:  # in turn, since a member's chats lie between the team's
            _store(engram.user(TEAM), team_texts, options.messages // options.members)
            _store(member, texts, 2 * CHAT_MESSAGES)
        for count in HISTORY_SIZES:
            _store(engram.user(f"user-{count}"), texts, count)
        wait_idle(server, seconds_max=EMBEDDING_S_MAX)

        print("asking as each member", file=sys.stderr)
        memory = Table("after", "node, MiB")
        memory.add_row("all members, alone", f"{_measure_memory(server, members, ()):.0f}")
        memory.add_row("one member, with the team", f"{_measure_memory(server, members[:1], [TEAM]):.0f}")
        memory.add_row("all members, with the team", f"{_measure_memory(server, members, [TEAM]):.0f}")

        times = Table("the member's messages", "alone, ms", "with the team / alone")
        for count in HISTORY_SIZES:
            print(f"asking with {count} messages", file=sys.stderr)
            alone_ms, shared_ms = _compare_prompts(server, engram.user(f"user-{count}"), questions)
            times.add_row(str(count), f"{alone_ms:.0f}", f"{shared_ms / alone_ms:.2f}")
    Console(width=140).print(times, memory)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
