"""Tool calls and results in messages of agent frameworks, converted to the format of the chat APIs. Pure.

The adapters store messages in their framework's format, which nodes do not parse. Calls and results are sent in the chat format, too,
so that contexts can show a call with its result.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from engram_client.call import encode

Json = Mapping[str, Any]


class Acts(NamedTuple):
    """The tool calls in a message, the tool results, and the user's text beside them."""

    calls: Sequence[Json] = ()
    """In the format of Chat Completions."""
    results: Sequence[tuple[str, str]] = ()
    """For each result the id of the call, and the text."""
    said: str = ""


def acts_of(kind: str, value: Json, text: str) -> Acts:
    """Return the tool calls and results in `value`, a message of `framework` whose text is `text`."""
    read = _READERS.get(kind)
    return Acts() if read is None else read(value, text)


def _of_langchain(value: Json, text: str) -> Acts:
    data = value["data"]
    if value.get("type") == "tool":
        return Acts(results=[(data["tool_call_id"], text)])
    calls = [*(data.get("tool_calls") or ()), *(data.get("invalid_tool_calls") or ())]
    return Acts([_call(call["id"], call["name"], call["args"]) for call in calls if call["id"]])


def _of_llama_index(value: Json, text: str) -> Acts:
    aside = value.get("additional_kwargs") or {}
    if value.get("role") == "tool":
        return Acts(results=[(aside["tool_call_id"], text)] if aside.get("tool_call_id") else [])
    calls = [block for block in value.get("blocks") or () if block.get("block_type") == "tool_call"]
    if not calls:
        return Acts(aside.get("tool_calls") or ())
    return Acts([_call(call["tool_call_id"], call["tool_name"], call["tool_kwargs"]) for call in calls])


def _of_pydantic_ai(value: Json, text: str) -> Acts:  # noqa: ARG001 - the texts are taken from its parts
    parts = value["parts"]
    return Acts(
        calls=[
            _call(part["tool_call_id"], part["tool_name"], part["args"])
            for part in parts
            if part["part_kind"] == "tool-call"
        ],
        results=[
            (part["tool_call_id"], _text(part["content"]))
            for part in parts
            if part["part_kind"] == "tool-return" or (part["part_kind"] == "retry-prompt" and part.get("tool_name"))
        ],
        said="\n".join(
            piece for part in parts if part["part_kind"] == "user-prompt" for piece in _pieces(part["content"])
        ),
    )


def _of_agent_framework(value: Json, text: str) -> Acts:
    parts = value["contents"]
    return Acts(
        calls=[
            _call(part["call_id"], part["name"], part.get("arguments"))
            for part in parts
            if part["type"] == "function_call"
        ],
        results=[(part["call_id"], _text(part.get("result"))) for part in parts if part["type"] == "function_result"],
        said=text,
    )


_READERS: Final[Mapping[str, Callable[[Json, str], Acts]]] = {
    "agent_framework": _of_agent_framework,
    "langchain": _of_langchain,
    "llama_index": _of_llama_index,
    "pydantic_ai": _of_pydantic_ai,
}


def _call(call_id: object, name: object, arguments: object) -> Json:
    return {"id": call_id, "type": "function", "function": {"name": name, "arguments": _text(arguments)}}


def _text(value: object) -> str:
    """Return a text as it is, and anything else as JSON."""
    return value if isinstance(value, str) else encode({} if value is None else value).decode()


def _pieces(content: str | Sequence[object]) -> Iterator[str]:
    yield from [content] if isinstance(content, str) else (piece for piece in content if isinstance(piece, str))
