"""Who speaks in a message: in some chat APIs, tool results are messages with the role `user`."""

from typing import Final

import msgspec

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
    content = sanitize_message(msgspec.json.decode(message.original)).get("content")
    return isinstance(content, list) and any(part.get("type") == "text" for part in content)
