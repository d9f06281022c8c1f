"""A framework's history in the messages of a session: long messages in pieces, and compaction without erasure. Pure.

To replace a history, an adapter appends a *boundary*: a message without text that lists the ids of the messages with which the
history now begins. All others stay in the session, and searches still find them.
"""

import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import groupby, zip_longest
from typing import Any, Final, NamedTuple, TypeVar

import msgspec

from engram_client.framework_messages import ORIGINAL_BYTES_MAX, unwrap_framework_message, wrap_framework_message
from engram_client.http.call import encode_json
from engram_client.identifiers import new_id
from engram_client.long_texts import MESSAGE_BYTES_MAX, MESSAGE_PIECE_CHARACTERS, split_text
from engram_client.wire import MessageView, Role

T = TypeVar("T")

Json = Mapping[str, Any]

BOUNDARY_FIELD: Final = "history_boundary"
PIECE_FIELD: Final = "message_piece"

JSON_PIECE_CHARACTERS: Final = 200_000


class HistoryEntry(NamedTuple):
    """A message of a framework."""

    message: MessageView
    """The message that stores it, or its first piece with the whole text and its tokens."""
    value: Any
    """The framework's JSON; None if another program wrote the message, or a piece of it is erased."""


def to_engram_messages(framework: str, value: Json, *, role: Role, text: str) -> list[Json]:
    """Convert a message of `framework` to one engram message, or to several if it exceeds a node's limits."""
    whole = wrap_framework_message(framework, value, role=role, text=text)
    if len(encode_json(whole)) <= ORIGINAL_BYTES_MAX and len(encode_json(whole["content"])) <= MESSAGE_BYTES_MAX:
        return [whole]
    texts = split_text(text, MESSAGE_PIECE_CHARACTERS)
    pieces = list(zip_longest(texts, split_text(encode_json(value).decode(), JSON_PIECE_CHARACTERS), fillvalue=""))
    group = {"kind": framework, "group": new_id(), "count": len(pieces)}
    return [
        wrap_framework_message(PIECE_FIELD, {**group, "json": data}, role=role, text=piece) for piece, data in pieces
    ]


def is_standalone(message: MessageView) -> bool:
    """Return whether a message can be read on its own: it is neither a boundary nor a piece."""
    return (
        unwrap_framework_message(BOUNDARY_FIELD, message) is None
        and unwrap_framework_message(PIECE_FIELD, message) is None
    )


class ChatHistory:
    """The messages of a session, as a framework sees them."""

    def __init__(self, framework: str, messages: Iterable[MessageView]) -> None:
        """`messages`: oldest first. They must be the whole session, unless all of them are standalone."""
        self.all_entries: list[HistoryEntry] = []
        """All entries, also those that compaction took out."""
        self.entries: list[HistoryEntry] = []
        """The current history."""
        boundary: Sequence[str] = ()
        for entry in _assemble_entries(framework, messages):
            if (boundary_data := unwrap_framework_message(BOUNDARY_FIELD, entry.message)) is not None:
                boundary, self.entries = boundary_data["ids"], []
            else:
                self.all_entries.append(entry)
                self.entries.append(entry)
        by_id = {entry.message.id: entry for entry in self.all_entries}
        self.entries[:0] = [by_id[message_id] for message_id in boundary if message_id in by_id]

    def plan_replacement(
        self, items: Sequence[T], decode: Callable[[HistoryEntry], T], encode_item: Callable[[T], list[Json]]
    ) -> list[Json]:
        """Return the messages to add so that the history is `items`. What the session has already is not written again."""
        current = list(map(decode, self.entries))
        if current == list(items[: len(current)]):
            return [message for item in items[len(current) :] for message in encode_item(item)]
        unused = [(entry.message.id, decode(entry)) for entry in reversed(self.all_entries)]
        parts: list[str | list[Json]] = []
        for item in reversed(items):  # of equal messages, trimming retains the newest
            index = next((index for index, (_, stored) in enumerate(unused) if stored == item), None)
            parts.append(encode_item(item) if index is None else unused.pop(index)[0])
        return build_boundary_messages(parts[::-1])


def build_boundary_messages(parts: Iterable[str | Sequence[Json]]) -> list[Json]:
    """Return the messages to add so that the history is `parts`: each the id of a stored entry, or the messages of a new one."""
    ids: list[str] = []
    messages: list[Json] = []
    for part in parts:
        if isinstance(part, str):
            ids.append(part)
        else:
            ids.append(new_id())
            messages += [{**part[0], "id": ids[-1]}, *part[1:]]
    return [*messages, wrap_framework_message(BOUNDARY_FIELD, {"ids": ids}, role="assistant", text="")]


def _assemble_entries(framework: str, messages: Iterable[MessageView]) -> Iterator[HistoryEntry]:
    for group, group_messages in groupby(
        messages, lambda message: (unwrap_framework_message(PIECE_FIELD, message) or {}).get("group")
    ):
        if group is None:
            yield from (
                HistoryEntry(message, unwrap_framework_message(framework, message)) for message in group_messages
            )
            continue
        parts = list(group_messages)
        pieces = [unwrap_framework_message(PIECE_FIELD, message) for message in parts]
        is_whole = (pieces[0]["kind"], pieces[0]["count"]) == (framework, len(pieces))
        text, tokens = "".join(part.content for part in parts), sum(part.tokens for part in parts)
        if is_whole or text:
            value = json.loads("".join(piece["json"] for piece in pieces)) if is_whole else None
            yield HistoryEntry(msgspec.structs.replace(parts[0], content=text, tokens=tokens), value)
