"""Plays a fixed chat on a real node, and counts its work. It measures no time. Texts are model-written.

`python -m tests.turn_cost.counting` renews `figures.json`.
"""

import json
import os
import struct
import sys
import tempfile
from pathlib import Path

from tests.client.prompts import DOINGS, THINGS
from tests.default_node import prepare_default_environ
from tests.server_process import PROJECT, ServerProcess, find_free_port
from tests.test_recall_model_node import call, settle

FIGURES = Path(__file__).with_name("figures.json")
NAMES = ("searches", "model_tokens", "function_calls")
COUNTERS = struct.Struct("3Q")
NOW = "2026-03-20T11:00:00Z"

QUESTIONS = (
    "What should I do about my boat before the winter comes?",
    "Can you put that in a table, with a row for each of the steps?",
    "Why did the bank write to me about my landlord, do you remember?",
    "Is that urgent?",
    "Explain photosynthesis, chlorophyll and respiration in ferns for a botany exam.",
    "Which of my things have cost me more than I had planned this year?",
    "I am thinking of selling the piano and taking guitar lessons instead.",
    "What did you advise me to do about the printer the last time?",
)


def write_answer(subject: str) -> str:
    steps = (
        f"Write down what you know about the {subject}, and what is still open.",
        "Ask two people who have dealt with the same, and compare what they say.",
        f"Set aside about 120 euros for the {subject}, so that no bill surprises you.",
        "Choose a day in the next 3 weeks, and put it into your calendar right now.",
        "Keep the receipts and letters in one folder, where you will find them again.",
        "Look back after a month, and decide whether anything more has to be done.",
    )
    return "\n".join([f"Here is a plan for the {subject}:", *(f"{n}. {step}" for n, step in enumerate(steps, 1))])


def add(node: ServerProcess, session_id: str, messages: list[tuple[str, str]], timestamp: str = NOW) -> None:
    rows = [{"role": role, "content": text, "timestamp": timestamp} for role, text in messages]
    call(node, "POST", f"/sessions/{session_id}/messages", {"messages": rows, "session": {"user_id": "ann"}})


def play_turn(node: ServerProcess, session_id: str, question: str) -> None:
    add(node, session_id, [("user", question)])
    assert not call(node, "POST", f"/sessions/{session_id}/prompt", {"now": NOW}).get("degraded")
    add(node, session_id, [("assistant", write_answer("matter"))])
    settle(node)  # each prompt sees the same vectors in each run


def count_work(folder: Path) -> dict[str, int]:
    """Return the totals of all turns, after a first one that loads the models and indexes."""
    counters = folder / "counters"
    counters.write_bytes(bytes(COUNTERS.size))
    hook = os.pathsep.join([str(PROJECT), str(Path(__file__).with_name("hook"))])
    environ = prepare_default_environ(folder, frontends=0) | {"PYTHONPATH": hook, "TURN_COUNTERS": str(counters)}
    with ServerProcess(folder, find_free_port(), environ) as node:
        for day, thing in enumerate(THINGS, 1):
            for doing in DOINGS[day % 3 :: 3]:
                exchange = [("user", f"My {thing} {doing}."), ("assistant", write_answer(f"{thing} that {doing}"))]
                add(node, thing, exchange, f"2026-02-{day:02}T10:00:00Z")
        settle(node)
        play_turn(node, "first", "When is my passport due for renewal, and what will it cost?")
        before = COUNTERS.unpack(counters.read_bytes())
        for question in QUESTIONS:
            play_turn(node, "chat", question)
        after = COUNTERS.unpack(counters.read_bytes())
    return {name: end - start for name, start, end in zip(NAMES, before, after, strict=True)}


def main() -> None:
    with tempfile.TemporaryDirectory() as folder:
        figures = json.dumps(count_work(Path(folder)), indent=2) + "\n"
    FIGURES.write_text(figures)
    sys.stdout.write(figures)


if __name__ == "__main__":
    main()
