"""Finds the words of a stored message that its text lacks, and the messages that have none. Pure.

Up to 0.8.0, the transcripts of parts and some other words were kept only in the message as it was sent. Events never change.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

import msgspec

from engram.chat_formats.decoding import IdentifiedMessage, decode
from engram.chat_formats.parse import is_transcribed, join_texts, parse_message
from engram.chat_formats.render import StoredMessage, restore_original
from engram.errors import InvalidError

_UNREAD_WORDS_HINT: Final = re.compile(
    r'"(?:transcript|refusal|(?:input_|output_)?audio|advisor_result|program_output)"'
)


def may_have_unread_words(original: str | None) -> bool:
    """Return whether an earlier release may have read another text from a message."""
    return original is not None and _UNREAD_WORDS_HINT.search(original) is not None


def read_words_again(message: StoredMessage) -> str:
    """Return the text that a message would get if it were sent now."""
    if message.original is None or not may_have_unread_words(message.original):
        return message.text
    sent = restore_original(message.original, message.text)
    try:
        return parse_message(sent).text if isinstance(sent, dict) else message.text
    except InvalidError:  # an import may have stored any JSON
        return message.text


def read_text_without_transcripts(message: Mapping[str, Any]) -> str:
    """Return the text of a valid message's content without its transcripts."""
    content = message.get("content") or ""
    if isinstance(content, str):
        return content
    return join_texts([part for part in content if not (isinstance(part, dict) and is_transcribed(part))], "content")


def has_unread_text(message: StoredMessage, text: str) -> bool:
    """Return whether a message says `text`, but was stored with less. An adapter may have kept the words in a field of its own."""
    if not message.text and msgspec.json.encode(text).decode() in (message.original or ""):
        return True
    return read_words_again(message) == text


def lacks_words(message: IdentifiedMessage) -> bool:
    """Return whether a person's message or a reply has nothing to search: no text, and it is no step of a tool."""
    if message.text or message.role not in {"user", "assistant"}:
        return False
    decoded = decode(message)
    is_step = "role" not in decoded.sent or decoded.sent.get("type") == "additional_tools"
    return not (is_step or decoded.calls or decoded.ids.results)
