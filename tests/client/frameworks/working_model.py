"""A model behind OpenAI's and Anthropic's APIs that thinks and calls tools by a plan, and refuses what those refuse."""

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from itertools import accumulate
from typing import Any

from engram.inference.tokens import load_encoding
from engram_client import MEMORY_TOOL
from tests.chat_apis.rules import (
    RefusedError,
    check_anthropic,
    check_cache_markers,
    check_openai,
    check_responses,
    check_thinking,
    drop_cache_markers,
    sign_prefix,
)
from tests.chat_apis.server import Json, ModelServer

TASK = "Check all pages, but leave the payroll alone."
SYSTEM = "You check pages."
ANSWER = "Done."
BLOCK = "<recalled_memory>"

EVENING = datetime(2026, 5, 1, 20, tzinfo=UTC)
"""In Tokyo it is the next day."""

ENCODING = load_encoding()

Step = list[tuple[str, Json | str]]
"""The calls of one reply, each a name and arguments."""


def read(page: int) -> str:
    """Read a page."""
    return f"Page {page} says: " + "all is in good order here. " * 30


def plan_reads(count: int, width: int = 1) -> list[Step]:
    return [[("read", {"page": step * width + each}) for each in range(width)] for step in range(count)]


def count_tokens(value: Any) -> int:
    """Return the tokens of all strings in a request, but for the definitions of tools."""
    if isinstance(value, dict):
        return sum(count_tokens(each) for key, each in value.items() if key != "tools")
    if isinstance(value, list):
        return sum(map(count_tokens, value))
    return len(ENCODING.encode_ordinary(value)) if isinstance(value, str) else 0


def measure_cache_reads(requests: list[Json]) -> list[str]:
    """Return what each request to Claude reads: its longest beginning that an earlier one has written at a marker."""
    written: set[str] = set()
    reads = []
    for request in requests:
        blocks = _list_blocks(request)
        prefixes = list(accumulate(json.dumps(drop_cache_markers(block), sort_keys=True) for block in blocks))
        ends = [position for position, block in enumerate(blocks) if "cache_control" in block]
        if "cache_control" in request:
            ends.append(len(blocks) - 1)
        reads.append(max(written.intersection(prefixes[: max(ends, default=-1) + 1]), key=len, default=""))
        written.update(prefixes[end] for end in ends)
    return reads


def _list_blocks(request: Json) -> list[Json]:
    blocks = list(request.get("tools", ()))
    for content in (request.get("system", ()), *(message["content"] for message in request["messages"])):
        blocks += [{"type": "text", "text": content}] if isinstance(content, str) else content
    return blocks


class WorkingModel:
    """Takes a step of `plan` for each request. It refuses at None, and answers at an empty step and after the last."""

    def __init__(self) -> None:
        self.url = ""
        self.answer = ANSWER
        self.finish_reason = "stop"
        self.plan: list[Step | None] = []
        self.requests: list[Json] = []
        self.is_stubborn = False
        """Whether it looks something up for as long as it has the tool."""
        self.meanwhile: Callable[[], None] | None = None
        """What happens between a request and its reply."""

    @property
    def texts(self) -> list[str]:
        return list(map(json.dumps, self.requests))

    def take_step(self, body: Json) -> tuple[int, list[tuple[str, str, str]]]:
        self.requests.append(body)
        if self.meanwhile:
            self.meanwhile()
        number = len(self.requests)
        step = self.plan.pop(0) if self.plan else []
        if self.is_stubborn and MEMORY_TOOL in str(body.get("tools")):
            step = [(MEMORY_TOOL, {"query": f"boat {number}"})]
        if step is None:
            raise RefusedError("Try again.")
        return number, [
            (f"call_{number}_{at}", name, arguments if isinstance(arguments, str) else json.dumps(arguments))
            for at, (name, arguments) in enumerate(step)
        ]

    def respond(self, body: Json) -> Json | str:
        check_responses(body["input"])
        number, calls = self.take_step(body)
        text = {"type": "output_text", "text": self.answer, "annotations": []}
        items = [
            {
                "type": "function_call",
                "id": f"fc{'abc'[at]}_r{number}",
                "call_id": call_id,
                "name": name,
                "arguments": arguments,
            }
            for at, (call_id, name, arguments) in enumerate(calls)
        ] or [
            {"type": "message", "id": f"msg_r{number}", "role": "assistant", "status": "completed", "content": [text]}
        ]
        reasoning = {
            "type": "reasoning",
            "id": f"rs_r{number}",
            "summary": [],
            "encrypted_content": f"thought {number}",
        }
        response = {"id": f"resp_{number}", "object": "response", "status": "completed", "output": [reasoning, *items]}
        response |= {"created_at": 1, "model": body["model"]}
        if body.get("stream"):
            return f"data: {json.dumps({'type': 'response.completed', 'response': response})}\n\n"
        return response

    def complete(self, body: Json) -> Json | str:
        check_openai([{key: each[key] for key in each if key != "reasoning_content"} for each in body["messages"]])
        number, calls = self.take_step(body)
        message: Json = {"role": "assistant", "content": self.answer}
        if calls:
            message |= {"content": None, "reasoning_content": f"thought {number}"}
            message["tool_calls"] = [
                {"id": call_id, "type": "function", "function": {"name": name, "arguments": arguments}}
                | ({"index": at} if body.get("stream") else {})
                for at, (call_id, name, arguments) in enumerate(calls)
            ]
        choice = {
            "index": 0,
            "delta" if body.get("stream") else "message": message,
            "finish_reason": self.finish_reason,
        }
        response = {"id": f"chatcmpl_{number}", "created": 1, "model": body["model"], "choices": [choice]}
        response["object"] = "chat.completion.chunk" if body.get("stream") else "chat.completion"
        return f"data: {json.dumps(response)}\n\ndata: [DONE]\n\n" if body.get("stream") else response

    def answer_as_claude(self, body: Json) -> Json:
        check_anthropic(body["messages"])
        check_cache_markers(body)
        ttls = [
            each["cache_control"].get("ttl", "5m") for each in (*_list_blocks(body), body) if "cache_control" in each
        ]
        if ttls != sorted(ttls):
            raise RefusedError("a ttl='1h' cache_control block must not come after a ttl='5m' cache_control block")
        check_thinking(body.get("system"), body["messages"])
        number, calls = self.take_step(body)
        signature = sign_prefix(body.get("system"), body["messages"])
        blocks = [
            {"type": "tool_use", "id": call_id, "name": name, "input": json.loads(arguments)}
            for call_id, name, arguments in calls
        ] or [{"type": "text", "text": self.answer}]
        return {
            "id": f"msg_{number}",
            "type": "message",
            "role": "assistant",
            "model": body["model"],
            "content": [{"type": "thinking", "thinking": f"thought {number}", "signature": signature}, *blocks],
            "stop_reason": "tool_use" if calls else "end_turn",
            "usage": {"input_tokens": 9, "output_tokens": 9},
        }


@contextmanager
def serve_working_model() -> Iterator[WorkingModel]:
    model = WorkingModel()
    routes = {"/responses": model.respond, "/completions": model.complete, "/messages": model.answer_as_claude}
    with ModelServer(routes) as server:
        model.url = server.url
        yield model
