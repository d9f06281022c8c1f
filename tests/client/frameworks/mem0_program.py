"""A program that uses every method of mem0's `Memory`, and returns what it got back.

Run as a module it uses mem0's own class and prints the answers as JSON: `bench_peers` says why that has an environment of its own. mem0
stores in a folder and gets engram's embedder. It calls no model, because nothing is extracted (`infer=False`).
"""

import json
import sys
from pathlib import Path
from typing import Any

VARYING = {"id", "memory_id", "created_at", "updated_at", "score"}

MESSAGES = [
    {"role": "system", "content": "Be brief."},
    {"role": "user", "content": "I row on Sundays.", "name": "Ann"},
    {"role": "assistant", "content": "Where?"},
    {"role": "user", "content": [{"type": "text", "text": "On the"}, {"type": "text", "text": "lake."}]},
    {"role": "assistant", "content": None},
]


def program(memory: Any) -> list[Any]:
    """Use every method, and return all answers."""
    added = memory.add(MESSAGES, user_id="ann", run_id=7, metadata={"kind": "sport", "user_id": "x"}, infer=False)
    note = memory.add("I ride trains.", agent_id="guide", expiration_date="2999-01-01", infer=False)
    first, plain = added["results"][0]["id"], note["results"][0]["id"]
    return [
        shown(added),
        shown(note),
        shown(memory.get(first)),
        shown(memory.get(plain)),
        ordered(memory.get_all(filters={"user_id": "ann"})),
        ordered(memory.search("Who rows on Sundays?", filters={"user_id": "ann", "run_id": "7"}, top_k=1)),
        told(memory.update, first, text="I sail on Sundays.", metadata={"kind": "hobby", "run_id": "8"}),
        told(memory.update, plain, expiration_date="2999-01-02"),
        shown(memory.get(first)),
        shown(memory.get(plain)),
        shown(memory.history(first)),
        told(memory.delete, first),
        shown(memory.get(first)),
        told(memory.delete, first),
        told(memory.update, first, text="I swim."),
        told(memory.update, plain),
        told(memory.search, " ", filters={"user_id": "ann"}),
        told(memory.search, "Hi", filters={"kind": "sport"}),
        told(memory.get_all, filters={"user_id": "a b"}),
        told(memory.add, "Hi", user_id="", infer=False),
        told(memory.add, "Hi", user_id="ann", expiration_date="soon", infer=False),
        told(memory.delete_all),
        told(memory.delete_all, user_id="ann"),
        ordered(memory.get_all(filters={"user_id": "ann"})),
        ordered(memory.get_all(filters={"agent_id": "guide"})),
    ]


def shown(answer: Any) -> Any:
    """Return an answer with the kinds of its values where these differ between any two runs."""
    if isinstance(answer, dict):
        return {name: type(each).__name__ if name in VARYING else shown(each) for name, each in answer.items()}
    return [shown(each) for each in answer] if isinstance(answer, list) else answer


def ordered(answer: Any) -> Any:
    """Return what was found, in the order of its texts."""
    return sorted(shown(answer["results"]), key=lambda item: str(item["memory"]))


def told(method: Any, *arguments: Any, **named: Any) -> Any:
    """Return an answer, or what kind of error came instead."""
    try:
        return shown(method(*arguments, **named))
    except ValueError:
        return "ValueError"


def main(folder: str) -> None:
    """Run the program with mem0's own class."""
    # Only here is it installed, and only this process has its settings.
    from benchmarks.speed.peer_stores import Mem0  # noqa: PLC0415
    from engram.inference.builtin import BuiltinEmbedder  # noqa: PLC0415

    sys.stdout.write(json.dumps(program(Mem0(Path(folder), BuiltinEmbedder()).memory)))


if __name__ == "__main__":
    main(*sys.argv[1:])
