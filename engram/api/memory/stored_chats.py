"""Reads the end of a session as the lines that `chat_comparison` takes."""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from heapq import merge
from itertools import islice
from operator import attrgetter
from typing import Any, Final, NamedTuple

import msgspec

from engram.api.memory.chat_comparison import Kind, Line, StoredChat
from engram.api.memory.set_aside import SetAside
from engram.chat_formats.links import hash_link
from engram.chat_formats.tool_use import read_tool_ids
from engram.disk.database import Connection
from engram.projections.primary import queries
from engram.projections.primary.post_reader import find_ordinal
from engram.projections.primary.rows import MessageRow, SessionRow
from engram.projections.primary.turns import is_request
from engram.projections.state_machine.erasures import ErasedMessage

COMPARED_CHARACTERS_MAX: Final = 20_000
"""A longer text may have been shortened or split."""

_NOT_WORDS: Final = re.compile(r"\[file not stored[^\]\n]{0,300}\]|\[… stopped\]")
"""What the adapters put into a text."""

_PAGE_MESSAGES: Final = 24


class MessageMarks(msgspec.Struct, omit_defaults=True):
    """What a comparison keeps in the `data` of a message."""

    source_id: str | None = None
    """The app's id, if the message could not get that one."""
    continues_chat: bool | None = None
    digest: str | None = None
    is_late: bool = False
    """A client has kept it during an outage, so it is older than its place in the log."""


_marks_decoder: Final = msgspec.json.Decoder(MessageMarks)


class Place(NamedTuple):
    """A line of a session, and its message."""

    ordinal: int
    message_id: str
    line: Line
    is_system: bool = False


def extract_words(text: str) -> str:
    """Return what two copies of a text have in common. A framework may join or split its parts."""
    return "".join(_NOT_WORDS.sub("", text[: 4 * COMPARED_CHARACTERS_MAX]).split())[:COMPARED_CHARACTERS_MAX]


def describe_line(role: str, text: str, call_ids: Collection[str]) -> Line:
    """Return the line of a message. `role` is `tool` for every result."""
    words = "" if role == "tool" else extract_words(text)
    kinds: Mapping[str, Kind] = {"user": "question", "tool": "result"}
    kind = kinds.get(role, "other")
    if role == "assistant" and (call_ids or words):
        kind = "call" if call_ids else "answer"
    return Line(kind, words, call_hashes=frozenset(map(hash_link, call_ids)))


class StoredChats(SetAside):
    """Reads the sessions of one tenant for a comparison."""

    async def read(
        self, session_id: str, sent_ids: Collection[str], limit: int, newer_ms: int | None
    ) -> tuple[StoredChat, Sequence[Place]]:
        """Return up to `limit` of a session's last lines. Those that were stored after `newer_ms` count as newer."""
        was_deleted = await self.find_deletion_ms(session_id) is not None
        session = await self.session(session_id)
        if session is None:
            return StoredChat((), was_deleted=was_deleted), ()
        branches = await self.find(session_id) if session.deletions else None
        read = partial(_read_chat, session=session, branches=branches, ids=sent_ids, limit=limit, newer_ms=newer_ms)
        chat, places = await self._reads.run_query(read)
        return chat._replace(was_deleted=was_deleted), places


def _read_chat(
    connection: Connection,
    session: SessionRow,
    branches: SessionRow | None,
    ids: Collection[str],
    limit: int,
    newer_ms: int | None,
) -> tuple[StoredChat, Sequence[Place]]:
    def is_erased(message_id: str) -> bool:
        """A message that was set aside has left a tombstone, too, but may come back."""
        if branches is None or queries.has_tombstone(connection, branches.session_key, message_id):
            return True
        return find_ordinal(connection, branches.session_key, message_id) is None

    key = session.session_key
    with queries.snapshot(connection):
        tombstones = queries.last_tombstones(connection, key, limit + 1) if session.deletions else ()
        erased = (Place(ordinal, name, _describe_erased(place)) for ordinal, name, place in tombstones)
        stored = (_describe_stored(row, newer_ms) for row in _iterate_backwards(connection, session))
        places = list(islice(merge(stored, erased, key=attrgetter("ordinal"), reverse=True), limit + 1))
        is_whole = len(places) <= limit
        places = [each for each in reversed(places) if not each.line.is_erased or is_erased(each.message_id)]
        used_ids = {each for each in ids if find_ordinal(connection, key, each) is not None}
        erased_ids = {each for each in used_ids if queries.has_tombstone(connection, key, each) and is_erased(each)}
    places = list(_join_pieces(places))
    return StoredChat([each.line for each in places], is_whole, used_ids=used_ids, erased_ids=erased_ids), places


def _iterate_backwards(connection: Connection, session: SessionRow) -> Iterator[MessageRow]:
    end = session.next_ordinal
    while rows := queries.messages_between(connection, session.session_key, 0, end, _PAGE_MESSAGES, descending=True):
        yield from rows
        end = rows[-1].ordinal


def _join_pieces(places: Sequence[Place]) -> Iterator[Place]:
    """The further pieces of a long message have its id with `#1`, `#2` and so on."""
    first_id = None
    for place in places:
        stem, _, number = place.message_id.rpartition("#")
        if stem == first_id and number.isdecimal():
            yield place._replace(line=Line("other", is_erased=place.line.is_erased))
        else:
            first_id = place.message_id
            yield place


def _describe_stored(row: MessageRow, newer_ms: int | None) -> Place:
    calls, results = read_tool_ids(row)
    role = "tool" if row.role == "user" and not is_request(row) else row.role
    marks = MessageMarks()
    with suppress(msgspec.ValidationError):  # the app's own data
        marks = _marks_decoder.decode(row.data or "{}")
    fields: dict[str, Any] = {
        "id": marks.source_id or row.message_id,
        "digest": marks.digest,
        "is_recalled": row.recall,
        "continues_chat": marks.continues_chat,
        "is_newer": newer_ms is not None and row.at_ms > newer_ms and not marks.is_late,
    }
    line = describe_line(role, row.text, calls or results)._replace(**fields)
    return Place(row.ordinal, row.message_id, line, role == "system")


def _describe_erased(place: ErasedMessage) -> Line:
    """Up to 0.8.0, a message left no role."""
    kind: Kind = "other"
    if place.answer:
        kind = "answer"
    elif place.call_hashes:
        kind = "call"
    elif place.role in {None, "user", "tool"}:
        kind = "result" if place.role == "tool" else "question"
    hashes = place.call_hashes if place.result_hash is None else [place.result_hash]
    return Line(kind, call_hashes=frozenset(hashes), is_erased=True)
