"""The markers that tell a provider up to where it should cache a prompt. Pure."""

from collections.abc import Mapping, Sequence
from typing import Final

from engram.chat_formats.render import Dialect, Message

_MARKERS: Final = {"cache_control": {"type": "ephemeral"}, "prompt_cache_breakpoint": {"mode": "explicit"}}
TEXT_TYPES: Final[Mapping[Dialect, str]] = {"openai": "text", "responses": "input_text", "anthropic": "text"}


def choose_marked_positions(messages: Sequence[Message], dialect: Dialect, *, last_turn_stays: bool) -> Sequence[int]:
    """Return the last two places up to which a later request begins like this one: one is read, the other written.

    They are before each of the user's turns, and at the end while tools run. If the last turn stays as it is, they are
    after those turns. OpenAI takes no marker in a model's own message.
    """
    turns = [at for at, each in enumerate(messages) if each.get("role") == "user" and not _has_results(each)]
    if last_turn_stays:
        return sorted({*turns, len(messages) - 1})[-2:]
    ends = [position - 1 for position in turns[1:]] if dialect == "anthropic" else turns[:-1]
    if turns[-1] < len(messages) - 1:
        ends.append(len(messages) - 1)
    return ends[-2:]


def _has_results(message: Message) -> bool:
    return isinstance(message["content"], list) and message["content"][0].get("type") == "tool_result"


def add_marker(message: Message, dialect: Dialect) -> Message:
    """Return a message with a cache marker at its end, if it can have one."""
    field = "output" if message.get("type") == "function_call_output" else "content"
    name, content = "cache_control" if dialect == "anthropic" else "prompt_cache_breakpoint", message.get(field)
    if not (content and isinstance(content, str | list)) or message.get("role") == "function":
        return message
    *parts, last = [{"type": TEXT_TYPES[dialect], "text": content}] if isinstance(content, str) else content
    return {**message, field: [*parts, {**last, name: _MARKERS[name]}]}


def drop_markers(value: Message) -> Message:
    """Return a message or a part without the markers that it was stored with: they add up, and a request may have four."""
    parts = {"content": list(map(drop_markers, value["content"]))} if isinstance(value.get("content"), list) else {}
    return {key: each for key, each in value.items() if key not in _MARKERS} | parts
