"""Stores messages of agent frameworks in messages of engram, without loss. Pure.

A framework's message has more than a role and a text, and must be returned unchanged. So the whole message is sent in an extra field,
which the node keeps without interpreting it (in `original`, up to 2 MiB), beside the text for searches, and the tool calls and results
for contexts.
"""

from collections.abc import Mapping
from typing import Any, Final

from engram_client.http.call import encode_json
from engram_client.tool_calls import ToolActivity, extract_tool_activity
from engram_client.wire import MessageView, Role

ORIGINAL_BYTES_MAX: Final = 2 * 1024 * 1024 - 4096
"""Size of the JSON that a node keeps of a message, less some room for the other fields."""

WITHHELD_TEXT: Final = "[a message that the app did not pass on]"
"""What a prompt has in place of input that a guardrail has stopped."""


def wrap_framework_message(framework: str, value: Mapping[str, Any], *, role: Role, text: str) -> Mapping[str, Any]:
    """Wrap a message of `framework` in an engram message. One without text is stored too, but is not searchable."""
    tool_fields = _build_tool_fields(extract_tool_activity(framework, value, text), role)
    if tool_fields and len(encode_json(value)) + len(encode_json(tool_fields)) > ORIGINAL_BYTES_MAX:
        tool_fields = {}  # the message itself is more important; contexts then show only its text
    return {
        "role": role,
        "content": text if text.strip() else None,
        **tool_fields,
        framework: value,
        "data": {"carries": framework},
    }


def _build_tool_fields(activity: ToolActivity, role: Role) -> Mapping[str, Any]:
    """Return the fields for a message's tool calls and results, in the format of the chat APIs."""
    if activity.calls:
        return {"tool_calls": activity.calls}
    if not activity.results:
        return {}
    if len(activity.results) == 1 and role == "tool":
        [(call_id, text)] = activity.results
        return {"tool_call_id": call_id, "content": text}
    results = [{"type": "tool_result", "tool_use_id": call_id, "content": text} for call_id, text in activity.results]
    text_blocks = [{"type": "text", "text": activity.user_text}] if activity.user_text.strip() else []
    return {"content": [*results, *text_blocks]}


def unwrap_framework_message(framework: str, message: MessageView) -> Any:
    """Return the framework's message; None if another program wrote this one, which then has only a role and a text."""
    return (message.original or {}).get(framework)
