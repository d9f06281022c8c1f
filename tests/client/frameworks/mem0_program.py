"""A program that calls every method of mem0's `Memory` and returns the results.

Run as a module, it uses mem0's own class and prints the results as JSON. `bench_peers` explains why that needs a separate
environment. mem0 stores its data in a folder and uses engram's embedder. It calls no model, because nothing is extracted
(`infer=False`).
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
    """Call every method, and return all results."""
    added = memory.add(MESSAGES, user_id="ann", run_id=7, metadata={"kind": "sport", "user_id": "x"}, infer=False)
    note = memory.add("I ride trains.", agent_id="guide", expiration_date="2999-01-01", infer=False)
    first, plain = added["results"][0]["id"], note["results"][0]["id"]
    return [
        normalize(added),
        normalize(note),
        normalize(memory.get(first)),
        normalize(memory.get(plain)),
        normalize_sorted(memory.get_all(filters={"user_id": "ann"})),
        normalize_sorted(memory.search("Who rows on Sundays?", filters={"user_id": "ann", "run_id": "7"}, top_k=1)),
        call_or_error_name(memory.update, first, text="I sail on Sundays.", metadata={"kind": "hobby", "run_id": "8"}),
        call_or_error_name(memory.update, plain, expiration_date="2999-01-02"),
        normalize(memory.get(first)),
        normalize(memory.get(plain)),
        normalize(memory.history(first)),
        call_or_error_name(memory.delete, first),
        normalize(memory.get(first)),
        call_or_error_name(memory.delete, first),
        call_or_error_name(memory.update, first, text="I swim."),
        call_or_error_name(memory.update, plain),
        call_or_error_name(memory.search, " ", filters={"user_id": "ann"}),
        call_or_error_name(memory.search, "Hi", filters={"kind": "sport"}),
        call_or_error_name(memory.get_all, filters={"user_id": "a b"}),
        call_or_error_name(memory.add, "Hi", user_id="", infer=False),
        call_or_error_name(memory.add, "Hi", user_id="ann", expiration_date="soon", infer=False),
        call_or_error_name(memory.delete_all),
        call_or_error_name(memory.delete_all, user_id="ann"),
        normalize_sorted(memory.get_all(filters={"user_id": "ann"})),
        normalize_sorted(memory.get_all(filters={"agent_id": "guide"})),
    ]


def normalize(response: Any) -> Any:
    """Return a response with the values that vary between runs replaced by their type names."""
    if isinstance(response, dict):
        return {name: type(each).__name__ if name in VARYING else normalize(each) for name, each in response.items()}
    return [normalize(each) for each in response] if isinstance(response, list) else response


def normalize_sorted(response: Any) -> Any:
    """Return the normalized results of a response, sorted by text."""
    return sorted(normalize(response["results"]), key=lambda item: str(item["memory"]))


def call_or_error_name(method: Any, *arguments: Any, **named: Any) -> Any:
    """Return the normalized result of the call, or "ValueError" if it raises one."""
    try:
        return normalize(method(*arguments, **named))
    except ValueError:
        return "ValueError"


def main(folder: str) -> None:
    """Run the program with mem0's own class."""
    # Only here is it installed, and only this process has its settings.
    from benchmarks.speed.peer_stores import Mem0LocalStore  # noqa: PLC0415
    from engram.inference.builtin_embedder import BuiltinEmbedder  # noqa: PLC0415

    sys.stdout.write(json.dumps(program(Mem0LocalStore(Path(folder), BuiltinEmbedder()).memory)))


if __name__ == "__main__":
    main(*sys.argv[1:])
