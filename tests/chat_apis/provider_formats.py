"""Reads the requests of four APIs as one list of blocks, and writes one reply in the form of each."""

import json
import struct
import zlib
from collections.abc import Iterable, Iterator, Sequence
from itertools import starmap
from typing import Any, NamedTuple

from tests.chat_apis.server import Json

THOUGHT = "I should think this through."
_MARKER_FIELDS = {"cache_control", "prompt_cache_breakpoint"}


class Block(NamedTuple):
    kind: str
    """A role, or `tool` for a definition, `call`, `result` or `thinking`."""
    text: str
    """Of thinking, its signature."""
    is_marked: bool = False


class Call(NamedTuple):
    id: str
    name: str
    arguments: Json


class Reply(NamedTuple):
    number: int
    signature: str
    text: str
    calls: Sequence[Call]


def join_contents(messages: Iterable[Json]) -> list[Json]:
    return [part for message in messages for part in _list_parts(message["content"])]


def _list_parts(content: Any) -> list[Json]:
    return [{"type": "text", "text": content}] if content and isinstance(content, str) else content or []


def _is_marked(part: Json) -> bool:
    return not _MARKER_FIELDS.isdisjoint(part)


def _read_texts(kind: str, content: Any) -> Iterator[Block]:
    return (Block(kind, part["text"], _is_marked(part)) for part in _list_parts(content))


def _read_result(content: Any) -> Block:
    parts = _list_parts(content)
    return Block("result", "".join(part["text"] for part in parts), any(map(_is_marked, parts)))


def _read_call(function: Json) -> Block:
    return Block("call", json.dumps([function["name"], json.loads(function["arguments"])]))


def _read_tools(body: Json) -> Iterator[Block]:
    for tool in body.get("tools", ()):
        definition = {key: value for key, value in tool.get("function", tool).items() if key not in _MARKER_FIELDS}
        yield Block("tool", json.dumps(definition), _is_marked(tool))


def read_chat(body: Json) -> Iterator[Block]:
    yield from _read_tools(body)
    for message in body["messages"]:
        if reasoning := message.get("reasoning") or message.get("reasoning_content"):
            yield Block("thinking", reasoning)
        if message["role"] == "tool":
            yield _read_result(message["content"])
        else:
            yield from _read_texts(message["role"], message.get("content"))
        yield from (_read_call(call["function"]) for call in message.get("tool_calls", ()))


def read_responses(body: Json) -> Iterator[Block]:
    yield from _read_tools(body)
    yield from _read_texts("system", body.get("instructions"))
    for item in body["input"]:
        match item.get("type"):
            case "reasoning":
                yield Block("thinking", item["encrypted_content"])
            case "function_call":
                yield _read_call(item)
            case "function_call_output":
                yield _read_result(item["output"])
            case _:
                yield from _read_texts(item["role"], item["content"])


def read_messages(body: Json) -> Iterator[Block]:
    yield from _read_tools(body)
    yield from _read_texts("system", body.get("system"))
    for message in body["messages"]:
        for part in _list_parts(message["content"]):
            match part["type"]:
                case "thinking":
                    yield Block("thinking", part["signature"])
                case "tool_use":
                    yield Block("call", json.dumps([part["name"], part["input"]]), _is_marked(part))
                case "tool_result":
                    yield _read_result(part.get("content"))._replace(is_marked=_is_marked(part))
                case _:
                    yield from _read_texts(message["role"], [part])


def convert_converse(body: Json) -> Json:
    """Return a request of Bedrock's Converse API as Claude gets it."""
    return {
        "tools": _convert_parts(body.get("toolConfig", {}).get("tools", ())),
        "system": _convert_parts(body.get("system", ())),
        "messages": [{**message, "content": _convert_parts(message["content"])} for message in body["messages"]],
    }


def _convert_parts(parts: Iterable[Json]) -> list[Json]:
    blocks: list[Json] = []
    for part in parts:
        match part:
            case {"cachePoint": marker}:
                blocks[-1]["cache_control"] = marker
            case {"toolSpec": tool}:
                blocks.append(dict(tool))
            case {"toolUse": {"toolUseId": call_id, "name": name, "input": arguments}}:
                blocks.append({"type": "tool_use", "id": call_id, "name": name, "input": arguments})
            case {"toolResult": {"toolUseId": call_id, "content": content}}:
                blocks.append({"type": "tool_result", "tool_use_id": call_id, "content": _convert_parts(content)})
            case {"reasoningContent": {"reasoningText": {"text": text, "signature": signature}}}:
                blocks.append({"type": "thinking", "thinking": text, "signature": signature})
            case _:
                blocks.append({"type": "text", **part})
    return blocks


def _write_function(call: Call) -> Json:
    return {"name": call.name, "arguments": json.dumps(call.arguments)}


def write_completion(reply: Reply, model: str) -> Json:
    message: Json = {"role": "assistant", "content": reply.text or None, "reasoning": THOUGHT}
    if reply.calls:
        message["tool_calls"] = [
            {"id": call.id, "type": "function", "function": _write_function(call)} for call in reply.calls
        ]
    choice = {"index": 0, "message": message, "finish_reason": "tool_calls" if reply.calls else "stop"}
    return {
        "id": f"chatcmpl-{reply.number}",
        "object": "chat.completion",
        "created": 1,
        "model": model,
        "choices": [choice],
        "usage": {"prompt_tokens": 1, "completion_tokens": 1, "total_tokens": 2},
    }


def stream_completion(completion: Json) -> str:
    [choice] = completion["choices"]
    message = choice["message"]
    calls = [{"index": index, **call} for index, call in enumerate(message.get("tool_calls", ()))]
    deltas = [{name: message[name] for name in ("role", "reasoning")}, {"content": message["content"]}]
    choices = [{"delta": delta} for delta in (*deltas, *({"tool_calls": [call]} for call in calls))]
    choices.append({"delta": {}, "finish_reason": choice["finish_reason"]})
    chunks = [{**completion, "object": "chat.completion.chunk", "choices": [{"index": 0, **each}]} for each in choices]
    return "".join(f"data: {json.dumps(chunk)}\n\n" for chunk in chunks) + "data: [DONE]\n\n"


def write_response(reply: Reply, model: str) -> Json:
    """The ids are as `check_responses` reads them."""
    suffix = f"_r{reply.number}"
    items = [{"type": "reasoning", "id": f"rs{suffix}", "summary": [], "encrypted_content": reply.signature}]
    if reply.text:
        content = [{"type": "output_text", "text": reply.text, "annotations": []}]
        items.append(
            {"type": "message", "id": f"msg{suffix}", "role": "assistant", "status": "completed", "content": content}
        )
    for letter, call in zip("abc", reply.calls, strict=False):
        items.append(
            {"type": "function_call", "id": f"fc{letter}{suffix}", "call_id": call.id, **_write_function(call)}
        )
    return {
        "id": f"resp{suffix}",
        "object": "response",
        "status": "completed",
        "created_at": 1,
        "model": model,
        "output": items,
        "usage": {"input_tokens": 1, "output_tokens": 1, "total_tokens": 2},
    }


def stream_response(response: Json) -> str:
    events = [{"type": "response.created", "response": {**response, "status": "in_progress", "output": []}}]
    for index, item in enumerate(response["output"]):
        place = {"item_id": item["id"], "output_index": index}
        empty = {name: type(item[name])() for name in ("content", "arguments") if name in item}
        events.append({"type": "response.output_item.added", "output_index": index, "item": item | empty})
        if "arguments" in item:
            events.append({"type": "response.function_call_arguments.delta", **place, "delta": item["arguments"]})
        if "content" in item:
            [part] = item["content"]
            events.append({"type": "response.output_text.delta", **place, "content_index": 0, "delta": part["text"]})
        events.append(
            {"type": "response.output_item.done", "output_index": index, "item": item | {"status": "completed"}}
        )
    return _format_events([*events, {"type": "response.completed", "response": response}])


def write_message(reply: Reply, model: str) -> Json:
    blocks = [{"type": "thinking", "thinking": THOUGHT, "signature": reply.signature}, *_list_parts(reply.text)]
    blocks += [{"type": "tool_use", "id": call.id, "name": call.name, "input": call.arguments} for call in reply.calls]
    return {
        "id": f"msg_{reply.number}",
        "type": "message",
        "role": "assistant",
        "model": model,
        "content": blocks,
        "stop_reason": "tool_use" if reply.calls else "end_turn",
        "usage": {"input_tokens": 1, "output_tokens": 1},
    }


def stream_message(message: Json) -> str:
    events = [{"type": "message_start", "message": {**message, "content": [], "stop_reason": None}}]
    for index, block in enumerate(message["content"]):
        fields = [name for name in ("thinking", "signature", "text") if name in block]
        start = block | dict.fromkeys(fields, "")
        deltas = [{"type": f"{name}_delta", name: block[name]} for name in fields]
        if "input" in block:
            start["input"] = {}
            deltas.append({"type": "input_json_delta", "partial_json": json.dumps(block["input"])})
        events.append({"type": "content_block_start", "index": index, "content_block": start})
        events += [{"type": "content_block_delta", "index": index, "delta": delta} for delta in deltas]
        events.append({"type": "content_block_stop", "index": index})
    events.append(
        {"type": "message_delta", "delta": {"stop_reason": message["stop_reason"]}, "usage": message["usage"]}
    )
    return _format_events([*events, {"type": "message_stop"}])


def _format_events(events: Iterable[Json]) -> str:
    return "".join(f"event: {event['type']}\ndata: {json.dumps(event)}\n\n" for event in events)


def write_converse(reply: Reply) -> Json:
    parts: list[Json] = [{"reasoningContent": {"reasoningText": {"text": THOUGHT, "signature": reply.signature}}}]
    if reply.text:
        parts.append({"text": reply.text})
    parts += [{"toolUse": {"toolUseId": call.id, "name": call.name, "input": call.arguments}} for call in reply.calls]
    return {
        "output": {"message": {"role": "assistant", "content": parts}},
        "stopReason": "tool_use" if reply.calls else "end_turn",
        "usage": {"inputTokens": 1, "outputTokens": 1, "totalTokens": 2},
        "metrics": {"latencyMs": 1},
    }


def stream_converse(response: Json) -> bytes:
    events = [("messageStart", {"role": "assistant"})]
    for index, part in enumerate(response["output"]["message"]["content"]):
        place = {"contentBlockIndex": index}
        match part:
            case {"toolUse": {"input": arguments, **call}}:
                events.append(("contentBlockStart", {**place, "start": {"toolUse": call}}))
                deltas = [{"toolUse": {"input": json.dumps(arguments)}}]
            case {"reasoningContent": {"reasoningText": fields}}:
                deltas = [{"reasoningContent": {name: value}} for name, value in fields.items()]
            case _:
                deltas = [part]
        events += [("contentBlockDelta", {**place, "delta": delta}) for delta in deltas]
        events.append(("contentBlockStop", place))
    events.append(("messageStop", {"stopReason": response["stopReason"]}))
    events.append(("metadata", {"usage": response["usage"], "metrics": response["metrics"]}))
    return b"".join(starmap(_frame_event, events))


def _frame_event(kind: str, event: Json) -> bytes:
    """Return a frame of AWS's event streams. Type 7 is that of a header with a text."""
    fields = {b":event-type": kind.encode(), b":message-type": b"event"}
    headers = b"".join(
        bytes([len(name)]) + name + struct.pack(">BH", 7, len(text)) + text for name, text in fields.items()
    )
    payload = json.dumps(event).encode()
    prelude = struct.pack(">II", 16 + len(headers) + len(payload), len(headers))
    frame = prelude + zlib.crc32(prelude).to_bytes(4) + headers + payload
    return frame + zlib.crc32(frame).to_bytes(4)
