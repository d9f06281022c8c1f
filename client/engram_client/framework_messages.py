"""Stores messages of agent frameworks in messages of engram, without loss. Pure.

A framework's message has more than a role and a text, and must be returned unchanged. So the whole message is sent in an extra field,
which the node keeps without interpreting it (in `original`, up to 2 MiB), beside the text for searches, and the tool calls and results
for contexts.
"""

from collections.abc import Mapping
from typing import Any, Final

from engram_client.call import encode
from engram_client.tool_calls import Acts, acts_of
from engram_client.wire import MessageView, Role

KEPT_BYTES_MAX: Final = 2 * 1024 * 1024 - 4096
"""Size of the JSON that a node keeps of a message, less some room for the other fields."""


def carry(kind: str, value: Mapping[str, Any], *, role: Role, text: str) -> Mapping[str, Any]:
    """Wrap a message of `framework` in an engram message. One without text is stored too, but is not searchable."""
    said = _said(acts_of(kind, value, text), role)
    if said and len(encode(value)) + len(encode(said)) > KEPT_BYTES_MAX:
        said = {}  # the message itself is more important; contexts then show only its text
    return {"role": role, "content": text if text.strip() else None, **said, kind: value, "data": {"carries": kind}}


def _said(acts: Acts, role: Role) -> Mapping[str, Any]:
    """Return the fields for a message's tool calls and results, in the format of the chat APIs."""
    if acts.calls:
        return {"tool_calls": acts.calls}
    if not acts.results:
        return {}
    if len(acts.results) == 1 and role == "tool":
        [(call_id, text)] = acts.results
        return {"tool_call_id": call_id, "content": text}
    results = [{"type": "tool_result", "tool_use_id": call_id, "content": text} for call_id, text in acts.results]
    words = [{"type": "text", "text": acts.said}] if acts.said.strip() else []
    return {"content": [*results, *words]}


def carried(kind: str, message: MessageView) -> Any:
    """Return the framework's message; None if another program wrote this one, which then has only a role and a text."""
    return (message.original or {}).get(kind)
