"""Where the turns of a chat begin: at a user's request, and at a system message after an answer."""

# ruff: noqa: S608 - queries are put together from constants; values are always bound

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import zip_longest
from typing import Final

import msgspec

from engram.chat_formats.decoding import decode
from engram.chat_formats.look_ups import list_look_ups
from engram.chat_formats.provider_tools import find_paused_dialect
from engram.chat_formats.stored_words import lacks_words
from engram.chat_formats.tool_use import list_calls, read_tool_ids
from engram.disk.database import Connection
from engram.projections.primary.queries import messages_between, snapshot
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import HAS_USER_TEXT_SQL, TOOL_RESULT_MARKER, has_user_text

type OrdinalQuery = Callable[[Connection, int, range], Sequence[int]]
"""Lists some of a range of ordinals in the session of a key. Later messages must not change its result."""

IS_REQUEST_SQL: Final = f"""
CASE WHEN role = 'user' AND tokens = 0 THEN EXISTS (
  SELECT 1 FROM contents c
  WHERE c.slot = messages.slot AND instr(c.original, '"role"') AND NOT instr(c.original, '"tool_result"')
) ELSE {HAS_USER_TEXT_SQL} END
"""
"""`is_request` as an SQL condition on a row of `messages`."""

_NAMES_TOOL: Final = """
role = 'assistant' AND EXISTS (
  SELECT 1 FROM contents c, json_each(?) tool WHERE c.slot = messages.slot
  AND (instr(c.original, tool.value) OR c.name = tool.value)
)
"""

_ORDINALS: Final = (
    "SELECT ordinal FROM messages WHERE session_key = ? AND ordinal >= ? AND ordinal < ? AND {} ORDER BY ordinal"
)


def is_request(message: MessageRow) -> bool:
    """Return whether a message has words, pictures or files of the user, not only what tools returned."""
    if message.role != "user" or message.text:
        return has_user_text(message)
    original = message.original or ""
    return '"role"' in original and TOOL_RESULT_MARKER not in original


def is_answer(message: MessageRow) -> bool:
    """Return whether a message is an assistant's text that ends its turn: it has no calls, and is not paused."""
    if message.role != "assistant" or not message.text:
        return False
    if "role" not in decode(message).sent:  # the text is the output of a tool that the provider has run
        return False
    return not (read_tool_ids(message).calls or find_paused_dialect(message))


def find_answers(messages: Sequence[MessageRow]) -> list[int]:
    """Return their positions. In the Responses API, "Let me check" and its call are two messages of one write."""
    return [
        position
        for position, (message, following) in enumerate(zip_longest(messages, messages[1:]))
        if is_answer(message) and not (following and _continues_response(message, following))
    ]


def _continues_response(item: MessageRow, following: MessageRow) -> bool:
    return following.role == "assistant" and following.log_index == item.log_index and decode(following).is_item


def ends_step(message: MessageRow, reply: MessageRow) -> bool:
    """Return whether the model was called between a message and the reply after it. A look-up has no stored result."""
    return message.role != "assistant" or (message.log_index != reply.log_index and bool(list_look_ups(message)))


def find_turn_starts(messages: Sequence[MessageRow]) -> list[int]:
    """Return the positions at which turns begin."""
    return [
        position
        for position, message in enumerate(messages)
        if is_request(message) or (message.role == "system" and position and is_answer(messages[position - 1]))
    ]


def list_requests(connection: Connection, session_key: int, ordinals: range) -> list[int]:
    """Return the ordinals of the user's requests."""
    return _list_ordinals(connection, session_key, ordinals, IS_REQUEST_SQL)


def list_system_messages(connection: Connection, session_key: int, ordinals: range) -> list[int]:
    """Return the ordinals of the app's messages that have a text."""
    return _list_ordinals(connection, session_key, ordinals, "role = 'system' AND tokens > 0")


def list_without_text(connection: Connection, session_key: int, ordinals: range) -> list[int]:
    """Return the ordinals of the messages that have neither words nor a step of a tool."""
    with snapshot(connection):
        return [
            ordinal
            for ordinal in _list_ordinals(connection, session_key, ordinals, "tokens = 0")
            if any(map(lacks_words, messages_between(connection, session_key, ordinal, ordinal + 1, 1)))
        ]


def list_turn_starts(connection: Connection, session_key: int, ordinals: range) -> list[int]:
    """Return the ordinals at which turns begin."""
    with snapshot(connection):
        starts = list_requests(connection, session_key, ordinals)
        for ordinal in _list_ordinals(connection, session_key, ordinals, "role = 'system'"):
            if any(map(is_answer, messages_between(connection, session_key, 0, ordinal, 1, descending=True))):
                starts.append(ordinal)
    return sorted(starts)


@dataclass(frozen=True)
class CallFinder:
    """Lists the replies that call one of some tools. Equal finders share their entries in the cache."""

    tools: frozenset[str]

    def __call__(self, connection: Connection, session_key: int, ordinals: range) -> list[int]:
        """Return their ordinals."""
        names = msgspec.json.encode(sorted(self.tools)).decode()
        with snapshot(connection):
            return [
                ordinal
                for ordinal in _list_ordinals(connection, session_key, ordinals, _NAMES_TOOL, names)
                for reply in messages_between(connection, session_key, ordinal, ordinal + 1, 1)
                if any(call.name in self.tools for call in list_calls(reply))
            ]


def _list_ordinals(
    connection: Connection, session_key: int, ordinals: range, condition: str, *values: str
) -> list[int]:
    rows = connection.execute(_ORDINALS.format(condition), (session_key, ordinals.start, ordinals.stop, *values))
    return [ordinal for (ordinal,) in rows]
