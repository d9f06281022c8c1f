"""A framework's history in the messages of a session: long messages in pieces, and compaction without erasure. Pure.

To replace a history, an adapter appends a *boundary*: a message without text that lists the ids of the messages with which the
history now begins. All others stay in the session, and searches still find them.
"""

import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import groupby, zip_longest
from typing import Any, Final, NamedTuple, TypeVar

import msgspec

from engram_client.call import encode
from engram_client.framework_messages import KEPT_BYTES_MAX, carried, carry
from engram_client.identifiers import new_id
from engram_client.long_texts import MESSAGE_BYTES_MAX, MESSAGE_PIECE_CHARACTERS, split_text
from engram_client.wire import MessageView, Role

T = TypeVar("T")

Json = Mapping[str, Any]

BOUNDARY: Final = "history_boundary"
PIECE: Final = "message_piece"

JSON_PIECE_CHARACTERS: Final = 200_000


class Entry(NamedTuple):
    """A message of a framework."""

    message: MessageView
    """The message that stores it, or its first piece with the whole text and its tokens."""
    value: Any
    """The framework's JSON; None if another program wrote the message, or a piece of it is erased."""


def to_messages(kind: str, value: Json, *, role: Role, text: str) -> list[Json]:
    """Convert a message of `framework` to one engram message, or to several if it exceeds a node's limits."""
    whole = carry(kind, value, role=role, text=text)
    if len(encode(whole)) <= KEPT_BYTES_MAX and len(encode(whole["content"])) <= MESSAGE_BYTES_MAX:
        return [whole]
    texts = split_text(text, MESSAGE_PIECE_CHARACTERS)
    pieces = list(zip_longest(texts, split_text(encode(value).decode(), JSON_PIECE_CHARACTERS), fillvalue=""))
    group = {"kind": kind, "group": new_id(), "count": len(pieces)}
    return [carry(PIECE, {**group, "json": data}, role=role, text=piece) for piece, data in pieces]


def is_plain(message: MessageView) -> bool:
    """Return whether a message can be read on its own: it is neither a boundary nor a piece."""
    return carried(BOUNDARY, message) is None and carried(PIECE, message) is None


class History:
    """The messages of a session, as a framework sees them."""

    def __init__(self, kind: str, messages: Iterable[MessageView]) -> None:
        """`messages`: oldest first. They must be the whole session, unless all of them are standalone."""
        self.stored: list[Entry] = []
        """All entries, also those that compaction took out."""
        self.entries: list[Entry] = []
        """The current history."""
        boundary: Sequence[str] = ()
        for entry in _entries(kind, messages):
            if (listed := carried(BOUNDARY, entry.message)) is not None:
                boundary, self.entries = listed["ids"], []
            else:
                self.stored.append(entry)
                self.entries.append(entry)
        by_id = {entry.message.id: entry for entry in self.stored}
        self.entries[:0] = [by_id[message_id] for message_id in boundary if message_id in by_id]

    def replace(self, items: Sequence[T], read: Callable[[Entry], T], write: Callable[[T], list[Json]]) -> list[Json]:
        """Return the messages to add so that the history is `items`. What the session has already is not written again."""
        current = list(map(read, self.entries))
        if current == list(items[: len(current)]):
            return [message for item in items[len(current) :] for message in write(item)]
        unused = [(entry.message.id, read(entry)) for entry in reversed(self.stored)]
        parts: list[str | list[Json]] = []
        for item in reversed(items):  # of equal messages, trimming retains the newest
            index = next((index for index, (_, stored) in enumerate(unused) if stored == item), None)
            parts.append(write(item) if index is None else unused.pop(index)[0])
        return with_boundary(parts[::-1])


def with_boundary(parts: Iterable[str | Sequence[Json]]) -> list[Json]:
    """Return the messages to add so that the history is `parts`: each the id of a stored entry, or the messages of a new one."""
    ids: list[str] = []
    messages: list[Json] = []
    for part in parts:
        if isinstance(part, str):
            ids.append(part)
        else:
            ids.append(new_id())
            messages += [{**part[0], "id": ids[-1]}, *part[1:]]
    return [*messages, carry(BOUNDARY, {"ids": ids}, role="assistant", text="")]


def _entries(kind: str, messages: Iterable[MessageView]) -> Iterator[Entry]:
    for group, same in groupby(messages, lambda message: (carried(PIECE, message) or {}).get("group")):
        if group is None:
            yield from (Entry(message, carried(kind, message)) for message in same)
            continue
        parts = list(same)
        pieces = [carried(PIECE, message) for message in parts]
        is_whole = (pieces[0]["kind"], pieces[0]["count"]) == (kind, len(pieces))
        text, tokens = "".join(part.content for part in parts), sum(part.tokens for part in parts)
        if is_whole or text:
            value = json.loads("".join(piece["json"] for piece in pieces)) if is_whole else None
            yield Entry(msgspec.structs.replace(parts[0], content=text, tokens=tokens), value)
