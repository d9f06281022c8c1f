"""Reads and replaces the form in which a stored message was sent. Pure."""

from collections.abc import Callable, Sequence

import msgspec

from engram.chat_formats.anthropic_blocks import Block
from engram.chat_formats.decoding import decode
from engram.chat_formats.parse import replace_text_with_placeholder
from engram.chat_formats.render import Dialect, Message
from engram.chat_formats.stored_words import read_words_again
from engram.projections.primary.rows import MessageRow


def read_blocks(message: MessageRow) -> Sequence[Block]:
    """Return the content blocks of a message; none for a plain text."""
    return [] if message.original is None else decode(message).blocks


def read_item(message: MessageRow, dialect: Dialect) -> Message:
    """Return a message that was sent as an item of the Responses API, if it goes back to that API; else nothing."""
    if dialect != "responses" or message.original is None:
        return {}
    decoded = decode(message)
    return decoded.sent if decoded.is_item else {}


def recover_words(message: MessageRow, count_tokens: Callable[[str], int]) -> MessageRow:
    """Return a message that an earlier release stored without a text, with its words."""
    if message.text or not (words := read_words_again(message)):
        return message
    return message._replace(text=words, tokens=count_tokens(words))


def replace_original(message: MessageRow, api_message: Message) -> MessageRow:
    """Return a message as if it had been sent as `api_message`."""
    return message._replace(
        original=msgspec.json.encode(replace_text_with_placeholder(api_message, message.text)).decode()
    )
