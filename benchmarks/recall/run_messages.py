"""The messages of an agent's run, their tokens, and two common ways to fit them into a budget."""

from collections.abc import Iterable, Mapping
from functools import cache
from typing import Any, Final, NamedTuple

from engram.inference.tokens import load_encoding

# About what an API adds around each.
MESSAGE_FRAME_TOKENS: Final = 3
CALL_FRAME_TOKENS: Final = 22
RESULT_FRAME_TOKENS: Final = 9

UNCLEARED_RESULTS: Final = 3


class Call(NamedTuple):
    """A call of a tool; `arguments` is JSON."""

    call_id: str
    name: str
    arguments: str


class Message(NamedTuple):
    """A message of Chat Completions that can be hashed."""

    role: str
    text: str
    calls: tuple[Call, ...] = ()
    answered_id: str = ""


type Messages = tuple[Message, ...]
"""A run begins with the system prompt and the task."""


def parse_message(message: Mapping[str, Any]) -> Message:
    """Read a message of the API."""
    text = message.get("content") or ""
    if not isinstance(text, str):
        text = "\n".join(part.get("text", "") for part in text)
    calls = tuple(Call(call["id"], **call["function"]) for call in message.get("tool_calls") or ())
    return Message(message["role"], text, calls, message.get("tool_call_id", ""))


def format_message(message: Message) -> dict[str, Any]:
    """Return a message as the API has it."""
    fields: dict[str, Any] = {"role": message.role, "content": message.text}
    if message.answered_id:
        fields["tool_call_id"] = message.answered_id
    if message.calls:
        fields["content"] = message.text or None
        fields["tool_calls"] = [
            {"id": call_id, "type": "function", "function": {"name": name, "arguments": arguments}}
            for call_id, name, arguments in message.calls
        ]
    return fields


def count_tokens(messages: Iterable[Message]) -> int:
    """Return the tokens of a request."""
    return sum(map(_count_message_tokens, messages))


@cache
def _count_message_tokens(message: Message) -> int:
    encode = load_encoding().encode_ordinary
    tokens = MESSAGE_FRAME_TOKENS + len(encode(message.text))
    if message.answered_id:
        tokens += RESULT_FRAME_TOKENS
    for call in message.calls:
        tokens += CALL_FRAME_TOKENS + len(encode(call.name)) + len(encode(call.arguments))
    return tokens


def slide_window(history: Messages, budget: int, kept_count: int = 1) -> Messages:
    """Return the first `kept_count` messages and the newest steps that fit, at least one, much like LangChain's `trim_messages`."""
    window = history
    for start in range(kept_count, len(history)):
        if history[start].role != "tool":
            window = history[:kept_count] + history[start:]
            if count_tokens(window) <= budget:
                break
    return window


def clear_results(history: Messages, budget: int) -> Messages:
    """Clear all but the newest results whenever the budget is full, like Anthropic's `clear_tool_uses`; then slide after the task."""
    shown: list[Message] = []
    uncleared: list[int] = []
    for position, message in enumerate(history):
        shown.append(message)
        if message.answered_id:
            uncleared.append(position)
        if count_tokens(shown) > budget:
            for old in uncleared[:-UNCLEARED_RESULTS]:
                shown[old] = shown[old]._replace(text="[cleared]")
            del uncleared[:-UNCLEARED_RESULTS]
    return slide_window(tuple(shown), budget, kept_count=2)
