"""What an erased message leaves behind: its place in the conversation, so that no reply around it becomes less hidden. Pure.

Ids and names are kept only as hashes. Nodes of different versions may read a message differently, so digests cover none
of this but the mark `private`.
"""

from typing import Final, NamedTuple

from engram.chat_formats.decoding import DecodedMessage
from engram.chat_formats.links import hash_link, read_link
from engram.chat_formats.off_the_record import find_off_the_record
from engram.chat_formats.tool_use import read_tool_ids
from engram.events import Role
from engram.projections.state_machine.erasures import ErasedMessage

UNKNOWN_SPEAKER: Final = -1
"""Stands for the name of a public message, of which not even a hash stays. It is nobody's hash."""

_STEP_HINTS: Final = ('_call"', '"tool_calls":[{', 'tool_use"', '"pause_turn"', '"compaction"')
"""The JSON of a reply that calls a tool, or is paused, has one of these."""


class ErasableMessage(NamedTuple):
    """The fields of a message that decide its place."""

    message_id: str
    role: Role
    name: str | None
    text: str
    original: str | None
    private: bool


def hash_speaker(name: str | None) -> int | None:
    """Return what tells one speaker's private messages from another's."""
    return hash_link(name) if name else None


def describe_place(message: ErasableMessage) -> ErasedMessage:
    """Return what stays of a message. In doubt a reply is no answer, which only hides more."""
    may_go_on = any(hint in (message.original or "") for hint in _STEP_HINTS)
    link = read_link(message.original)
    place = ErasedMessage(
        private=message.private,
        answer=message.role == "assistant" and bool(message.text) and not may_go_on,
        link_hash=None if link is None else hash_link(link),
        role=message.role,
    )
    if _is_by_person(message):
        is_off_the_record = find_off_the_record(message.text) is not None
        is_anonymous = message.name and not (message.private or is_off_the_record)
        speaker_hash = UNKNOWN_SPEAKER if is_anonymous else hash_speaker(message.name)
        return place._replace(speaker_hash=speaker_hash, off_the_record=is_off_the_record)
    calls, results = read_tool_ids(message)
    return place._replace(
        role="tool" if message.role == "user" else message.role,
        call_hashes=tuple(sorted(map(hash_link, calls))),
        result_hash=hash_link(min(results)) if results else None,
    )


def _is_by_person(message: ErasableMessage) -> bool:
    """In some chat APIs, tools' results have the user's role."""
    if message.role != "user":
        return False
    original = message.original or ""
    if '"tool_result"' not in original:
        return bool(message.text) or '"role"' in original
    return any(block["type"] == "text" for block in DecodedMessage(message).blocks)
