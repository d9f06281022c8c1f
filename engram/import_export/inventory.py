"""What an export holds in the end, item by item, so that two copies of the same memory can be compared. Pure.

Texts are kept as digests. What a node derives by itself is left out: token counts, vectors, summaries, and the markers of
messages that a model has read.
"""

from collections.abc import Sequence
from hashlib import blake2b
from typing import Literal, NamedTuple

import msgspec

from engram.events import (
    NOTES_COLLECTION,
    Event,
    FactPinned,
    FactUnpinned,
    MessageAppended,
    MessageDeleted,
    MessageEdited,
    RecordDeleted,
    RecordPut,
    SessionChanged,
    SessionCreated,
    VisibilityChanged,
)
from engram.import_export.learning_plan import is_edit, is_marker

ItemKind = Literal["session", "attributes", "visibility", "message", "marks", "fact", "record"]
"""Documents, statements and notes are records."""


class ItemKey(NamedTuple):
    """Identifies an item."""

    session_id: str
    kind: ItemKind
    name: str = ""


class ItemVersion(NamedTuple):
    """The last version of an item."""

    at_ms: int
    digest: bytes | None
    """None: it was deleted."""
    is_edit: bool = False


_encoder = msgspec.json.Encoder(order="deterministic")


class Inventory:
    """The items of an export."""

    def __init__(self) -> None:
        self.sessions: dict[str, SessionCreated] = {}
        """The event that created each session, by its id."""
        self.items: dict[ItemKey, ItemVersion] = {}
        """What the sessions contain."""
        self.entry_count = 0
        self.note_messages: dict[ItemKey, Sequence[ItemKey]] = {}
        """The messages of each note, its own first."""
        self.edited_messages: set[ItemKey] = set()
        """Those of which a client has corrected or forgotten a note."""

    def add_entry(self, events: Sequence[Event]) -> None:
        """Take the next entry of the export."""
        self.entry_count += 1
        for event in events:
            if isinstance(event, SessionCreated):
                self.sessions.setdefault(event.session_id, event)  # later writes repeat it
                continue
            if is_marker(event):
                if is_edit(event.value):
                    self.edited_messages.add(ItemKey(event.session_id, "message", event.message_id or ""))
                continue
            if isinstance(event, MessageEdited):
                self._set_item(
                    ItemKey(event.session_id, "marks", event.message_id), event, (event.private, event.recall)
                )
            key, content = _describe_item(event)
            if key is not None:
                if isinstance(event, RecordPut) and event.collection == NOTES_COLLECTION and event.message_id:
                    message_ids = (event.message_id, *event.other_message_ids)
                    self.note_messages[key] = [ItemKey(event.session_id, "message", each) for each in message_ids]
                self._set_item(key, event, content)

    def _set_item(self, key: ItemKey, event: Event, content: object) -> None:
        digest = None if content is None else blake2b(_encoder.encode(content), digest_size=16).digest()
        self.items[key] = ItemVersion(event.at_ms, digest, is_edit=isinstance(event, MessageEdited))

    def count(self, kind: ItemKind) -> int:
        """Return how many items of a kind the sessions contain."""
        return sum(key.kind == kind and version.digest is not None for key, version in self.items.items())

    def find_missing_in(self, copy: Inventory) -> list[ItemKey]:
        """Return what `copy` lacks, or has in another version that is not newer. It may have other things besides."""
        return [
            *(ItemKey(name, "session") for name, event in self.sessions.items() if not copy.has_session_for(event)),
            *(
                key
                for key, version in self.items.items()
                if not _is_covered(key, version, copy.items.get(key))
                and not self._is_note_refused(key, copy)
                and not (key.kind == "marks" and copy.is_deleted(key._replace(kind="message")))
            ),
        ]

    def find_rival_notes_in(self, copy: Inventory) -> list[ItemKey]:
        """Return the notes that `copy` took by itself from messages that were read here, too.

        Each would double a note, or bring back a forgotten one. Where a client of `copy` has edited a message's notes, these stay.
        """
        read_messages = self.edited_messages | {
            messages[0]
            for key, messages in self.note_messages.items()
            if not (self.is_deleted(key) or copy.is_deleted(key))
        }
        return [
            key
            for key, messages in copy.note_messages.items()
            if messages[0] in read_messages and messages[0] not in copy.edited_messages
            and key not in self.items and not copy.is_deleted(key)
        ]  # fmt: skip

    def _is_note_refused(self, key: ItemKey, copy: Inventory) -> bool:
        """Return whether an item is a note that `copy` does not take, because of what a client has deleted or edited there."""
        messages = self.note_messages.get(key)
        if messages is None or key in copy.items:
            return False
        edits = filter(None, (copy.items.get(message._replace(kind="marks")) for message in messages))
        if any(edit.at_ms > self.items[key].at_ms for edit in edits):
            return True
        return messages[0] in copy.edited_messages or any(map(copy.is_deleted, messages))

    def is_deleted(self, key: ItemKey) -> bool:
        """Return whether the export ends with the deletion of an item."""
        return key in self.items and self.items[key].digest is None

    def has_session_for(self, event: SessionCreated) -> bool:
        """Return whether the session of this id has the event's user, and the agent and metadata that the event names, if any."""
        session = self.sessions.get(event.session_id)
        return (
            session is not None
            and event.user_id == session.user_id
            and event.agent_id in {None, session.agent_id}
            and (not event.labels or event.labels == session.labels)
        )

    def adapt_to_sessions(self, events: Sequence[Event]) -> Sequence[Event]:
        """Return an entry of another export with the agent and metadata that its session has here, where it left them out.

        A write that follows the deletion of its session creates it anew, often with the user alone: an import would see a conflict.
        """
        return [
            msgspec.structs.replace(self.sessions[event.session_id], at_ms=event.at_ms, tenant=event.tenant)
            if isinstance(event, SessionCreated) and self.has_session_for(event)
            else event
            for event in events
        ]


def _is_covered(key: ItemKey, version: ItemVersion, copied: ItemVersion | None) -> bool:
    if copied is None:
        return version.digest is None
    can_change = copied.digest is None or copied.is_edit or key.kind != "message"
    return copied.digest == version.digest or (can_change and copied.at_ms > version.at_ms)


def _describe_item(event: Event) -> tuple[ItemKey | None, object]:  # noqa: C901, PLR0911 - one for each kind of event
    """Return the item that an event sets, if any, and its content; None: the event deletes it."""
    match event:
        case VisibilityChanged():
            return ItemKey(event.session_id, "visibility"), event.visibility
        case MessageAppended():
            content = (event.role, event.name, event.text, event.labels, event.data, event.original, event.private)
            return ItemKey(event.session_id, "message", event.message_id), content
        case MessageEdited(keeps_content=False):
            edited = (event.name, event.text, event.labels, event.data, event.original)
            return ItemKey(event.session_id, "message", event.message_id), edited
        case SessionChanged():
            return ItemKey(event.session_id, "attributes"), (event.labels, event.project, event.recall)
        case MessageDeleted():
            return ItemKey(event.session_id, "message", event.message_id), None
        case FactPinned():
            return ItemKey(event.session_id, "fact", event.fact_id), event.text
        case FactUnpinned():
            return ItemKey(event.session_id, "fact", event.fact_id), None
        case RecordPut() if event.value:
            return ItemKey(event.session_id, "record", event.name), (event.value, event.paths, event.expires_at_ms)
        case RecordDeleted():
            return ItemKey(event.session_id, "record", event.name), None
        case _:
            return None, None
