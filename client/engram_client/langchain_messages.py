"""Converts LangChain's messages to engram's, and a prompt's turns to LangChain's. Pure.

A prompt is in the format of Chat Completions, which LangChain translates for every provider. A reply's thinking is stored in
fields that the node counts. If the prompt has them, and the reply is unchanged, the model gets LangChain's own message back.
In Chat Completions, `ChatOpenAI` sends no thinking back, with or without engram.
"""

from base64 import b64encode
from collections.abc import Mapping, Sequence
from hashlib import sha256
from typing import Any, Final

from langchain_core.messages import (
    AIMessage,
    BaseMessage,
    ToolMessage,
    convert_to_messages,
    message_to_dict,
    messages_from_dict,
)
from langchain_core.messages.tool import default_tool_parser

from engram_client.app_chat import STOPPED_MARK
from engram_client.chat_history import HistoryEntry, Json, to_engram_messages
from engram_client.framework_look_ups import UNAVAILABLE
from engram_client.framework_messages import ORIGINAL_BYTES_MAX, WITHHELD_TEXT, wrap_framework_message
from engram_client.http.call import encode_json
from engram_client.langchain_blocks import decode_block, encode_block
from engram_client.message_limits import fit_message, mend_texts
from engram_client.model_families import build_thinking_fields
from engram_client.prompt import MEMORY_TOOL
from engram_client.run_system import mark_run_system
from engram_client.wire import Role

FRAMEWORK: Final = "langchain"

ROLES: Final[dict[str, Role]] = {"human": "user", "system": "system", "tool": "tool", "function": "tool"}
"""The role for each of LangChain's message types; all others are `assistant`."""

_ID_CHARACTERS_MAX: Final = 190
"""A node takes 200, and a piece adds its number."""

_TEXT_AND_CALL_TYPES: Final = frozenset({"text", "tool_use", "tool_call", "function_call", "custom_tool_call"})
_COPIED_FIELDS: Final = frozenset({"tool_calls", "function_call", "parsed"})
"""Fields of `additional_kwargs` that repeat a reply's calls or text."""

_REASON_FIELDS: Final = ("finish_reason", "stop_reason", "stopReason", "done_reason", "status")
_STOPPED_REASONS: Final = frozenset(
    {"length", "max_tokens", "model_context_window_exceeded", "incomplete", "failed", "in_progress", "error"}
    | {
        "content_filter",
        "content_filtered",
        "refusal",
        "safety",
        "recitation",
        "prohibited_content",
        "spii",
        "blocklist",
    }
)
"""Each provider's own words for an answer that was cut off."""

_REPLY_FIELDS: Final = ("content", "tool_calls", "thinking_blocks", "reasoning_items", "reasoning_content")


def encode_message(message: BaseMessage) -> list[Json]:
    """Return the engram message for one of LangChain, or several for a long one."""
    value, text = mend_texts(message_to_dict(message)), mend_texts(str(message.text) or _read_other_words(message))
    return to_engram_messages(FRAMEWORK, value, role=ROLES.get(message.type, "assistant"), text=text)


def _read_other_words(message: BaseMessage) -> str:
    """Return a refusal or a transcript, which LangChain does not count as text."""
    extras = message.additional_kwargs
    holders = [extras, extras.get("audio"), *_list_other_blocks(message)]
    words = (each.get("refusal") or each.get("transcript") for each in holders if isinstance(each, dict))
    return "\n".join(dict.fromkeys(each for each in words if isinstance(each, str)))


def decode_entry(entry: HistoryEntry) -> BaseMessage:
    """Return a stored message. One that another program wrote has only a role and a text."""
    message, value = entry
    if value is not None:
        return messages_from_dict([value])[0]
    role = "assistant" if message.role == "tool" else message.role  # a `ToolMessage` would need the id of a call
    return convert_to_messages([(role, message.content)])[0]


def derive_message_id(message: BaseMessage) -> str | None:
    """Return the id under which the middleware stores a message; None if LangChain has given it none."""
    message_id: str | None = message.id
    if message_id and len(message_id) > _ID_CHARACTERS_MAX:
        return sha256(message_id.encode()).hexdigest()
    return message_id or None


def encode_for_prompt(message: BaseMessage) -> list[Json]:
    """Return the same as `encode_message`, with the message's id, and its pictures and thinking where a prompt finds them."""
    first, *pieces = encode_message(message)
    fields: dict[str, Any] = {"id": derive_message_id(message)}
    if isinstance(message, ToolMessage):
        fields["tool_call_id"] = message.tool_call_id
    if first.get("tool_calls"):
        fields |= _build_thinking_fields(message)
    elif first["role"] != "assistant" and _list_other_blocks(message):
        fields["content"] = list(map(encode_block, mend_texts(message.content)))
        if pieces or len(encode_json({**first, **fields})) > ORIGINAL_BYTES_MAX:
            return [fit_message({"role": first["role"], **fields})]  # a large picture fits only once
    if fields["id"]:
        pieces = [{**piece, "id": f"{fields['id']}#{number}"} for number, piece in enumerate(pieces, 1)]
    return [mend_texts({**first, **fields}), *pieces]


def encode_run_system(message: BaseMessage) -> list[Json]:
    """Return the engram message for a system message that opens a run."""
    wrapped = wrap_framework_message(FRAMEWORK, mend_texts(message_to_dict(message)), role="system", text="")
    return [mark_run_system(wrapped, "system")]


def encode_withheld(message: BaseMessage) -> list[Json]:
    """Return the engram messages for one that only LangChain's history shows. Its own id stays free for a retry."""
    role = ROLES.get(message.type, "assistant")
    pieces = to_engram_messages(FRAMEWORK, mend_texts(message_to_dict(message)), role=role, text=WITHHELD_TEXT)
    return [
        {**piece, "id": f"{derive_message_id(message)}#held{number}", "private": True}
        for number, piece in enumerate(pieces)
    ]


def mark_if_stopped(message: BaseMessage) -> BaseMessage:
    """Return a message, or a marked copy of an answer that its model did not end."""
    if not isinstance(message, AIMessage) or message.tool_calls or not message.text:
        return message
    metadata = message.response_metadata
    reasons = [str(metadata[name]).lower() for name in _REASON_FIELDS if name in metadata]
    has_broken_off = not reasons and metadata.get("model_provider") in {
        "openai",
        "anthropic",
    }  # a stream without its end
    if not has_broken_off and _STOPPED_REASONS.isdisjoint(reasons):
        return message
    return message.model_copy(update={"content": str(message.text).removesuffix(STOPPED_MARK).rstrip() + STOPPED_MARK})


def outline_message(message: BaseMessage) -> Json:
    """Return a message's role and content as a prompt would have them."""
    content = message.content if isinstance(message.content, str) else list(map(encode_block, message.content))
    return {"role": ROLES.get(message.type), "content": content, "tool_call_id": getattr(message, "tool_call_id", None)}


def prepare_without_prompt(messages: Sequence[BaseMessage], rejected_ids: Sequence[str]) -> list[Any]:
    """Return an agent's own messages for its model: without rejected ones, empty look-ups, and thinking that is bound to a prompt."""
    replies = [message for message in messages if isinstance(message, AIMessage)]
    look_up_ids = {call["id"] for reply in replies for call in reply.tool_calls if call["name"] == MEMORY_TOOL}
    prepared = []
    for message in messages:
        update: dict[str, Any] = {}
        if message.id in rejected_ids:
            update = {"content": WITHHELD_TEXT}
        elif isinstance(message, ToolMessage) and message.tool_call_id in look_up_ids and not message.content:
            update = {"content": UNAVAILABLE}
        elif isinstance(message, AIMessage) and "thinking_blocks" in _build_thinking_fields(message):
            update = {"content": str(message.text), "additional_kwargs": {}}
        prepared.append(message.model_copy(update=update) if update else message)
    return prepared


def _list_other_blocks(message: BaseMessage) -> list[Json]:
    if isinstance(message.content, str):
        return []
    return [each for each in message.content if isinstance(each, dict) and each.get("type") not in _TEXT_AND_CALL_TYPES]


def _build_thinking_fields(reply: BaseMessage) -> Json:
    extras = {key: value for key, value in reply.additional_kwargs.items() if value and key not in _COPIED_FIELDS}
    fields = {}
    if isinstance(extras.get("reasoning_content"), str):
        fields["reasoning_content"] = extras.pop("reasoning_content")
    blocks = _list_other_blocks(reply)
    if extras:
        blocks.append(extras)
    names = map(reply.response_metadata.get, ("model_provider", "model_name"))
    return fields | build_thinking_fields(blocks, _to_claude_block, *names)


def _to_claude_block(block: Json) -> Json:
    """Return Claude's thinking in its own form, also if it is Bedrock's block, or a standard one of LangChain."""
    match block:
        case {"reasoning_content": {"signature": signature, **rest}}:
            return {"type": "thinking", "thinking": rest.get("text", ""), "signature": signature}
        case {"reasoning_content": {"redacted_content": data}} | {"extras": {"redacted_content": data}}:
            return {"type": "redacted_thinking", "data": b64encode(data).decode() if isinstance(data, bytes) else data}
        case {"type": "reasoning", "extras": {"signature": signature}}:
            return {"type": "thinking", "thinking": block.get("reasoning", ""), "signature": signature}
        case _:
            return block


def decode_turns(turns: Sequence[Json], messages: Sequence[BaseMessage]) -> list[BaseMessage]:
    """Return a prompt's turns as messages. `messages` is the agent's state, which has what the format lacks."""
    recent = messages[-2 * len(turns) :]  # with room for messages that were joined or forgotten
    replies = {each.tool_calls[0]["id"]: each for each in recent if isinstance(each, AIMessage) and each.tool_calls}
    results = {each.tool_call_id: each for each in recent if isinstance(each, ToolMessage)}
    decoded: list[BaseMessage] = []
    for turn in map(_decode_blocks, turns):
        if turn.get("tool_calls"):
            decoded.append(_decode_calls(turn, replies))
        elif result := results.get(turn.get("tool_call_id", "")):
            decoded.append(result.model_copy(update={"content": turn["content"] or ""}))
        else:
            decoded += convert_to_messages([dict(turn)])
    return decoded


def _decode_blocks(turn: Json) -> Json:
    if isinstance(turn["content"], list):
        return {**turn, "content": list(map(decode_block, turn["content"]))}
    return turn


def _decode_calls(turn: Json, replies: Mapping[str | None, AIMessage]) -> AIMessage:
    if reply := replies.get(turn["tool_calls"][0]["id"]):
        stored = encode_for_prompt(reply)[0]
        if all(stored.get(name) == turn.get(name) for name in _REPLY_FIELDS):
            return reply
    calls, invalid_calls = default_tool_parser(turn["tool_calls"])
    reasoning = {key: value for key, value in turn.items() if key == "reasoning_content"}
    return AIMessage(
        turn["content"] or "", tool_calls=calls, invalid_tool_calls=invalid_calls, additional_kwargs=reasoning
    )
