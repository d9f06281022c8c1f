"""The rules by which OpenAI's and Anthropic's APIs reject the messages of a request, mostly with their own error texts.

The allowed fields come from the SDKs' types (openai 3, anthropic 2): the APIs accept no others. OpenAI-compatible servers
also accept a model's reasoning when it is sent back.
"""

import hashlib
import json
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Any, Final

Message = Mapping[str, Any]


class RefusedError(Exception):
    """The API would respond with 400. The message is its error text."""


_OPENAI_FIELDS: Final = {
    "system": {"role", "content", "name"},
    "developer": {"role", "content", "name"},
    "user": {"role", "content", "name"},
    "assistant": {
        *("role", "content", "name", "refusal", "audio", "tool_calls", "function_call"),
        *("reasoning", "reasoning_content", "reasoning_details"),
    },
    "tool": {"role", "content", "tool_call_id", "name"},
    "function": {"role", "content", "name"},
}

_OPENAI_PARTS: Final = {
    "user": {"text", "image_url", "input_audio", "file"},
    "assistant": {"text", "refusal"},
}
"""The content part types that each role allows. Other roles allow only text."""

_ANTHROPIC_FIELDS: Final = {
    "text": {"text", "citations"},
    "image": {"source", "transformations"},
    "document": {"source", "citations", "context", "title"},
    "search_result": {"content", "source", "title", "citations"},
    "thinking": {"thinking", "signature"},
    "redacted_thinking": {"data"},
    "tool_use": {"id", "name", "input", "caller", "toolset_name"},
    "tool_result": {"tool_use_id", "content", "is_error", "status", "toolset_name"},
    "server_tool_use": {"id", "name", "input", "caller"},
    "web_search_tool_result": {"tool_use_id", "content", "caller"},
}
"""The fields that each block type allows, besides `type` and `cache_control`."""

_CACHE_FIELDS: Final = ("cache_control", "prompt_cache_breakpoint")


def check_openai(messages: Sequence[Message]) -> None:
    """Raise RefusedError if Chat Completions would reject the messages."""
    _check(bool(messages), "Invalid 'messages': empty array. Expected an array with minimum length 1.")
    waiting: set[str] = set()
    for position, message in enumerate(messages):
        where = f"messages[{position}]"
        role = message.get("role")
        if role == "tool":
            call_id = message.get("tool_call_id")
            _check(call_id is not None, f"Missing required parameter: '{where}.tool_call_id'.")
            _check(
                call_id in waiting,
                "Invalid parameter: messages with role 'tool' must be a response to a preceding message with 'tool_calls'.",
            )
            waiting.discard(str(call_id))
        else:
            _check(
                not waiting,
                "An assistant message with 'tool_calls' must be followed by tool messages responding to each 'tool_call_id'. "
                f"The following tool_call_ids did not have response messages: {', '.join(sorted(waiting))}",
            )
            waiting = {call["id"] for call in message.get("tool_calls") or ()}
        _check_openai_message(message, where)
    _check(not waiting, "An assistant message with 'tool_calls' must be followed by tool messages.")


def _check_openai_message(message: Message, where: str) -> None:
    role = str(message.get("role"))
    _check(role in _OPENAI_FIELDS, f"Invalid value: '{role}'. Supported values are: {', '.join(_OPENAI_FIELDS)}.")
    for field in message.keys() - _OPENAI_FIELDS[role]:
        _check(False, f"Unknown parameter: '{where}.{field}'.")  # noqa: FBT003
    name = message.get("name", "x")
    _check(
        bool(re.fullmatch(r"[^\s<|\\/>]{1,64}", str(name))), f"Invalid '{where}.name': string does not match pattern."
    )
    _check(message.get("tool_calls") != [], f"Invalid '{where}.tool_calls': empty array.")
    for call in message.get("tool_calls") or ():
        called = call.get("function") or call.get("custom") or {}
        _check("index" not in call and "parsed_arguments" not in called, f"Unknown parameter in '{where}.tool_calls'.")
        is_whole = isinstance(call.get("id"), str) and isinstance(called.get("name"), str)
        _check(
            is_whole and isinstance(called.get("arguments", called.get("input")), str), f"Invalid '{where}.tool_calls'."
        )
    content = message.get("content")
    if content is None:
        has_payload = any(message.get(key) for key in ("tool_calls", "function_call", "refusal", "audio"))
        _check(
            role == "assistant" and has_payload, f"Invalid value for 'content': expected a string, got null. ({where})"
        )
    elif isinstance(content, str):
        may_be_empty = role in {"tool", "function"} or "tool_calls" in message
        _check(bool(content.strip()) or may_be_empty, f"{where}.content is empty, which some servers refuse")
    else:
        _check(bool(content), f"Invalid '{where}.content': empty array.")
        for part in content:
            kinds = _OPENAI_PARTS.get(role, {"text"})
            _check(part.get("type") in kinds, f"Invalid value: '{part.get('type')}'. ({where}.content)")


def check_anthropic(messages: Sequence[Message]) -> None:
    """Raise RefusedError if Anthropic's Messages API would reject the messages.

    Roles must alternate: Anthropic accepts consecutive messages of one role, but Bedrock and other compatible servers do not.
    """
    _check(bool(messages), "messages: at least one message is required")
    for position, message in enumerate(messages):
        _check(message.keys() == {"role", "content"}, f"messages.{position}: Extra inputs are not permitted")
        _check(
            message["role"] == ("user", "assistant")[position % 2],
            "messages: roles must alternate, and begin with 'user'",
        )
        for block in _all_blocks(_blocks(message)):
            _check_block(block, f"messages.{position}.content")
    called = [block["id"] for message in messages for block in _blocks(message) if block["type"] == "tool_use"]
    _check(len(called) == len(set(called)), "`tool_use` ids must be unique")
    none: Message = {"role": "", "content": []}
    for earlier, later in pairwise([none, *messages, none]):
        _check_results(_blocks(earlier), _blocks(later))
        last = _blocks(earlier)[-1]["type"] if earlier["role"] == "assistant" else ""
        _check("thinking" not in last, "The final block in an assistant message cannot be `thinking`.")
    if messages[-1]["role"] == "assistant":
        text = _blocks(messages[-1])[-1].get("text", "")
        _check(text == text.rstrip(), "messages: final assistant content cannot end with trailing whitespace")


def check_responses(items: Sequence[Message]) -> None:
    """Raise RefusedError if OpenAI's Responses API would reject the input. An id `X_N` is of the response with the reasoning `rs_N`."""
    calls = [item["call_id"] for item in items if str(item.get("type")).endswith("_call") and "call_id" in item]
    outputs = [item["call_id"] for item in items if str(item.get("type")).endswith("_call_output")]
    _check(sorted(calls) == sorted(outputs), f"No tool output found for function call {set(calls) ^ set(outputs)}.")
    ids = {item["id"] for item in items if "id" in item}
    for item, following in zip(items, [*items[1:], {}], strict=True):
        kind, _, number = item.get("id", "").partition("_")
        _check(bool(number) or not kind, f"Invalid 'id': '{kind}'. Expected an ID that begins with 'msg'.")
        if kind == "rs":
            is_followed = following.get("id", "").endswith(f"_{number}")
            _check(
                is_followed, f"Item 'rs_{number}' of type 'reasoning' was provided without its required following item."
            )
        elif number.startswith("r"):
            _check(f"rs_{number}" in ids, f"Item '{item['id']}' was provided without its required 'reasoning' item.")


def check_tools(request: Message) -> None:
    """Raise RefusedError for `tool_choice` without tools, or for a flat schema that OpenAI's strict mode rejects."""
    tools = request.get("tools") or ()
    _check(bool(tools) or "tool_choice" not in request, "'tool_choice' is only allowed when 'tools' are specified.")
    for function in (tool.get("function", tool) for tool in tools):
        if function.get("strict") and (schema := function.get("parameters")):
            _check(schema.get("additionalProperties") is False, "'additionalProperties' is required to be false.")
            _check(schema["properties"].keys() == set(schema.get("required", ())), "'required' must have every key.")


def check_gemini(request: Message, signature: str) -> None:
    """Raise RefusedError if Google's generateContent would reject the tools or calls, as LiteLLM spells them."""
    for name in ("strict", "additionalProperties"):
        _check(f'"{name}":' not in json.dumps(request.get("tools")), f'Unknown name "{name}": Cannot find field.')
    is_signed = True
    for earlier, later in pairwise([*request["contents"], {"parts": []}]):
        calls = [part for part in earlier["parts"] if "function_call" in part]
        answered = [part["function_response"]["name"] for part in later["parts"] if "function_response" in part]
        _check([part["function_call"]["name"] for part in calls] == answered, "Each function call needs its response.")
        if calls and calls[0].get("thoughtSignature") != signature:
            is_signed = False
        if later.get("role") == "user" and not answered:  # only the current turn needs signatures
            is_signed = True
    _check(is_signed, "Function call is missing a thought_signature in functionCall parts.")


def check_chat_template(messages: Sequence[Message]) -> None:
    """Raise RefusedError as the strictest chat templates do: Qwen's about system messages, Mistral's about the order of roles."""
    roles = [message["role"] for message in messages if message["role"] != "tool" and not message.get("tool_calls")]
    roles = roles[roles[0] == "system" :]
    _check(not {"system", "developer"} & {*roles}, "System message must be at the beginning.")
    is_alternating = all(role == ("user", "assistant")[position % 2] for position, role in enumerate(roles))
    _check(is_alternating, "Conversation roles must alternate user/assistant/user/assistant/...")


def drop_cache_markers(value: Any) -> Any:
    """Return a request, or a part of it, as a provider compares it: without markers, and with each content as a list of parts."""
    if isinstance(value, list):
        return list(map(drop_cache_markers, value))
    if not isinstance(value, dict):
        return value
    fields = {key: drop_cache_markers(each) for key, each in value.items() if key not in _CACHE_FIELDS}
    texts = {
        key: [{"text": fields[key]}] for key in ("system", "content", "output") if isinstance(fields.get(key), str)
    }
    return {key: each for key, each in (fields | texts).items() if key != "type" or each not in {"text", "input_text"}}


def sign_prefix(system: Any, messages: Sequence[Message]) -> str:
    """Return the signature of thinking after these messages. Earlier thinking is no part of it."""
    prefix = [[each["role"], [block for block in _blocks(each) if block["type"] != "thinking"]] for each in messages]
    digest = hashlib.sha256(
        json.dumps(drop_cache_markers([{"system": system or None}, prefix]), sort_keys=True).encode()
    )
    return digest.hexdigest()


def check_thinking(system: Any, messages: Sequence[Message]) -> None:
    """Raise RefusedError if a thinking block comes after another prefix than it was signed with."""
    for position, message in enumerate(messages):
        for block in _blocks(message):
            is_valid = block["type"] != "thinking" or block["signature"] == sign_prefix(system, messages[:position])
            _check(
                is_valid, f"messages.{position}: Invalid `signature` in `thinking` block: bound to another conversation"
            )


def check_cache_markers(request: Message) -> None:
    """Raise RefusedError if a request has more than four cache markers."""
    count = sum(json.dumps(request).count(f'"{name}": ') for name in _CACHE_FIELDS)
    _check(count <= 4, f"A maximum of 4 blocks with cache_control may be provided. Found {count}.")


def _check_results(called: Sequence[Message], following: Sequence[Message]) -> None:
    calls = [block["id"] for block in called if block["type"] == "tool_use"]
    results = [block["tool_use_id"] for block in following if block["type"] == "tool_result"]
    _check(
        set(results) <= set(calls),
        "unexpected `tool_use_id` found in `tool_result` blocks. Each `tool_result` block must have a corresponding "
        "`tool_use` block in the previous message.",
    )
    _check(
        set(calls) <= set(results),
        "`tool_use` ids were found without `tool_result` blocks immediately after. Each `tool_use` block must have a "
        "corresponding `tool_result` block in the next message.",
    )
    _check(len(results) == len(set(results)), "each tool_use must have a single result")
    kinds = [block["type"] for block in following[: len(results)]]
    _check(set(kinds) <= {"tool_result"}, "`tool_result` blocks have to come first in the content of a message")


def _check_block(block: Message, where: str) -> None:
    kind = str(block.get("type"))
    _check(
        kind in _ANTHROPIC_FIELDS,
        f"{where}: Input tag '{kind}' found using 'type' does not match any of the expected tags",
    )
    for field in block.keys() - _ANTHROPIC_FIELDS[kind] - {"type", "cache_control"}:
        _check(False, f"{where}.{kind}.{field}: Extra inputs are not permitted")  # noqa: FBT003
    if kind == "text":
        _check(bool(block["text"].strip()), "messages: text content blocks must contain non-whitespace text")
    if kind == "tool_result" and isinstance(block.get("content"), list):
        is_unmarked = all("cache_control" not in part for part in block["content"])
        _check(is_unmarked, f"{where}: a cache marker belongs on a `tool_result`, not inside its content")
    if kind == "tool_use":
        _check(isinstance(block["input"], dict), f"{where}.tool_use.input: Input should be a valid dictionary")
        _check(bool(re.fullmatch(r"[a-zA-Z0-9_-]+", block["id"])), f"{where}.tool_use.id: String should match pattern")


def _blocks(message: Message) -> Sequence[Message]:
    content = message["content"]
    return [{"type": "text", "text": content}] if isinstance(content, str) else content


def _all_blocks(blocks: Sequence[Message]) -> Iterator[Message]:
    """Yield the blocks, including those nested in tool results."""
    for block in blocks:
        yield block
        if block.get("type") == "tool_result" and isinstance(block.get("content"), list):
            yield from _all_blocks(block["content"])


def _check(holds: bool, message: str) -> None:  # noqa: FBT001
    if not holds:
        raise RefusedError(message)


CHECKS: Final[Mapping[str, Callable[[Sequence[Message]], None]]] = {
    "openai": check_openai,
    "anthropic": check_anthropic,
}
