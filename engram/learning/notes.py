"""Notes: their stored form, which of them are current, and their order of importance. Pure."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import chain, zip_longest
from typing import Final, Literal, NamedTuple

import msgspec

from engram.inference.instruction_scope import has_local_sentence
from engram.knowledge.normalization import replaces_by_default
from engram.knowledge.statements import SourcedStatement, Statement
from engram.projections.primary.rows import MessageRow, NoteRow, RecordRow, SessionRow

NoteKind = Literal["identity", "home", "work", "people", "health", "diet", "wish", "likes", "other"]

CRITICAL_KINDS: Final[tuple[NoteKind, ...]] = ("health", "diet")
"""To miss one of these can do harm, so they come first, and a replaced one is still mentioned."""

BACKGROUND_KINDS: Final[tuple[NoteKind, ...]] = ("identity", "home", "work", "people")

CORE_RELATIONS: Final = frozenset(
    {"named", "lives_in", "works_at", "works_as", "allergic_to", "married_to", "has_partner", "has_son", "has_daughter"}
)
"""Notes with these rank first in their kind, however old they are."""

LEADING_CRITICAL_MAX: Final = 6
"""So many critical notes come before the user's name; further ones take turns with the other kinds."""

TEXT_CHARACTERS_MAX: Final = 300

CUES_MAX: Final = 3
CUE_CHARACTERS_MAX: Final = 100

LIMIT_DISTANCE_MAX: Final = 400
"""Characters on each side of a wish's quote in which words such as "for this chat" are looked for."""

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
    cues: tuple[str, ...] = ()
    """Requests for which an assistant would need the note. They lead a search to its message, and are in no context."""
    core: bool = False
    """It says who the user is, who is closest to them, or what can harm them, and so ranks before details."""
    ends: bool = False
    """It only says that the notes which it replaces no longer hold."""
    question: str = ""
    """Of a wish whose quote is not clear by itself: the assistant's words that it replies to."""
    also_replaces: tuple[str, ...] = ()
    """Further ids like `replaces`."""
    earlier_links: tuple[tuple[str, str], ...] = ()
    """The changes before this one, as ids of a note and of its replacement. Where the latter is gone, this note stands in for it."""
    repeats: str | None = None
    """Id of the note that it says again. It renews that note, and takes its place when that is gone."""
    former_ids: tuple[str, ...] = ()
    """Its ids from earlier readings of its message, by which other notes may still name it."""

    @property
    def replaced_ids(self) -> tuple[str, ...]:
        """The ids of all notes that cannot be true together with this one."""
        return self.also_replaces if self.replaces is None else (self.replaces, *self.also_replaces)


class StoredNote(NamedTuple):
    """A note, with its record and its source."""

    note: Note
    record: RecordRow
    session: SessionRow
    message: MessageRow
    """Without its content."""
    is_local: bool = False
    """It is a wish for the conversation of its message only, or suspends one there. Elsewhere it replaces nothing."""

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
        self.with_repeats: Sequence[StoredNote] = sorted(notes, key=lambda stored: stored.order)
        """All records, oldest first."""
        self._originals = _resolve_ids(self.with_repeats)
        self.notes: Sequence[StoredNote] = [each for each in self.with_repeats if self._originals[each.note_id] is each]
        """Oldest first, without those that repeat one of them."""
        self.by_id: Mapping[str, StoredNote] = {stored.note_id: stored for stored in self.notes}
        self._last_said = {self._originals[stored.note_id].note_id: stored.order for stored in self.with_repeats}
        self.replaced_by: Mapping[str, StoredNote] = _resolve_links(self.notes, self._originals)
        """The note that replaced a note, by the id of the latter."""
        self._successors: dict[str, StoredNote] = {}
        self._earlier_critical: defaultdict[str, list[StoredNote]] = defaultdict(list)
        for stored in reversed(self.notes):
            if (later := self.replaced_by.get(stored.note_id)) is not None:
                successor = self._successors[stored.note_id] = self._successors.get(later.note_id, later)
                if stored.note.kind in CRITICAL_KINDS and not _differs_only_in_numbers(stored.note, later.note):
                    self._earlier_critical[successor.note_id].append(stored)

    def filter(self, keep: Callable[[StoredNote], bool]) -> NoteSet:
        """Return some of the notes. A note that is left out replaces nothing."""
        kept = list(filter(keep, self.with_repeats))
        return self if len(kept) == len(self.with_repeats) else NoteSet(kept)

    def find_original(self, note_id: str) -> StoredNote | None:
        """Return the one of `notes` that an id stands for: it may be that of a repeat, or from an earlier reading."""
        return self._originals.get(note_id)

    def is_current(self, stored: StoredNote) -> bool:
        """Return whether no note has replaced this one."""
        return stored.note_id not in self.replaced_by

    def current_successor(self, stored: StoredNote) -> StoredNote | None:
        """Return the current note at the end of the replacements of this one; None if it is current itself."""
        return self._successors.get(self._originals.get(stored.note_id, stored).note_id)

    def earlier_critical(self, stored: StoredNote) -> Sequence[StoredNote]:
        """Return the latest notes of a critical kind that a current note has replaced: a wrong link must not hide an allergy."""
        return self._earlier_critical.get(stored.note_id, [])[:EARLIER_NOTES_MAX]

    def find_suspended(self, local: StoredNote) -> list[StoredNote]:
        """Return the earlier notes that a local wish contradicts. They stay current, since they hold in other conversations."""
        others = filter(None, map(self.find_original, local.note.replaced_ids))
        return [other for other in others if other.order < local.order]

    def wishes(self) -> Sequence[StoredNote]:
        """Return the wishes that are in force, the last one said first."""
        return [stored for stored in self._sort_current() if stored.note.kind == "wish" and not stored.note.ends]

    def rank_for_profile(self) -> Sequence[StoredNote]:
        """Return the current notes that belong in a profile, the most important first: the core, then details, then tastes."""
        core: defaultdict[NoteKind, list[StoredNote]] = defaultdict(list)
        details: defaultdict[NoteKind, list[StoredNote]] = defaultdict(list)
        core_ids = {
            successor.note_id
            for stored in self.notes
            if _is_core(stored.note) and (successor := self.current_successor(stored)) and not successor.note.ends
        }
        for stored in sorted(self._sort_current(), key=lambda stored: stored.note.relation not in CORE_RELATIONS):
            kind = self.profile_kind(stored)
            if not stored.note.ends or self.earlier_critical(stored):
                is_core = kind != "likes" and (_is_core(stored.note) or stored.note_id in core_ids)
                (core if is_core else details)[kind].append(stored)
        for kind in CRITICAL_KINDS:
            details[kind].sort(key=lambda stored: stored.note.ends)
            if details[kind] and not core[kind] and not details[kind][0].note.ends:
                core[kind].append(details[kind].pop(0))
        critical = _interleave(core[kind] for kind in CRITICAL_KINDS)
        return [
            *critical[:LEADING_CRITICAL_MAX],
            *_interleave([*(core[kind] for kind in BACKGROUND_KINDS), critical[LEADING_CRITICAL_MAX:]]),
            *_interleave(details[kind] for kind in (*CRITICAL_KINDS, *BACKGROUND_KINDS)),
            *details["likes"],
        ]

    def profile_kind(self, stored: StoredNote) -> NoteKind:
        """Return the kind under which a current note ranks: that of a critical note which it replaced, else its own."""
        return next(iter(self.earlier_critical(stored)), stored).note.kind

    def statements(self) -> list[SourcedStatement]:
        """Return the edges of the knowledge graph that trusted notes name. Among notes, only a link ends an edge."""
        statements = []
        holding: defaultdict[str, list[StoredNote]] = defaultdict(list)
        for stored in self.notes:
            if (relation := stored.note.relation) and stored.note.trusted:
                if is_single := replaces_by_default(relation):
                    holding[relation] = [each for each in holding[relation] if self._holds_after(each, stored)]
                    is_single = not holding[relation]
                    holding[relation].append(stored)
                statements.append(_build_statement(stored, self.replaced_by.get(stored.note_id), replaces=is_single))
        return statements

    def _holds_after(self, stored: StoredNote, later: StoredNote) -> bool:
        return self.is_current(stored) or self.replaced_by[stored.note_id].order > later.order

    def _sort_current(self) -> list[StoredNote]:
        """Return the current notes, the last one said or repeated first."""
        return sorted(filter(self.is_current, self.notes), key=lambda each: self._last_said[each.note_id], reverse=True)


def parse_note_rows(rows: Sequence[NoteRow]) -> NoteSet:
    """Return the notes in these records."""
    return NoteSet(_decode_rows(rows))


def _interleave(groups: Iterable[Sequence[StoredNote]]) -> list[StoredNote]:
    """Return one note of each group in turn, so that a kind with many does not crowd out the others."""
    return [stored for stored in chain(*zip_longest(*groups)) if stored is not None]


def _is_core(note: Note) -> bool:
    return not note.ends and (note.core or note.relation in CORE_RELATIONS)


def _differs_only_in_numbers(earlier: Note, later: Note) -> bool:
    """Return whether a note only corrects a number of another. It then hides nothing, and a wrong dose must not be shown."""
    return earlier.kind == later.kind and [*filter(str.isalpha, earlier.text)] == [*filter(str.isalpha, later.text)]


def _decode_rows(rows: Iterable[NoteRow]) -> Iterator[StoredNote]:
    for row in rows:
        try:
            note = _decoder.decode(row.record.value)
        except msgspec.MsgspecError:
            continue  # retention has emptied it, or an import brought something else
        is_local = note.kind == "wish" and _is_local(note, row.message.text)
        yield StoredNote(note, row.record, row.session, row.message._replace(text=""), is_local)


def _is_local(wish: Note, said: str) -> bool:
    """Return whether a wish was limited to its conversation. A model often leaves the limit out of its quote, so the message decides."""
    if wish.by == "client":
        return has_local_sentence(wish.text)
    said = " ".join(said.split())
    start = said.find(wish.quote)
    if start < 0:  # the model read the message without its code and its quoted lines
        said, start = wish.quote, 0
    before = said[max(0, start - LIMIT_DISTANCE_MAX) : start]
    around = before + said[start : start + len(wish.quote) + LIMIT_DISTANCE_MAX]
    return has_local_sentence(around, len(before), len(before) + len(wish.quote)) or has_local_sentence(wish.question)


def _resolve_ids(notes: Sequence[StoredNote]) -> dict[str, StoredNote]:
    """Return the note that each id stands for. A repeat stands for its original; if that is gone, the oldest repeat does.

    A local wish stands only for itself: said again, it may be meant for another conversation, or for all.
    """
    originals: dict[str, StoredNote] = {}
    for stored in sorted(notes, key=lambda stored: stored.note.repeats is not None):
        original = stored
        if stored.note.repeats is not None and not stored.is_local:
            repeated = originals.setdefault(stored.note.repeats, stored)
            original = stored if repeated.is_local else repeated
        originals[stored.note_id] = original
        for former_id in stored.note.former_ids:
            originals.setdefault(former_id, original)
    return originals


def _resolve_links(notes: Sequence[StoredNote], by_id: Mapping[str, StoredNote]) -> dict[str, StoredNote]:
    """Return the replacing note by the id of the replaced one. Old messages can be read after new ones, so a link has no direction."""
    links = [(stored, other_id) for stored in notes for other_id in stored.note.replaced_ids]
    links += [(stored, first) for stored in notes for first, second in stored.note.earlier_links if second not in by_id]
    replaced_by: dict[str, StoredNote] = {}
    for stored, other_id in links:
        other = by_id.get(other_id)
        if other is not None and other is not stored and (stored.note.trusted or not other.note.trusted):
            earlier, later = (other, stored) if other.order < stored.order else (stored, other)
            is_exception = later.is_local and not (
                earlier.is_local and earlier.message.session_key == later.message.session_key
            )
            if (later.note.trusted or not earlier.note.trusted) and not is_exception:
                replaced_by.setdefault(earlier.note_id, later)
    return replaced_by


def _build_statement(stored: StoredNote, replaced_by: StoredNote | None, *, replaces: bool) -> SourcedStatement:
    note, message = stored.note, stored.message
    statement = Statement(
        relation=note.relation,
        object=note.object,
        replaces=replaces,
        valid_from_ms=message.when_ms,
        valid_to_ms=None if replaced_by is None else replaced_by.message.when_ms,
    )
    return SourcedStatement(
        statement=statement,
        statement_id="",
        slot=stored.record.slot,
        log_index=stored.record.log_index,
        at_ms=message.when_ms,
        session_id=stored.session.session_id,
        message_id=message.message_id,
        by="model",
        quote=note.quote,
    )


NO_NOTES: Final = NoteSet(())
