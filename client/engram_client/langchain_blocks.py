"""Carries LangChain's content blocks through a prompt in the format of Chat Completions. Pure.

A block that this format lacks is stored as a text or a file, which a node can count, search and shorten. The rest of the
block is in an extra field of that part, so it comes back also if the agent's state no longer has the message.
"""

from itertools import accumulate
from typing import Any, Final

from langchain_core.messages import convert_to_openai_data_block, is_data_content_block

from engram_client.http.call import encode_json

Block = dict[str, Any]

_REST_FIELD: Final = "langchain_block"
_MARKER_FIELDS: Final = ("cache_control", "prompt_cache_breakpoint")

_MEDIA_TYPES: Final = frozenset(
    {"image", "audio", "video", "media", "file", "document", "text-plain", "container_upload"}
    | {"input_image", "input_file"}
)
_CONVERTED_FIELDS: Final = {
    "image": {"type", "id", "source_type", "mime_type", "base64", "data", "url"},
    "audio": {"type", "id", "source_type", "mime_type", "base64", "data"},
}
"""A standard block with no other fields has an equivalent in Chat Completions."""


def encode_block(block: str | Block) -> Block:
    """Return the part that stores a block of a user's or a tool's message."""
    if isinstance(block, str):
        return {"type": "text", "text": block}
    if "type" not in block:
        return {"type": "text", "text": encode_json(block).decode()}
    block = _omit(block, "cache_control")  # stored markers would add up, and a request may have four
    if block["type"] == "text":
        return _omit(block, "citations")
    if split := _split_text(block):
        text, rest = split
        return {"type": "text", "text": text, _REST_FIELD: rest}
    if block["type"] in _MEDIA_TYPES and "file" not in block:
        return _encode_media(block)
    return block


def decode_block(part: Block) -> Block:
    """Return the block for a part of a prompt, with as much of its text as the prompt has."""
    rest: Block | None = part.get(_REST_FIELD)
    if rest is None:
        return part
    block = rest | {field: part[field] for field in _MARKER_FIELDS if field in part}
    match part:
        case {"text": text}:
            return _insert_text(block, text)
        case {"image_url": {"url": url}} | {"file": {"file_data": url}}:
            return {**block, "source": {**block["source"], "data": url.partition(",")[2]}}
        case _:
            return block


def _encode_media(block: Block) -> Block:
    """Base64 is stored once, since a message's size is limited, and where other programs' prompts find it."""
    fields = _CONVERTED_FIELDS.get(block["type"], set())
    if block.keys() <= fields and block.get("source_type") != "id" and is_data_content_block(block):
        return dict(convert_to_openai_data_block(block))
    match block:
        case {"type": "image", "source": {"type": "url", "url": url}}:
            return {"type": "image_url", "image_url": {"url": url}}
        case {"source": {"type": "url", "url": url}}:
            return {"type": "file", "file": {"file_url": url}, _REST_FIELD: block}
        case {"source": {"type": "base64", "media_type": media_type, "data": data}}:
            url = f"data:{media_type};base64,{data}"
            rest = {**block, "source": _omit(block["source"], "data")}
            if block["type"] == "image":
                return {"type": "image_url", "image_url": {"url": url}, _REST_FIELD: rest}
            return {"type": "file", "file": {"filename": "document.pdf", "file_data": url}, _REST_FIELD: rest}
        case _:
            return {"type": "file", _REST_FIELD: block}


def _split_text(block: Block) -> tuple[str, Block] | None:
    """Return a block's text and the rest of it, in which passages are their lengths; None if it is not all text."""
    match block:
        case {"text": str(text)}:
            return text, _omit(block, "text")
        case {"type": "document", "source": {"type": "text", "data": str(text)}}:
            return text, {**block, "source": _omit(block["source"], "data")}
        case {"type": "document", "source": dict(source)} if split := _split_text(source):
            return split[0], {**block, "source": split[1]}
        case {"type": "content", "content": str(text)}:
            return text, {**block, "content": [len(text)]}
        case {"type": "search_result" | "content", "content": list(passages)} if all(map(_is_text, passages)):
            texts = [passage["text"] for passage in passages]
            return "\n".join(texts), {**block, "content": list(map(len, texts))}
        case _:
            return None


def _insert_text(rest: Block, text: str) -> Block:
    match rest:
        case {"type": "document", "source": {"type": "text"}}:
            return {**rest, "source": {**rest["source"], "data": text}}
        case {"type": "document", "source": dict(source)}:
            return {**rest, "source": _insert_text(source, text)}
        case {"type": "search_result" | "content", "content": list(lengths)}:
            *starts, end = accumulate((length + 1 for length in lengths), initial=0)
            texts = [text]
            if end == len(text) + 1:  # else it was shortened
                texts = [text[start : start + length] for start, length in zip(starts, lengths, strict=True)]
            return {**rest, "content": [{"type": "text", "text": each} for each in texts]}
        case _:
            return {**rest, "text": text}


def _is_text(passage: object) -> bool:
    return isinstance(passage, dict) and isinstance(passage.get("text"), str)


def _omit(block: Block, field: str) -> Block:
    return {key: value for key, value in block.items() if key != field}
