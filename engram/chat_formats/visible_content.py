"""Finds what the user of a chat has seen of a message, whatever its format. Pure."""

from typing import Final, NamedTuple

from engram.chat_formats.anthropic_blocks import Block, list_parts
from engram.chat_formats.attachments import MEDIA_TYPES
from engram.chat_formats.decoding import IdentifiedMessage, decode
from engram.chat_formats.parse import SOUND_PART_TYPES, TEXT_PART_TYPES, join_texts
from engram.chat_formats.reasoning import strip_reasoning
from engram.chat_formats.render import Message, restore_sanitized

_ATTACHMENT_FIELDS: Final = ("images", "audio")

_HIDDEN_PART: Final[Block] = {"type": "hidden"}
"""Keeps the texts before and after a call apart."""


class VisibleContent(NamedTuple):
    """A message without calls, results and thinking."""

    text: str
    original: Message | None = None
    """The message with its pictures and files; None if it has none."""


def extract_visible_content(message: IdentifiedMessage) -> VisibleContent | None:
    """Return None if the user has seen nothing of a message."""
    if message.role not in {"user", "assistant"}:
        return None
    sent = decode(message).sent
    if "role" not in sent:
        return VisibleContent("", sent) if sent.get("type") == "image_generation_call" else None
    text = message.text
    if parts := list_parts(sent):
        text = join_texts([part if _is_text(part) else _HIDDEN_PART for part in parts], "content")
    if message.role == "assistant":
        text = strip_reasoning(text)
    if attachments := _select_attachments(restore_sanitized(message)):
        return VisibleContent(text, {"role": message.role, "content": text, **attachments})
    return VisibleContent(text) if text else None


def _select_attachments(sent: Message) -> Message:
    attachments = {name: sent[name] for name in _ATTACHMENT_FIELDS if sent.get(name)}
    parts = list_parts(sent)
    if any(map(_is_attachment, parts)):
        attachments["content"] = [part for part in parts if _is_text(part) or _is_attachment(part)]
    return attachments


def _is_text(part: Block) -> bool:
    return part.get("type", "text") in TEXT_PART_TYPES


def _is_attachment(part: Block) -> bool:
    return part.get("type") in MEDIA_TYPES or part.get("type") in SOUND_PART_TYPES
