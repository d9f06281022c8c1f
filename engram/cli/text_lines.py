"""Stored texts as lines for a terminal."""

from typing import Final

from engram.api.schemas.record_versions import RecordPlace, RecordVersion
from engram.limits import ID_CHARACTERS_MAX

NOT_KEPT: Final = "(not kept any more)"


def to_printable_line(text: str) -> str:
    """Return a text as one line without control characters, so that it can neither steer the terminal nor forge a line."""
    return "".join(each if each.isprintable() else " " for each in text)


def truncate_line(text: str, characters_max: int) -> str:
    """Return the beginning of a text as such a line, without repeated spaces."""
    line = " ".join(to_printable_line(text).split())
    return line if len(line) <= characters_max else f"{line[:characters_max]}..."


def describe_name_and_link(name: str | None, reply_to: str | None) -> str:
    """Return the words that follow a message's id to say who spoke and what it answers; none if neither is stored."""
    details = []
    if name is not None:
        details.append(f"name {to_printable_line(name)}")
    if reply_to is not None:  # it can be any text
        details.append(f"answers {truncate_line(reply_to, ID_CHARACTERS_MAX)}")
    return f" ({', '.join(details)})" if details else ""


def describe_place(place: RecordPlace) -> str:
    """Return the words that follow an item to say where it is; none if it belongs to the user as a whole."""
    if place.namespace is not None:
        return f" of namespace {'.'.join(place.namespace)}"
    return f" of session {place.session_id}" if place.session_id else ""


def describe_record(record: RecordVersion) -> str:
    """Return the kind, id and origin of a record."""
    source = "" if record.message_id is None else f" from message {record.message_id}"
    return f"{record.kind} {record.id}{source}{describe_place(record)}"
