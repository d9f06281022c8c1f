"""Says in the text of a prompt's messages who speaks: only Chat Completions has a field for that, and not for every name. Pure.

A person's name is always shown, so that no later message changes the cached beginning. The assistant's is shown only
where several assistants answer, since a model imitates its own label. Further lines are indented, so no text can
forge another speaker's.
"""

from collections.abc import Callable, Sequence

from engram.chat_formats.anthropic_blocks import list_parts
from engram.chat_formats.provider_tools import find_paused_dialect
from engram.chat_formats.render import Dialect, Message
from engram.chat_formats.thinking import THINKING_HINT
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.turns import is_answer, is_request
from engram.recall.context.layout.render import INDENT, add_remark, format_plain_speaker, indent_continuation_lines
from engram.recall.context.packing.cache_markers import TEXT_TYPES

_TEXT_PART_TYPES = frozenset({"text", "input_text", "output_text"})


def choose_labels(conversation: Sequence[MessageRow]) -> list[str | None]:
    """Return the speaker to show for each message, or None."""
    # Only answers count: a step of the turn under way must not change what comes before it.
    agents = {each.name for each in conversation if each.name and each.role == "assistant" and is_answer(each)}
    return [_choose_label(message, has_agents=len(agents) > 1) for message in conversation]


def _choose_label(message: MessageRow, *, has_agents: bool) -> str | None:
    if message.role == "user" and (message.name or message.remark) and is_request(message):
        speaker = add_remark(format_plain_speaker(message), message)
        return None if speaker == "user" else speaker
    if not (has_agents and message.role == "assistant" and message.text):
        return None
    # A provider takes these back only as they were.
    is_unchangeable = THINKING_HINT.search(message.original or "") or find_paused_dialect(message)
    return None if is_unchangeable and not is_answer(message) else format_plain_speaker(message)


def count_label_tokens(message: MessageRow, count_tokens: Callable[[str], int]) -> int:
    """Return what the name of an assistant may cost beyond its role, which every message is counted with."""
    if not (message.role == "assistant" and message.name and message.text):
        return 0
    return max(count_tokens(f"{format_plain_speaker(message)}: ") - count_tokens("assistant: "), 0)


def add_label(message: Message, speaker: str, dialect: Dialect) -> Message:
    """Return a message of an API with its speaker before its words, and before a person's pictures."""
    content = message.get("content")
    if not isinstance(content, list):
        return {**message, "content": _format_first(speaker, content or "")}
    parts = [_indent_part(part) for part in list_parts(message)]
    is_user = message["role"] == "user"
    shown = (at for at, part in enumerate(parts) if _has_text(part) or (is_user and part.get("type") != "tool_result"))
    first = next(shown, None)
    if first is None:
        return message
    if _has_text(parts[first]):
        parts[first] = {**parts[first], "text": _format_first(speaker, content[first]["text"])}
    else:
        parts.insert(first, {"type": TEXT_TYPES[dialect], "text": _format_first(speaker, "")})
    return {**message, "content": parts}


def _format_first(speaker: str, text: str) -> str:
    return f"{speaker}: {indent_continuation_lines(text)}" if text else f"{speaker}:"


def _indent_part(part: Message) -> Message:
    """A cited text is a piece of the sentence before it."""
    if not _has_text(part) or part.get("citations"):
        return part
    return {**part, "text": INDENT + indent_continuation_lines(part["text"])}


def _has_text(part: Message) -> bool:
    return part.get("type", "text") in _TEXT_PART_TYPES and bool(part.get("text"))
