"""Writes tool calls as the text that is searched and recalled. Pure.

    [called send_email]
      to = orders@olive.example
      body = Dear Olive,
        | we need lunch for 42.

JSON would hide words and secrets behind its escapes. Only a call begins at the margin, and the further lines of a value
are quoted, so no value can pass for another argument or another call.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Final
from zlib import crc32

import msgspec

from engram.chat_formats.anthropic_blocks import list_parts
from engram.chat_formats.block_copies import strip_block_copies
from engram.chat_formats.decoding import ToolCall
from engram.chat_formats.look_ups import list_app_calls
from engram.chat_formats.parse import join_texts
from engram.chat_formats.render import restore_sanitized
from engram.chat_formats.tool_use import list_result_blocks, list_result_ids
from engram.errors import InvalidError
from engram.limits import TEXT_BYTES_MAX
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import has_user_text, visible_text

CALL_START: Final = "[called "
QUOTE: Final = "| "
INDENT: Final = "  "

NAME_CHARACTERS_MAX: Final = 128
DEPTH_MAX: Final = 8
"""What is nested deeper stays JSON."""

CHARACTERS_MAX: Final = TEXT_BYTES_MAX
"""Of the calls of one message: they take as long to index as a text."""

LEFT_OUT: Final = "[… arguments left out …]"

LABEL_LETTERS: Final = "bcdfghjklmnpqrstvwxz"
"""A label must spell no word, and with a digit it would be masked as a code."""
LABEL_LENGTH: Final = 4

HEADING: Final = re.compile(r"^(\[(?:called|result of) [^\]\n]{1,160}+\])", re.MULTILINE)
"""Begins a call, or a result that has a label."""

_ENCODED_DATA: Final = re.compile(r"(?:data:[^,]{0,200}+,)?[A-Za-z0-9+/=_-]{2000,}+")


def describe_message(message: MessageRow, *, has_labels: bool = False) -> str:
    """Return the visible text of a message, and then its calls. With `has_labels`, a call and its result share a label."""
    text = visible_text(message)
    if calls := describe_calls(list_app_calls(message), has_labels=has_labels):
        return f"{text}\n{calls}" if text else calls
    return _label_results(message, text) if has_labels and not has_user_text(message) else text


def describe_calls(calls: Sequence[ToolCall], *, has_labels: bool = False) -> str:
    """Return the calls of one message as text."""
    return "\n".join([_describe_call(call, CHARACTERS_MAX // len(calls), has_label=has_labels) for call in calls])


def order_arguments(arguments: Mapping[str, object]) -> dict[str, object]:
    """Return them with the short ones first, so that a cut keeps the path of a file."""
    return dict(sorted(arguments.items(), key=lambda item: _is_long(item[1])))


def _describe_call(call: ToolCall, characters_max: int, *, has_label: bool) -> str:
    label = f" {_build_label(call.call_id)}" if has_label and call.call_id else ""
    lines = [f"{CALL_START}{_format_name(call.name)}{label}]"]
    for name, value in order_arguments(call.arguments).items():
        for line in _format_argument(name, value, 1):
            if len(line) > characters_max:
                return "\n".join([*lines, f"{line[:characters_max].rpartition(' ')[0]} {LEFT_OUT}"])
            characters_max -= len(line)
            lines.append(line)
    return "\n".join(lines)


def _is_long(value: object) -> bool:
    return isinstance(value, dict | list) or (isinstance(value, str) and len(value) > NAME_CHARACTERS_MAX)


def _format_argument(name: str, value: object, depth: int) -> Iterator[str]:
    """Yield the lines of an argument. A list repeats its name for each item."""
    start = f"{INDENT * depth}{_format_name(name)} ="
    for item in value if isinstance(value, list) and value else [value]:
        if isinstance(item, Mapping) and item and depth < DEPTH_MAX:
            yield start
            for key, inner in item.items():
                yield from _format_argument(key, inner, depth + 1)
        else:
            first, *others = _format_value(item).splitlines() or ['""']
            yield f"{start} {first}"
            yield from (f"{INDENT * (depth + 1)}{QUOTE}{line}" for line in others)


def _format_value(value: object) -> str:
    if not isinstance(value, str):
        return msgspec.json.encode(value).decode()
    return "[encoded data]" if _ENCODED_DATA.fullmatch(value) else strip_block_copies(value)


def _format_name(name: str) -> str:
    return "_".join(name[:NAME_CHARACTERS_MAX].replace("]", " ").split())


def _build_label(call_id: str) -> str:
    """Return a short form of an id, which itself costs some twenty tokens."""
    number = crc32(call_id.encode())
    base = len(LABEL_LETTERS)
    return "#" + "".join(LABEL_LETTERS[number // base**place % base] for place in range(LABEL_LENGTH))


def _label_results(message: MessageRow, text: str) -> str:
    if len(list_result_blocks(message)) > 1:
        with suppress(InvalidError):  # an import may have stored any JSON
            return "\n".join(
                _label_result(part.get("tool_use_id"), strip_block_copies(join_texts([part], "content")))
                for part in list_parts(restore_sanitized(message))
            )
        return text
    return _label_result(next(iter(list_result_ids(message)), None), text)


def _label_result(call_id: object, text: str) -> str:
    return f"[result of {_build_label(str(call_id))}] {text}" if call_id else text
