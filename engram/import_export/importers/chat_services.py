"""Recognizes the exports of Slack, Discord and WhatsApp, to say what to do with them: engram has no importer for these."""

import re
from collections.abc import Iterable, Sequence
from typing import Final

from engram.errors import CorruptionError
from engram.import_export.importers.conversation import as_dict, as_list
from engram.import_export.importers.csv_rows import decode_first_lines
from engram.import_export.importers.json_stream import Record
from engram.import_export.importers.speakers import normalize

_SOURCES_BY_SERVICE: Final = {
    "Slack": "the sender's name is in users.json, 'ts' is both id and timestamp, and 'thread_ts' is reply_to",
    "Discord": "the author is the sender, the channel is the session, and 'reference.messageId' in JSON is reply_to",
    "WhatsApp": "a line that begins with a date starts a message, and has the sender before the colon",
}

_DISCORD_PACKAGE_FIELDS: Final = frozenset({"id", "timestamp", "contents", "attachments"})
"""Discord's own data package has them in JSON, and had them in CSV."""

_DISCORD_EXPORTER_COLUMNS: Final = frozenset({"authorid", "author", "date", "content", "attachments"})

_WHATSAPP_LINE: Final = re.compile(
    r"""
    [\u200e\u200f]?                              # a mark of the writing direction
    (?P<bracket>\[)?
    \d{1,4}[./-]\ ?\d{1,2}[./-]\ ?\d{1,4}        # 31/12/25, 2025-12-31, 31. 12. 2025
    \D{1,8}\d{1,2}[:.]\d\d(?:[:.]\d\d)?          # , 23:59    à 23.59.30
    [^\d\]-]{0,12}                               # PM, p. m.
    (?(bracket)\]|-)\s                           # [31.12.25, 23:59:30] Ann: on iOS    12/31/25, 11:59 PM - Ann: on Android
    """,
    re.VERBOSE,
)


class ChatServiceError(CorruptionError):
    """A file is an export of a chat service that has no importer."""


def describe_chat_service(service: str) -> str:
    """Return the error for an export of Slack, Discord or WhatsApp."""
    return (
        f"this looks like an export of {service}, which engram does not read: convert it to JSON lines or CSV with the fields "
        f"session_id, id, timestamp, sender, text, reply_to and forwarded_from, and import that. In {service}'s export, {_SOURCES_BY_SERVICE[service]}"
    )


def check_first_lines(first_bytes: bytes) -> None:
    """Raise ChatServiceError if a file begins like a chat of WhatsApp, or like one of Discord as CSV or text."""
    first, second, *_ = *decode_first_lines(first_bytes), "", ""
    if _WHATSAPP_LINE.match(first):
        raise ChatServiceError(describe_chat_service("WhatsApp"))
    is_exporter_text = first.startswith("=====") and second.startswith("Guild: ")
    if is_exporter_text or {*map(normalize, re.split("[,;\t]", first))} >= _DISCORD_PACKAGE_FIELDS:
        raise ChatServiceError(describe_chat_service("Discord"))


def check_records(records: Iterable[Record]) -> None:
    """Raise ChatServiceError if records that no importer knows are from Slack or Discord."""
    for record in records:
        if {"guild", "channel", "messages"} <= record.keys() or {*map(normalize, record)} == _DISCORD_PACKAGE_FIELDS:
            raise ChatServiceError(describe_chat_service("Discord"))
        messages = map(as_dict, as_list(record.get("messages")) or [record])
        if any(each.get("type") == "message" and {"ts", "text"} <= each.keys() for each in messages):
            raise ChatServiceError(describe_chat_service("Slack"))


def is_discord_exporter_header(names: Sequence[str]) -> bool:
    """Return whether these are the columns that DiscordChatExporter writes. With `--role`, such a file is a chat log."""
    return {*map(normalize, names)} >= _DISCORD_EXPORTER_COLUMNS
