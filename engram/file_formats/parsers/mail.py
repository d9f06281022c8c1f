"""Reads a mail, a mailbox, or a web page that was saved as one (MHTML). The library's parser would take half a minute for a mailbox.

The subject becomes the heading, followed by senders, recipients, date and text. Other headers, such as `Reply-To`, are
not read. Lines that `format=flowed` has wrapped stay apart.
"""

import re
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from email import errors, header, message
from typing import Final, cast

from engram.errors import UnreadableFileError
from engram.file_formats import markup
from engram.file_formats.parsers import ParsedFile, check_text_size
from engram.file_formats.parsers.html import convert_html, estimate_text_bytes, find_codec
from engram.file_formats.plain_text import decode_text
from engram.file_formats.unread import UnreadKind

MAILS_MAX: Final = 50_000
"""Each is a passage, and no owner may have more of those."""
_HEADERS: Final = ("From", "To", "Cc", "Date")
_NAMES: Final = r"(?i:From|To|Cc|Date|Subject|Content-(?:Type|Disposition|Transfer-Encoding))"
_HEADER_LINE: Final = r"(?:[!-9;-~]++:|[ \t]).*+\n"
_PART: Final = re.compile(rf"(?:From .*+\n)?((?>{_HEADER_LINE})*+)\n?((?s:.*))")
_FIELD: Final = re.compile(rf"\n({_NAMES}):[ \t]*+(.*+(?>\n[ \t].*+)*+)")
_MAILBOX_SEPARATOR: Final = re.compile(rf"\nFrom .*+\n(?=(?:{_HEADER_LINE})*?{_NAMES}:)")
"""A sentence may begin with "From ", too, and a mailbox's line may have nothing after that: only the headers below it tell."""
_ESCAPED_FROM: Final = re.compile(r"\n>(?=>*+From )")
_DELIMITER: Final = re.compile(r"\n(--.*+)")
_PAGE_RESOURCES: Final = ("unread image/", "unread font/", "unread text/css")
_Block = tuple[str, str]
"""A kind and a text. The kind is "text/plain", "text/html", or "unread" and a media type."""


def parse(data: bytes, _suffix: str) -> ParsedFile:
    """Return each message below its subject, with its senders, recipients and date. Attachments are named, but not read."""
    data = data if b"\0" not in data[:4] else decode_text(data).lstrip("\ufeff").encode()
    text = data.removeprefix(b"\xef\xbb\xbf").replace(b"\r\n", b"\n").decode("latin-1")
    is_mailbox, blocks, size_bytes = text.startswith("From "), list[_Block](), 0
    for number, source in enumerate(sources := _MAILBOX_SEPARATOR.split(text) if is_mailbox else [text]):
        if number == MAILS_MAX:
            raise UnreadableFileError(f"the mailbox has {len(sources)} mails; the limit is {MAILS_MAX}")
        for kind, block in _read_part(_ESCAPED_FROM.sub("\n", source) if is_mailbox else source, is_message=True):
            blocks.append((kind, block))
            size_bytes += estimate_text_bytes(block) if kind == "text/html" else len(block) and len(block) + 2
            check_text_size(size_bytes)  # before any HTML is converted, which is slow
    unread = Counter[UnreadKind]("attachments" for kind, _ in blocks if kind.startswith("unread"))
    texts = (convert_html(block, unread) if kind == "text/html" else block for kind, block in blocks)
    return ParsedFile("mail", (f"{each}\n\n" for each in texts if each), unread=unread)


def _read_part(source: str, *, is_message: bool = False) -> Iterator[_Block]:
    (_, head, body, _), part = _PART.split(f"{source}\n", maxsplit=1), message.Message()
    fields = {name.title(): value for name, value in reversed(_FIELD.findall(f"\n{head}"))}
    for name in fields.keys() - _HEADERS:
        part.set_raw(name, fields[name].rstrip())
    if is_message:
        title = markup.format_heading(1, _decode_header(fields.get("Subject", "")) or "No subject")
        lines = "\n".join([f"{name}: {value}" for name in _HEADERS if (value := _decode_header(fields.get(name, "")))])
        yield "text/plain", f"{title}\n\n{lines}".rstrip()
    if (kind := part.get_content_type()).startswith("multipart/") and (start := f"--{part.get_boundary()}") in body:
        body, _, epilogue = f"\n{body}".partition(f"\n{start}--")
        parts = _DELIMITER.sub(lambda line: "\uffff" if line[1].rstrip() == start else line[0], body).split("\uffff")
        default = "Content-Type: message/rfc822\n" if kind == "multipart/digest" else ""
        sources = [default * (each[1:2] == "\n") + each[1:] for each in parts[1:] or parts]
        yield from _select_blocks(kind, [[*_read_part(each)] for each in sources])
        stray = "Content-Type: multipart/mixed\n" if "\nContent-" in epilogue else ""  # parts after the end are no text
        yield from _read_part(f"{stray}\n{epilogue}") if epilogue.strip() else ()
    elif kind in {"message/rfc822", "message/global"}:
        yield from _read_part(body, is_message=True)
    elif kind in {"text/plain", "text/html"} and part.get_content_disposition() != "attachment":
        part.set_payload(body[:-1].encode("latin-1"))
        payload = cast(bytes, part.get_payload(decode=True))
        check_text_size(len(payload) // 4 if kind == "text/plain" else 0)  # no encoding has more bytes for a character
        is_plain = payload.isascii() and b"\0" not in payload and b"\x1b" not in payload  # nor UTF-16 or ISO-2022
        text = payload.decode() if is_plain else decode_text(payload, find_codec(part.get_content_charset() or ""))
        yield kind, text if kind == "text/html" else markup.format_text(text.strip("\r\n"))
    else:
        yield f"unread {kind}", f"[attachment: {_decode_header(part.get_filename() or kind)}]"


def _select_blocks(kind: str, parts: list[list[_Block]]) -> list[_Block]:
    blocks = [block for part in parts for block in part]
    if kind == "multipart/alternative":  # the last version that has text is the best, and has the tables
        best = next((part for part in reversed(parts) if any(_has_text(*block) for block in part)), parts[-1])
        return best + [each for part in parts if part is not best for each in part if each[0].startswith("unread")]
    is_page = kind == "multipart/related" and "text/html" in dict(blocks)  # it counts its pictures itself
    return [block for block in blocks if not (is_page and block[0].startswith(_PAGE_RESOURCES))]


def _has_text(kind: str, text: str) -> bool:
    return kind.startswith("text/") and bool(estimate_text_bytes(text) if kind == "text/html" else text.strip())


def _decode_header(value: str) -> str:
    if not value.isascii() or "=?" in value:
        with suppress(errors.HeaderParseError, UnicodeError):
            words = header.decode_header(value.replace("\n", ""))
            raw = [(word.encode("latin-1") if isinstance(word, str) else word, name) for word, name in words]
            value = "".join([decode_text(word, find_codec(name or "") or "cp1252") for word, name in raw])
    return " ".join(value.split())
