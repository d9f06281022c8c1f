"""Gives a message's transcripts and its refusal the form of a text, which every model reads. Pure.

Only a model that hears takes a sound, OpenAI keeps the sound of a reply for a short time only, and other servers ignore `refusal`.
"""

from typing import Any

from engram.chat_formats.anthropic_blocks import Block, is_responses_item, list_parts
from engram.chat_formats.parse import TEXT_PART_TYPES, is_transcribed, join_texts, read_field_words


def to_written_form(sent: dict[str, Any], text: str) -> dict[str, Any]:
    """Return a sanitized message with `text` in place of such words. A prompt may have shortened or masked that text."""
    parts, field_words = list_parts(sent), read_field_words(sent)
    has_refusal = not is_responses_item(sent) and any(part.get("type") == "refusal" for part in parts)
    if not (text and "role" in sent and (field_words or has_refusal or any(map(is_transcribed, parts)))):
        return sent
    fields = {key: value for key, value in sent.items() if key not in field_words}
    others = [part for part in parts if not _is_said(part)]
    if not others:
        return {**fields, "content": text}
    if any(map(_has_nested_text, others)):  # `text` has theirs, too
        text = join_texts(list(filter(_is_said, parts)), "content")
        text = "\n".join(filter(None, [text, *field_words.values()]))
    is_input = sent["role"] != "assistant" and is_responses_item(sent)
    return {**fields, "content": [*others, {"type": "input_text" if is_input else "text", "text": text}]}


def _is_said(part: Block) -> bool:
    return part.get("type", "text") in TEXT_PART_TYPES or is_transcribed(part)


def _has_nested_text(part: Block) -> bool:
    return bool(part.get("content")) or part.get("type") == "document"
