"""Says which call a tool's result belongs to: by its id, or by its position where ids do not tell. Pure."""

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import pairwise

from engram.chat_formats.anthropic_blocks import Block, to_anthropic_blocks
from engram.chat_formats.render import Message, restore_sanitized
from engram.projections.primary.rows import MessageRow
from engram.recall.context.packing.originals import replace_original


def read_call_and_result_ids(message: MessageRow) -> tuple[set[str], set[str]]:
    """Return the ids of a message's tool calls, and the call ids of its tool results."""
    if message.original is None:
        return set(), set()
    sent = restore_sanitized(message)
    if "role" in sent:
        return read_block_ids(to_anthropic_blocks(sent))
    return read_item_ids(message, sent)


def read_block_ids(blocks: Sequence[Block]) -> tuple[set[str], set[str]]:
    """Return the ids of the calls among blocks, and the call ids of the results."""
    return (
        {str(block.get("id")) for block in blocks if block.get("type") == "tool_use"},
        {str(block.get("tool_use_id")) for block in blocks if block.get("type") == "tool_result"},
    )


def read_item_ids(message: MessageRow, item: Message) -> tuple[set[str], set[str]]:
    """Return the same for an item of the Responses API. A request for approval counts as a call."""
    match item.get("type"):
        case "mcp_approval_request" | "local_shell_call_output":
            call_id = item.get("call_id") or message.message_id
        case "mcp_approval_response":
            call_id = item.get("approval_request_id")
        case _:
            call_id = item.get("call_id")
    if call_id is None:
        return set(), set()
    return ({call_id}, set()) if message.role == "assistant" else (set(), {call_id})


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
    sent = restore_sanitized(reply)
    calls = sent.get("tool_calls") or []
    counts = Counter(call.get("id") for call in calls)
    unclear_ids = {None, "", *(call_id for call_id, count in counts.items() if count > 1)}
    for number, call in enumerate(calls):
        if call.get("id") in unclear_ids:
            call["id"] = f"c{reply.ordinal % 100_000:05}{number:03}"  # Mistral takes only nine letters and digits
    yield reply if unclear_ids.isdisjoint(counts) else replace_original(reply, sent)

    results = {message.ordinal: restore_sanitized(message) for message in later if message.role == "tool"}
    answered_ids = {result.get("tool_call_id") for result in results.values()}
    open_calls = [call for call in calls if call["id"] not in answered_ids]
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
