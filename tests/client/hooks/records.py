"""Lines of the hosts' transcripts, with the fields that the hooks read."""

import json
from itertools import count
from typing import Any

Record = dict[str, Any]

_numbers = count()


def to_lines(*records: Record) -> str:
    return "".join(json.dumps(record) + "\n" for record in records)


def stamp(kind: str) -> Record:
    number = next(_numbers)
    return {"type": kind, "uuid": f"u{number}", "timestamp": f"2026-03-02T10:00:00.{number % 1000:03}Z"}


def claude_line(kind: str, **fields: Any) -> Record:
    return stamp(kind) | {"cwd": "/home/ann", **fields}


def claude_prompt(prompt_id: str, text: str, **fields: Any) -> Record:
    return claude_line("user", promptId=prompt_id, message={"content": text}, **fields)


def claude_answer(text: str, stop_reason: str | None = "end_turn", **fields: Any) -> Record:
    message = {"id": text, "stop_reason": stop_reason, "content": [{"type": "text", "text": text}]}
    return claude_line("assistant", message=message, **fields)


def claude_call(name: str, **arguments: str) -> Record:
    return claude_line(
        "assistant", message={"id": name, "content": [{"type": "tool_use", "name": name, "input": arguments}]}
    )


def claude_result(result: object) -> Record:
    return claude_line("user", message={"content": [{"type": "tool_result"}]}, toolUseResult=result)


def codex_line(kind: str, **payload: Any) -> Record:
    return stamp(kind) | {"payload": payload}


def codex_event(kind: str, **fields: Any) -> Record:
    return codex_line("event_msg", type=kind, **fields)
