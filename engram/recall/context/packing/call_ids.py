"""Says which call a tool's result belongs to: by its id, or by its position where ids do not tell. Pure."""

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import pairwise

from engram.chat_formats.decoding import decode
from engram.chat_formats.look_ups import MEMORY_TOOL
from engram.chat_formats.render import Message
from engram.projections.primary.rows import MessageRow
from engram.recall.context.packing.originals import replace_original


def add_missing_call_ids(messages: Sequence[MessageRow]) -> list[MessageRow]:
    """Return the messages with ids in the calls and results of Chat Completions.

    Ollama's client has none, and some servers give all calls of a reply the same.
    """
    completed = list(messages)
    replies = [position for position, message in enumerate(messages) if message.role == "assistant"]
    for start, end in pairwise([*replies, len(messages)]):
        if '"tool_calls"' in (messages[start].original or ""):
            completed[start:end] = _add_ids_to_step(messages[start], messages[start + 1 : end])
    return completed


def _add_ids_to_step(reply: MessageRow, later: Sequence[MessageRow]) -> Iterator[MessageRow]:
    """Yield a reply and the messages up to the next. A result that names no call answers the first open one of its tool."""
    sent = decode(reply).sent
    calls = [dict(call) for call in sent.get("tool_calls") or ()]
    counts = Counter(call.get("id") for call in calls)
    unclear_ids = {None, "", *(call_id for call_id, count in counts.items() if count > 1)}
    for number, call in enumerate(calls):
        if call.get("id") in unclear_ids:
            call["id"] = f"c{reply.ordinal % 100_000:05}{number:03}"  # Mistral takes only nine letters and digits
    yield reply if unclear_ids.isdisjoint(counts) else replace_original(reply, {**sent, "tool_calls": calls})

    results = {message.ordinal: decode(message).sent for message in later if message.role == "tool"}
    answered_ids = {result.get("tool_call_id") for result in results.values()}
    open_calls = [call for call in calls if call["id"] not in answered_ids]
    if len(results) < len(calls):  # an app runs only its own tools
        open_calls.sort(key=lambda call: _get_tool_name(call) == MEMORY_TOOL)
    for message in later:
        result = results.get(message.ordinal, {})
        if open_calls and result.get("role") == "tool" and result.get("tool_call_id") in unclear_ids:
            name = result.get("tool_name") or message.name
            call = next((each for each in open_calls if _get_tool_name(each) == name), open_calls[0])
            open_calls.remove(call)
            yield replace_original(message, {**result, "tool_call_id": call["id"]})
        else:
            yield message


def _get_tool_name(call: Message) -> object:
    return (call.get("function") or {}).get("name")
