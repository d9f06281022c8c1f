"""Writes the steps of an agent in the form of each API."""

import json
from collections.abc import Sequence
from itertools import count
from typing import Any

from tests.chat_apis.rules import sign_prefix

_numbers = count()

Call = tuple[str, dict, Any]
"""The tool, its arguments, and its result."""


def write_page(page: int, rows: int = 40) -> str:
    return "\n".join(f"invoice INV-{page}-{row} is open, and was sent twice" for row in range(rows))


def read_page(page: int, rows: int = 40) -> Call:
    return "read", {"path": f"ledger/{page}.csv"}, write_page(page, rows)


def write_step(api: str, calls: Sequence[Call], words: str = "", after: Any = None) -> list[dict]:
    """Return a reply with its results. It has thinking if it comes `after` a prompt."""
    number = next(_numbers)
    by_id = {f"call_{number}_{position}": call for position, call in enumerate(calls)}
    if api == "anthropic":
        return _write_blocks(by_id, words, after)
    functions = {key: {"name": name, "arguments": json.dumps(values)} for key, (name, values, _) in by_id.items()}
    if api == "openai":
        tool_calls = [{"id": key, "type": "function", "function": each} for key, each in functions.items()]
        results = [{"role": "tool", "tool_call_id": key, "content": call[2]} for key, call in by_id.items()]
        return [{"role": "assistant", "content": words or None, "tool_calls": tool_calls}, *results]
    text = [{"type": "output_text", "text": words, "annotations": []}]
    said = {"type": "message", "id": f"msg_r{number}", "role": "assistant", "status": "completed", "content": text}
    return [
        {"type": "reasoning", "id": f"rs_r{number}", "summary": [], "encrypted_content": "c2Vh" * 5},
        *([said] if words else []),
        *(
            {"type": "function_call", "id": f"fc{chr(ord('a') + position)}_r{number}", "call_id": key, **function}
            for position, (key, function) in enumerate(functions.items())
        ),
        *({"type": "function_call_output", "call_id": key, "output": call[2]} for key, call in by_id.items()),
    ]


def _write_blocks(by_id: dict[str, Call], words: str, after: Any) -> list[dict]:
    blocks: list[dict] = []
    if after is not None:
        signature = sign_prefix(after.get("system"), after["messages"])
        blocks.append({"type": "thinking", "thinking": "Let me see.", "signature": signature})
    if words:
        blocks.append({"type": "text", "text": words})
    blocks += [{"type": "tool_use", "id": key, "name": call[0], "input": call[1]} for key, call in by_id.items()]
    results = [{"type": "tool_result", "tool_use_id": key, "content": call[2]} for key, call in by_id.items()]
    return [{"role": "assistant", "content": blocks}, {"role": "user", "content": results}]


def write_reads(api: str, pages: range, rows: int = 40) -> list[dict]:
    return [message for page in pages for message in write_step(api, [read_page(page, rows)])]


def list_sent_calls(messages: Sequence[dict]) -> list[tuple[str, dict]]:
    """Return the name and the arguments of each real call, in any of the forms."""
    functions = [call["function"] for message in messages for call in message.get("tool_calls") or ()]
    functions += [message for message in messages if message.get("type") == "function_call"]
    parts = [part for message in messages if isinstance(message.get("content"), list) for part in message["content"]]
    return [
        *((function["name"], json.loads(function["arguments"])) for function in functions),
        *((part["name"], part["input"]) for part in parts if part["type"] == "tool_use"),
    ]
