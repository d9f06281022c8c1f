"""Converts Pydantic AI's messages to engram's, and a prompt's turns to Pydantic AI's. Pure.

A prompt is in the format of Chat Completions, where each result is a message. So a request is stored part by part. A
reply's thinking is stored in fields that the node counts. If the prompt has them, and the reply is unchanged, the model
gets Pydantic AI's own message back.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any, Final

from pydantic_ai.messages import (
    BinaryContent,
    CachePoint,
    ImageUrl,
    ModelMessage,
    ModelMessagesTypeAdapter,
    ModelRequest,
    ModelResponse,
    RetryFeedbackPart,
    SpeechPart,
    TextContent,
    TextPart,
    ThinkingPart,
    ToolCallPart,
    ToolReturnPart,
    UserPromptPart,
)

from engram_client.app_chat import STOPPED_MARK
from engram_client.chat_history import HistoryEntry, Json, to_engram_messages
from engram_client.framework_look_ups import UNAVAILABLE
from engram_client.framework_messages import ORIGINAL_BYTES_MAX
from engram_client.http.call import encode_json
from engram_client.message_limits import fit_message, mend_texts
from engram_client.model_families import build_thinking_fields
from engram_client.prompt import MEMORY_TOOL
from engram_client.wire import Role

FRAMEWORK: Final = "pydantic_ai"

QUESTION_PARTS: Final = (UserPromptPart, SpeechPart)
"""The parts of a request with the user's words."""

CONVERSATION_PARTS: Final = (*QUESTION_PARTS, ToolReturnPart, RetryFeedbackPart)
"""The parts of a request that a prompt has. The others are instructions, or the framework's own state."""

_ITEM_FIELD: Final = "pydantic_ai_item"
"""Has what the format of Chat Completions cannot say about a file."""

_MARKER_FIELD: Final = "prompt_cache_breakpoint"
_REPLY_FIELDS: Final = ("content", "tool_calls", "thinking_blocks", "reasoning_items")


def encode_message(message: ModelMessage) -> list[Json]:
    """Return the engram message for one of Pydantic AI, or several for a long one."""
    message = mend_texts(message)
    value = _dump(message)
    return to_engram_messages(FRAMEWORK, value, role=_infer_role(message), text="\n".join(_extract_texts(message)))


def _infer_role(message: ModelMessage) -> Role:
    if isinstance(message, ModelResponse):
        return "assistant"
    return "user" if any(isinstance(part, QUESTION_PARTS) for part in message.parts) else "tool"


def _extract_texts(message: ModelMessage) -> Iterator[str]:
    """Yield the texts, without instructions and thoughts."""
    for part in message.parts:
        if isinstance(part, TextPart | SpeechPart):
            yield part.content
        elif isinstance(part, ToolReturnPart):
            yield part.model_response_str()
        elif isinstance(part, UserPromptPart):
            pieces = [part.content] if isinstance(part.content, str) else part.content
            texts = (piece.content if isinstance(piece, TextContent) else piece for piece in pieces)
            yield from (text for text in texts if isinstance(text, str))


def decode_entry(entry: HistoryEntry) -> ModelMessage:
    """Return a stored message. One that another program wrote has only a role and a text."""
    message, original = entry
    if original is not None:
        return ModelMessagesTypeAdapter.validate_python([original])[0]
    if message.role == "assistant":
        return ModelResponse(parts=[TextPart(message.content)])
    return ModelRequest(parts=[UserPromptPart(message.content)])


def split_requests(messages: Iterable[ModelMessage]) -> Iterator[ModelMessage]:
    """Yield the replies, and a request for each part of the conversation."""
    for message in messages:
        if isinstance(message, ModelResponse):
            yield message
            continue
        for part in message.parts:
            if isinstance(part, CONVERSATION_PARTS):
                yield replace(message, parts=[part], instructions=None)


def encode_for_prompt(message: ModelMessage) -> list[Json]:
    """Return the engram messages for one of `split_requests`, with its files and thinking where a prompt finds them."""
    message = mend_texts(message)
    if isinstance(message, ModelResponse):
        first, *pieces = encode_message(message)
        return [{**first, **_build_call_fields(message)}, *pieces]
    part = message.parts[-1]
    content = _encode_content(part)
    fields: dict[str, Any] = {"role": _infer_role(message)}
    if isinstance(part, ToolReturnPart):
        fields["tool_call_id"] = part.tool_call_id
    first, *pieces = to_engram_messages(FRAMEWORK, _dump(message), role=fields["role"], text=join_texts(content))
    if pieces and isinstance(content, str):
        return [{**first, **fields}, *pieces]
    fields["content"] = content
    if pieces or len(encode_json({**first, **fields})) > ORIGINAL_BYTES_MAX:
        return [fit_message(fields)]  # a large picture fits only once
    return [{**first, **fields}]


def mark_if_stopped(message: ModelMessage) -> ModelMessage:
    """Return a message, or a marked copy of an answer that its model did not end."""
    if not isinstance(message, ModelResponse) or message.tool_calls or not message.text:
        return message
    if message.finish_reason in {None, "stop", "tool_call"} and message.state not in {"incomplete", "interrupted"}:
        return message
    others = [part for part in message.parts if not isinstance(part, TextPart)]
    return replace(message, parts=[*others, TextPart(message.text.removesuffix(STOPPED_MARK).rstrip() + STOPPED_MARK)])


def outline_messages(messages: Iterable[ModelMessage]) -> list[Json]:
    """Return the roles and contents of messages as a prompt would have them."""
    outlines: list[Json] = []
    for message in map(mend_texts, split_requests(messages)):
        if isinstance(message, ModelResponse):
            outlines.append({"role": "assistant", "content": "".join(_extract_texts(message))})
            continue
        part = message.parts[-1]
        call_id = part.tool_call_id if isinstance(part, ToolReturnPart) else None
        outlines.append({"role": _infer_role(message), "content": _encode_content(part), "tool_call_id": call_id})
    return outlines


def prepare_without_prompt(message: Any) -> ModelMessage:
    """Return an agent's own message for its model: without an empty look-up, or thinking that is bound to a prompt."""
    parts = [
        replace(part, content=UNAVAILABLE)
        if isinstance(part, ToolReturnPart) and part.tool_name == MEMORY_TOOL and not part.content
        else part
        for part in message.parts
    ]
    if isinstance(message, ModelResponse) and "thinking_blocks" in _build_thinking_fields(message):
        parts = [part for part in parts if not isinstance(part, ThinkingPart)]
    prepared: ModelMessage = replace(message, parts=parts)
    return prepared


def join_texts(content: str | Sequence[Json] | None) -> str:
    """Return the text of a turn's content."""
    if isinstance(content, str):
        return content
    return "\n\n".join(part["text"] for part in content or () if "text" in part)


def _dump(message: ModelMessage) -> Json:
    value: Json = ModelMessagesTypeAdapter.dump_python([message], mode="json")[0]
    return value


def _build_call_fields(reply: ModelResponse) -> Json:
    if not reply.tool_calls:
        return {}
    return {"tool_calls": list(map(_encode_call, reply.tool_calls)), **_build_thinking_fields(reply)}


def _build_thinking_fields(reply: ModelResponse) -> Json:
    others = [part for part in reply.parts if not isinstance(part, TextPart | SpeechPart | ToolCallPart)]
    if not others:
        return {}
    parts = list(map(_drop_nulls, _dump(ModelResponse(others))["parts"]))
    return build_thinking_fields(parts, _to_claude_block, reply.provider_name, reply.model_name)


def _encode_call(call: ToolCallPart) -> Json:
    arguments = call.args if isinstance(call.args, str) else call.args_as_json_str()
    function = {"name": call.tool_name, "arguments": arguments or "{}"}
    return {"id": call.tool_call_id, "type": "function", "function": function}


def _to_claude_block(part: Json) -> Json:
    if part["part_kind"] == "thinking":
        return {"type": "thinking", "thinking": part["content"], "signature": part.get("signature", "")}
    return part


def _drop_nulls(value: Json) -> Json:
    return {key: each for key, each in value.items() if each is not None}


def _encode_content(part: Any) -> str | list[Json]:
    content: Any
    if isinstance(part, RetryFeedbackPart):
        content = part.model_response()
    elif isinstance(part, ToolReturnPart):
        content = part.content_items(mode="str") if part.files else part.model_response_str()
    else:
        content = part.content
    if isinstance(content, str):
        return content
    return [_encode_item(item) for item in content if not isinstance(item, CachePoint)]


def _encode_item(item: Any) -> Json:
    if isinstance(item, str):
        return {"type": "text", "text": item}
    if isinstance(item, TextContent):
        return {"type": "text", "text": item.content}
    [rest] = _dump(ModelRequest([UserPromptPart([item])]))["parts"][0]["content"]
    if isinstance(item, ImageUrl):
        part = {"type": "image_url", "image_url": {"url": item.url}}
    elif not isinstance(item, BinaryContent):
        return {"type": "file", _ITEM_FIELD: rest}
    elif item.is_image:
        part = {"type": "image_url", "image_url": {"url": item.data_uri}}
    else:
        part = {"type": "file", "file": {"filename": item.identifier, "file_data": item.data_uri}}
    [plain] = _dump(ModelRequest([UserPromptPart([_decode_item(part)])]))["parts"][0]["content"]
    if plain == rest:
        return part
    return {**part, _ITEM_FIELD: {key: value for key, value in rest.items() if key != "data"}}


def _decode_item(part: Json) -> Any:
    if "text" in part:
        return part["text"]
    match part:
        case {"image_url": {"url": str(url)}} | {"image_url": str(url)} | {"file": {"file_data": str(url)}}:
            pass
        case _:
            url = ""
    if item := part.get(_ITEM_FIELD):
        if item["kind"] == "binary":
            item = {**item, "data": url.partition(",")[2]}
        request = {"kind": "request", "parts": [{"part_kind": "user-prompt", "content": [item]}]}
        message: Any = ModelMessagesTypeAdapter.validate_json(encode_json([request]))[0]
        return message.parts[0].content[0]
    if url.startswith("data:"):
        return BinaryContent.from_data_uri(url)
    if url and "image_url" in part:
        return ImageUrl(url)
    return f"[{part['type']}]"  # another program has stored it, in a form that only its provider reads


class TurnDecoder:
    """Converts a prompt's turns. The original messages have what the format lacks."""

    def __init__(self, originals: Iterable[ModelMessage], marker: CachePoint) -> None:
        self._marker = marker
        # Some models number their calls anew in each reply.
        self._replies: defaultdict[str, list[ModelResponse]] = defaultdict(list)
        self._results: defaultdict[str, list[ToolReturnPart]] = defaultdict(list)
        for message in originals:
            for part in message.parts:
                if isinstance(part, ToolReturnPart):
                    self._results[part.tool_call_id].append(part)
                elif isinstance(part, ToolCallPart) and isinstance(message, ModelResponse):
                    self._replies[part.tool_call_id].append(message)

    def decode(self, turns: Iterable[Json]) -> list[ModelMessage]:
        """Return a message for each turn of the conversation."""
        messages: list[ModelMessage] = []
        tool_names: dict[str, str] = {}
        for turn in turns:
            if turn["role"] == "assistant":
                reply = self._decode_reply(turn)
                tool_names = {call.tool_call_id: call.tool_name for call in reply.tool_calls}
                messages.append(reply)
                continue
            content, is_marked = _split_marker(turn["content"])
            markers = [self._marker] if is_marked else []
            if (call_id := turn.get("tool_call_id", "")) in tool_names:
                result = self._decode_result(tool_names[call_id], call_id, content)
                messages.append(ModelRequest([result, UserPromptPart(markers)] if markers else [result]))
            elif isinstance(content, str):
                messages.append(ModelRequest([UserPromptPart([content, *markers] if markers else content)]))
            else:
                messages.append(ModelRequest([UserPromptPart([*map(_decode_item, content), *markers])]))
        return messages

    def _decode_reply(self, turn: Json) -> ModelResponse:
        calls = turn.get("tool_calls") or ()
        originals = self._replies[calls[0]["id"]] if calls else []
        for reply in reversed(originals):
            stored = encode_for_prompt(reply)[0]
            if all(stored.get(name) == turn.get(name) for name in _REPLY_FIELDS):
                return reply
        text = join_texts(turn["content"])
        parts: list[Any] = [TextPart(text)] if text else []
        parts += map(self._decode_call, calls)
        return ModelResponse(parts, provider_name=originals[-1].provider_name if originals else None)

    def _decode_call(self, call: Json) -> ToolCallPart:
        """Gemini needs a call's signature back, while OpenAI refuses its item's id without the reasoning."""
        function = call.get("function") or call["custom"]
        arguments = function.get("arguments", function.get("input"))
        for reply in reversed(self._replies[call["id"]]):
            for part in reply.tool_calls:
                if (part.tool_call_id, part.tool_name) == (call["id"], function["name"]):
                    return replace(part, args=arguments, id=None)
        return ToolCallPart(function["name"], arguments, call["id"])

    def _decode_result(self, name: str, call_id: str, content: str | Sequence[Json]) -> ToolReturnPart:
        for part in reversed(self._results[call_id]):
            if part.tool_name == name and _encode_content(mend_texts(part)) == content:
                return mend_texts(part)
        return ToolReturnPart(name, content if isinstance(content, str) else list(map(_decode_item, content)), call_id)


def _split_marker(content: str | Sequence[Json] | None) -> tuple[str | Sequence[Json], bool]:
    """Return a turn's content as it would be without a cache marker, and whether it has one."""
    if not content or isinstance(content, str):
        return content or "", False
    is_marked = _MARKER_FIELD in content[-1]
    if len(content) == 1 and "text" in content[0]:
        return content[0]["text"], is_marked
    return [{key: part[key] for key in part if key != _MARKER_FIELD} for part in content], is_marked
