"""Plays a model that calls `search_memory`."""

from typing import Any

from engram_client import MEMORY_TOOL, Session
from tests.client.agent_runs import Call, write_step


def call_tool(**arguments: Any) -> Call:
    return MEMORY_TOOL, arguments, ""


def drop_placeholders(messages: list[dict]) -> list[dict]:
    """Return a step as an app stores it that runs only its own tools."""
    kept = [
        {**each, "content": [part for part in each["content"] if part["content"]]}
        if each.get("role") == "user"
        else each
        for each in messages
    ]
    return [each for each in kept if each.get("output", each.get("content")) not in ("", [])]


def look_up(chat: Session, options: dict | None = None, **arguments: Any) -> str:
    """Add a call, and return its result."""
    chat.add_all(drop_placeholders(write_step("openai", [call_tool(**arguments)])))
    prompt = chat.prompt(memory_tool=True, **options or {})
    assert prompt.context.tokens <= prompt.context.max_tokens
    assert not prompt.context.degraded
    assert prompt["messages"][-1]["content"] == prompt.context.look_ups[-1].result
    return prompt["messages"][-1]["content"]
