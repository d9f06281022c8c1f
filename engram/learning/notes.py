"""Notes: their stored form, which of them are current, and their order of importance. Pure."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import chain, zip_longest
from typing import Final, Literal, NamedTuple

import msgspec

from engram.knowledge.normalization import replaces_by_default
from engram.knowledge.statements import SourcedStatement, Statement
from engram.projections.primary.rows import MessageRow, NoteRow, RecordRow, SessionRow

NoteKind = Literal["identity", "home", "work", "people", "health", "diet", "wish", "likes", "other"]

CRITICAL_KINDS: Final[tuple[NoteKind, ...]] = ("health", "diet")
"""To miss one of these can do harm, so they come first, and a replaced one is still mentioned."""

BACKGROUND_KINDS: Final[tuple[NoteKind, ...]] = ("identity", "home", "work", "people")

TEXT_CHARACTERS_MAX: Final = 300

EARLIER_NOTES_MAX: Final = 2
"""Replaced notes of a critical kind that are mentioned with a current one."""


class Note(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The value of a record: one fact about the user, from one message."""

    text: str
    kind: NoteKind
    quote: str
    """The words of the message that say it."""
    replaces: str | None = None
    """Id of a note that cannot be true together with this one. Of the two, the one from the later message is current."""
    relation: str = ""
    """With `object`: the same fact as an edge from the user in the knowledge graph; empty if it is none."""
    object: str = ""
    model: str = ""
    prompt_version: str = ""
    by: Literal["model", "client"] = "model"
    """`client`: the text was corrected."""
    trusted: bool = True
    """False: the model had failed its check, so the note is only listed."""


class StoredNote(NamedTuple):
    """A note, with its record and its source."""

    note: Note
    record: RecordRow
    session: SessionRow
    message: MessageRow
    """Without its content."""

    @property
    def note_id(self) -> str:
        """The id by which clients and other notes name it."""
        return self.record.key

    @property
    def order(self) -> tuple[int, int, int, str]:
        """Sorts notes by when they were said."""
        return self.message.when_ms, self.message.log_index, self.message.ordinal, self.record.key


_decoder = msgspec.json.Decoder(Note)


class NoteSet:
    """The notes of a user, or of a session that has no user."""

    def __init__(self, notes: Iterable[StoredNote]) -> None:
        self.notes: Sequence[StoredNote] = sorted(notes, key=lambda stored: stored.order)
        """Oldest first."""
        self.by_id: Mapping[str, StoredNote] = {stored.note_id: stored for stored in self.notes}
        self.replaced_by: Mapping[str, StoredNote] = _resolve_links(self.notes, self.by_id)
        """The note that replaced a note, by the id of the latter."""
        self._successors: dict[str, StoredNote] = {}
        self._earlier_critical: defaultdict[str, list[StoredNote]] = defaultdict(list)
        for stored in reversed(self.notes):
            if (later := self.replaced_by.get(stored.note_id)) is not None:
                successor = self._successors[stored.note_id] = self._successors.get(later.note_id, later)
                if stored.note.kind in CRITICAL_KINDS:
                    self._earlier_critical[successor.note_id].append(stored)

    def filter(self, keep: Callable[[StoredNote], bool]) -> "NoteSet":
        """Return some of the notes. A note that is left out replaces nothing."""
        kept = list(filter(keep, self.notes))
        return self if len(kept) == len(self.notes) else NoteSet(kept)

    def is_current(self, stored: StoredNote) -> bool:
        """Return whether no note has replaced this one."""
        return stored.note_id not in self.replaced_by

    def current_successor(self, stored: StoredNote) -> StoredNote | None:
        """Return the current note at the end of the replacements of this one; None if it is current itself."""
        return self._successors.get(stored.note_id)

    def earlier_critical(self, stored: StoredNote) -> Sequence[StoredNote]:
        """Return the latest notes of a critical kind that a current note has replaced: a wrong link must not hide an allergy."""
        return self._earlier_critical.get(stored.note_id, [])[:EARLIER_NOTES_MAX]

    def current_by_kind(self) -> Mapping[NoteKind, Sequence[StoredNote]]:
        """Return the current notes of each kind, newest first. One that replaced a critical note counts as of that kind."""
        groups: defaultdict[NoteKind, list[StoredNote]] = defaultdict(list)
        for stored in filter(self.is_current, reversed(self.notes)):
            groups[next(iter(self.earlier_critical(stored)), stored).note.kind].append(stored)
        return groups

    def statements(self) -> list[SourcedStatement]:
        """Return the edges of the knowledge graph that trusted notes name. An edge ends when its note is replaced."""
        return [
            _build_statement(stored, self.replaced_by.get(stored.note_id))
            for stored in self.notes
            if stored.note.relation and stored.note.trusted
        ]


def parse_note_rows(rows: Sequence[NoteRow]) -> NoteSet:
    """Return the notes in these records."""
    return NoteSet(_decode_rows(rows))


def interleave(groups: Mapping[NoteKind, Sequence[StoredNote]], kinds: Iterable[NoteKind]) -> list[StoredNote]:
    """Return the notes of `kinds`, one of each kind in turn, so that a kind with many does not crowd out the others."""
    return [stored for stored in chain(*zip_longest(*(groups[kind] for kind in kinds))) if stored is not None]


def _decode_rows(rows: Iterable[NoteRow]) -> Iterator[StoredNote]:
    for row in rows:
        try:
            yield StoredNote(_decoder.decode(row.record.value), row.record, row.session, row.message)
        except msgspec.MsgspecError:
            continue  # retention has emptied it, or an import brought something else


def _resolve_links(notes: Sequence[StoredNote], by_id: Mapping[str, StoredNote]) -> dict[str, StoredNote]:
    """Return the replacing note by the id of the replaced one. Old messages can be read after new ones, so a link has no direction."""
    replaced_by: dict[str, StoredNote] = {}
    for stored in notes:
        other = by_id.get(stored.note.replaces or "")
        if other is not None and other is not stored and (stored.note.trusted or not other.note.trusted):
            earlier, later = (other, stored) if other.order < stored.order else (stored, other)
            if later.note.trusted or not earlier.note.trusted:
                replaced_by.setdefault(earlier.note_id, later)
    return replaced_by


def _build_statement(stored: StoredNote, replaced_by: StoredNote | None) -> SourcedStatement:
    note, message = stored.note, stored.message
    statement = Statement(
        relation=note.relation,
        object=note.object,
        replaces=replaces_by_default(note.relation),
        valid_from_ms=message.when_ms,
        valid_to_ms=None if replaced_by is None else replaced_by.message.when_ms,
    )
    return SourcedStatement(
        statement, "", stored.record.slot, stored.record.log_index, message.when_ms, stored.session.session_id,
        message.message_id, "model", note.quote,
    )  # fmt: skip


NO_NOTES: Final = NoteSet(())
