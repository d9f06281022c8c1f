"""Tool calls and results in messages of agent frameworks, converted to the format of the chat APIs. Pure.

The adapters store messages in their framework's format, which nodes do not parse. Calls and results are sent in the chat format, too,
so that contexts can show a call with its result.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from engram_client.http.call import encode_json

Json = Mapping[str, Any]


class ToolActivity(NamedTuple):
    """The tool calls in a message, the tool results, and the user's text beside them."""

    calls: Sequence[Json] = ()
    """In the format of Chat Completions."""
    results: Sequence[tuple[str, str]] = ()
    """For each result the id of the call, and the text."""
    user_text: str = ""


def extract_tool_activity(framework: str, value: Json, text: str) -> ToolActivity:
    """Return the tool calls and results in `value`, a message of `framework` whose text is `text`."""
    extract = _EXTRACTORS.get(framework)
    return ToolActivity() if extract is None else extract(value, text)


def _extract_from_langchain(value: Json, text: str) -> ToolActivity:
    data = value["data"]
    if value.get("type") == "tool":
        return ToolActivity(results=[(data["tool_call_id"], text)])
    calls = [*(data.get("tool_calls") or ()), *(data.get("invalid_tool_calls") or ())]
    return ToolActivity([_build_tool_call(call["id"], call["name"], call["args"]) for call in calls if call["id"]])


def _extract_from_llama_index(value: Json, text: str) -> ToolActivity:
    extra_fields = value.get("additional_kwargs") or {}
    if value.get("role") == "tool":
        return ToolActivity(results=[(extra_fields["tool_call_id"], text)] if extra_fields.get("tool_call_id") else [])
    calls = [block for block in value.get("blocks") or () if block.get("block_type") == "tool_call"]
    if not calls:
        return ToolActivity(extra_fields.get("tool_calls") or ())
    return ToolActivity(
        [_build_tool_call(call["tool_call_id"], call["tool_name"], call["tool_kwargs"]) for call in calls]
    )


def _extract_from_pydantic_ai(value: Json, text: str) -> ToolActivity:  # noqa: ARG001 - the texts are taken from its parts
    parts = value["parts"]
    return ToolActivity(
        calls=[
            _build_tool_call(part["tool_call_id"], part["tool_name"], part["args"])
            for part in parts
            if part["part_kind"] == "tool-call"
        ],
        results=[
            (part["tool_call_id"], _to_text(part["content"]))
            for part in parts
            if part["part_kind"] == "tool-return" or (part["part_kind"] == "retry-prompt" and part.get("tool_name"))
        ],
        user_text="\n".join(
            piece for part in parts if part["part_kind"] == "user-prompt" for piece in _text_parts(part["content"])
        ),
    )


def _extract_from_agent_framework(value: Json, text: str) -> ToolActivity:
    parts = value["contents"]
    return ToolActivity(
        calls=[
            _build_tool_call(part["call_id"], part["name"], part.get("arguments"))
            for part in parts
            if part["type"] == "function_call"
        ],
        results=[
            (part["call_id"], _to_text(part.get("result"))) for part in parts if part["type"] == "function_result"
        ],
        user_text=text,
    )


_EXTRACTORS: Final[Mapping[str, Callable[[Json, str], ToolActivity]]] = {
    "agent_framework": _extract_from_agent_framework,
    "langchain": _extract_from_langchain,
    "llama_index": _extract_from_llama_index,
    "pydantic_ai": _extract_from_pydantic_ai,
}


def _build_tool_call(call_id: object, name: object, arguments: object) -> Json:
    return {"id": call_id, "type": "function", "function": {"name": name, "arguments": _to_text(arguments)}}


def _to_text(value: object) -> str:
    """Return a text as it is, and anything else as JSON."""
    return value if isinstance(value, str) else encode_json({} if value is None else value).decode()


def _text_parts(content: str | Sequence[object]) -> Iterator[str]:
    yield from [content] if isinstance(content, str) else (piece for piece in content if isinstance(piece, str))
