"""Reads a mail, a mailbox, or a web page that was saved as one (MHTML)."""

import re
from collections import Counter
from collections.abc import Iterator
from email import message_from_bytes, policy
from email.message import EmailMessage
from typing import Final

from engram.file_formats import markup
from engram.file_formats.parsers import ParsedFile, check_text_size
from engram.file_formats.parsers.html import convert_html, find_codec
from engram.file_formats.plain_text import decode_text
from engram.file_formats.unread import UnreadKind

_HEADERS: Final = ("From", "To", "Cc", "Date")
_TEXT_TYPES: Final = frozenset({"text/plain", "text/html"})
_MAILBOX_SEPARATOR: Final = re.compile(rb"^From \S.{0,200}\d\d:\d\d.{0,40}\n", re.MULTILINE)


def parse(data: bytes, _suffix: str) -> ParsedFile:
    """Return each message below its subject, with its senders, recipients and date. Attachments are named, but not read."""
    unread: Counter[UnreadKind] = Counter()
    data = data if b"\0" not in data[:4] else decode_text(data).lstrip("\ufeff").encode()
    data = data.removeprefix(b"\xef\xbb\xbf")
    sources = filter(None, _MAILBOX_SEPARATOR.split(data)) if data.startswith(b"From ") else [data]
    messages = (message_from_bytes(source, policy=policy.default) for source in sources)
    parts = (f"{block}\n\n" for message in messages for block in _read_message(message, unread) if block)
    return ParsedFile("mail", parts, unread=unread)


def _read_message(message: EmailMessage, unread: Counter[UnreadKind]) -> Iterator[str]:
    yield markup.format_heading(1, _read_header(message, "Subject") or "No subject")
    yield "\n".join(f"{name}: {value}" for name in _HEADERS if (value := _read_header(message, name)))
    yield from _read_part(message, unread)


def _read_header(message: EmailMessage, name: str) -> str:
    try:
        return " ".join(str(message.get(name, "")).split())
    except (ValueError, IndexError, AttributeError, TypeError):  # the library raises all these for malformed addresses
        return " ".join(next(value for key, value in message.raw_items() if key.lower() == name.lower()).split())


def _read_part(part: EmailMessage, unread: Counter[UnreadKind]) -> Iterator[str]:
    kind = part.get_content_type()
    if part.is_multipart():
        read = _read_message if kind == "message/rfc822" else _read_part
        for child in _select_children(part):
            yield from read(child, unread)
    elif kind in _TEXT_TYPES and not part.is_attachment():
        payload = part.get_payload(decode=True)
        assert isinstance(payload, bytes), "it has no parts"
        check_text_size(len(payload) // 4 if kind == "text/plain" else 0)  # no encoding has more bytes for a character
        text = decode_text(payload, find_codec(part.get_content_charset() or ""))
        yield convert_html(text, unread) if kind == "text/html" else markup.format_text(text.strip("\r\n"))
    else:
        unread["attachments"] += 1
        yield f"[attachment: {' '.join((part.get_filename() or kind).split())}]"


def _select_children(part: EmailMessage) -> list[EmailMessage]:
    children = [child for child in part.get_payload() if isinstance(child, EmailMessage)]
    texts = [child for child in children if child.is_multipart() or child.get_content_type() in _TEXT_TYPES] or children
    match part.get_content_subtype():
        case "alternative":  # the last is the best, and has the tables
            return texts[-1:]
        case "related":  # its pictures are counted where the page shows them
            return texts
        case _:
            return children
