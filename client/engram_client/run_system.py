"""The system messages that open a run's input, which an app may write anew for each run. Pure.

A node would show all of them, with the oldest on top. So they are stored without a text, which only their framework's
copy has, and an adapter passes the newest as `system`.
"""

from collections.abc import Mapping, Sequence
from itertools import dropwhile, takewhile
from typing import Any, Final

from engram_client.wire import MessageView

LATEST_MESSAGES: Final = 50
"""So many are searched for them. Only a chat that began with one is searched further."""

OPENING_MESSAGES: Final = 8
"""As many as a node takes for a session's system prompt."""

_ROLE_FIELD: Final = "run_system"


def mark_run_system(message: Mapping[str, Any], role: str) -> Mapping[str, Any]:
    """Return an engram message as one that holds until a later run brings another with this `role` of its framework."""
    return {**message, "content": None, "data": {**message["data"], _ROLE_FIELD: role}}


def is_run_system(message: MessageView) -> bool:
    """Return whether a message has the mark of `mark_run_system`."""
    return isinstance(message.data, dict) and _ROLE_FIELD in message.data


def needs_whole_chat(opening: Sequence[MessageView], latest: Sequence[MessageView]) -> bool:
    """Return whether the current system messages may lie between a session's first messages and its latest."""
    return any(map(is_run_system, opening)) and not any(map(is_run_system, latest))


def find_current_system(messages: Sequence[MessageView]) -> list[MessageView]:
    """Return those of the last run that had any, for each role. `messages` are oldest first, and may repeat."""
    marked = {message.id: message for message in messages if is_run_system(message)}.values()
    last_indexes = {message.data[_ROLE_FIELD]: message.index for message in marked}
    return [message for message in marked if message.index == last_indexes[message.data[_ROLE_FIELD]]]


def list_opening_texts(messages: Sequence[MessageView]) -> list[str]:
    """Return the texts of a session's stored system prompt, which the node adds by itself."""
    return [message.content for message in takewhile(lambda message: message.role == "system", messages)]


def can_replace_system(messages: Sequence[MessageView], *, has_question: bool) -> bool:
    """Return whether system messages that open the run after `messages` take the place of the current ones.

    Otherwise they are a remark within the chat: an app whose previous run had none relies on its rules being kept.
    """
    if not has_question:
        return not messages
    if not any(map(is_run_system, messages)):
        return True
    roles = dropwhile(lambda role: role in {"assistant", "tool"}, (each.role for each in reversed(messages)))
    return next((role for role in roles if role != "user"), None) == "system"
