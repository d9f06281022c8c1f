"""Who speaks in a message: in some chat APIs, tool results are messages with the role `user`."""

from typing import Final

import msgspec

from engram.chat_formats.block_copies import strip_block_copies
from engram.chat_formats.parse import is_part_with_text, read_transcript
from engram.chat_formats.reasoning import strip_reasoning
from engram.chat_formats.render import restore_original
from engram.chat_formats.sanitize import sanitize_message
from engram.events import Role
from engram.projections.primary.rows import MessageRow

TOOL_RESULT_MARKER: Final = '"tool_result"'
"""Part of the JSON of every such message."""

HAS_USER_TEXT_SQL: Final = """
role = 'user' AND tokens > 0 AND NOT EXISTS (
  SELECT 1 FROM contents c WHERE c.slot = messages.slot AND instr(c.original, '"tool_result"') AND NOT EXISTS (
    SELECT 1 FROM json_each(c.original, '$.content')
    WHERE CASE type WHEN 'object' THEN json_extract(value, '$.type') END = 'text'
  )
)
"""
"""`has_user_text` as an SQL condition on a row of `messages`."""


def speaker_role(message: MessageRow) -> Role:
    """Return the role of who speaks in a message: `tool` for tool results with the role `user`."""
    if message.role != "user" or message.original is None or TOOL_RESULT_MARKER not in message.original:
        return message.role
    return "user" if has_user_text(message) else "tool"


def has_user_text(message: MessageRow) -> bool:
    """Return whether a message holds words of the user, not only what tools returned."""
    if message.role != "user" or not message.text:
        return False
    if message.original is None or TOOL_RESULT_MARKER not in message.original:
        return True
    if '"text"' not in message.original:
        return False
    content = sanitize_message(msgspec.json.decode(message.original)).get("content")
    return isinstance(content, list) and any(part.get("type") == "text" for part in content)


def typed_text(message: MessageRow) -> str:
    """Return what the user wrote or said in a message, without the attached documents and tool results that its text also has."""
    original = None if message.original is None else restore_original(message.original, message.text)
    content = original.get("content") if isinstance(original, dict) else None
    if not isinstance(content, list):
        return strip_block_copies(message.text)
    texts = (
        part.get("text") if is_part_with_text(part, part.get("text")) else read_transcript(part) or None
        for part in content
        if isinstance(part, dict)
    )
    return strip_block_copies("\n".join(text for text in texts if isinstance(text, str)))


def visible_text(message: MessageRow) -> str:
    """Return the text of a message that is recalled: without copies of the memory block, and a reply without its reasoning."""
    return strip_block_copies(strip_reasoning(message.text) if message.role == "assistant" else message.text)
