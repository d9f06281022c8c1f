"""The profile in a context: what a model has noted about the user, whatever the question is.

"Book me a table" needs to know about the wheelchair, and no search finds that. The lines are cached until a note of the user changes.
"""

from collections.abc import Callable, Iterator, Sequence
from operator import attrgetter
from typing import Final, NamedTuple, Protocol, TypeVar

from engram.learning.notes import (
    BACKGROUND_KINDS,
    CRITICAL_KINDS,
    NO_NOTES,
    NoteSet,
    StoredNote,
    interleave,
    parse_note_rows,
)
from engram.projections.primary.note_queries import NoteOwner
from engram.projections.primary.rows import MessageRow, NoteRow, SessionRow
from engram.recall.context.budget_fill import PROFILE_TOKENS_MAX
from engram.recall.context.candidates import message_key
from engram.recall.context.render import PROFILE_HEADING, format_date, format_timestamp
from engram.recall.context.response_items import Item
from engram.recall.context.sections import ListSection
from engram.recall.search_types import SearchHit

T = TypeVar("T")

PREFIX_TOKENS: Final = 9
"""Of a line, with its date."""

LIKES_TOKENS_MAX: Final = 300
"""Tastes are added only while the profile is shorter than this: they are many, and search finds those that a question names."""

INSTRUCTIONS_MAX: Final = 50
"""The newest standing instructions that are considered."""

VIEWS_MAX: Final = 4
"""Cached profiles of one user for keys that see only some sessions."""


class ProfileReads(Protocol):
    """The part of the primary store that notes are read from."""

    async def derive_from_notes(self, owner: NoteOwner, derive: Callable[[Sequence[NoteRow]], T]) -> T | None:
        """Return the result of calling `derive` with the notes of an owner; None if there are none."""


class ProfileLine(NamedTuple):
    """A current note, formatted as a line."""

    note_id: str
    prefix: str
    text: str
    tokens: int
    log_index: int
    item: Item


class _Layout(NamedTuple):
    """The lines of a profile in one time zone."""

    utc_offset_min: int
    critical: Sequence[ProfileLine]
    others: Sequence[ProfileLine]
    section: ListSection


class Profile:
    """The trusted notes of a user, prepared for contexts."""

    def __init__(self, notes: NoteSet) -> None:
        self._notes = notes
        self._groups = notes.current_by_kind()
        self._sessions = {stored.session.session_key: stored.session for stored in notes.notes}
        self._views: dict[tuple[bool, ...], Profile] = {}
        self._layout: _Layout | None = None
        wishes = self._groups["wish"][:INSTRUCTIONS_MAX]
        self._instructions = _build_instructions(wishes[::-1])
        self.instruction_session_ids = {stored.message.log_index: stored.session.session_id for stored in wishes}
        """The session of each standing instruction, by the log index of its message."""
        self._instruction_keys = {message_key(stored.message) for stored in notes.notes if stored.note.kind == "wish"}
        self._successors: dict[tuple[int, int], list[StoredNote]] = {}
        """By the key of a message: the current notes that replaced its notes."""
        for stored in notes.notes:
            if (successor := notes.current_successor(stored)) is not None and successor.note.kind != "wish":
                self._successors.setdefault(message_key(stored.message), []).append(successor)

    def restrict(self, is_visible: Callable[[SessionRow], bool]) -> "Profile":
        """Return the profile from the visible sessions alone."""
        flags = tuple(map(is_visible, self._sessions.values()))
        if all(flags):
            return self
        if flags not in self._views:
            if len(self._views) >= VIEWS_MAX:
                self._views.clear()
            self._views[flags] = Profile(self._notes.filter(lambda stored: is_visible(stored.session)))
        return self._views[flags]

    def merge_instructions(self, found_by_rules: Sequence[MessageRow]) -> Sequence[MessageRow]:
        """Return the standing instructions, oldest first. Where the model has noted one of a message, its notes count instead."""
        if not self._instruction_keys or not found_by_rules:
            return found_by_rules or self._instructions
        others = [message for message in found_by_rules if message_key(message) not in self._instruction_keys]
        return sorted([*others, *self._instructions], key=attrgetter("when_ms", "log_index", "ordinal"))

    def build_sections(
        self, hits: Sequence[SearchHit], utc_offset_min: int, count_tokens: Callable[[str], int]
    ) -> Sequence[ListSection]:
        """Return the profile's section, or none if there are no notes.

        It also has the notes, of any kind, that replaced what `hits` say: an outdated memory must not stand alone.
        """
        if not self._notes.notes:
            return ()
        layout = self._layout
        if layout is None or layout.utc_offset_min != utc_offset_min:
            layout = self._layout = self._build_layout(utc_offset_min, count_tokens)
        updates = [
            self._build_line(successor, utc_offset_min, count_tokens)
            for hit in (hits if self._successors else ())
            for successor in self._successors.get(message_key(hit.message), ())
        ]
        if not updates:
            return (layout.section,)
        lines = {line.note_id: line for line in (*layout.critical, *updates, *layout.others)}
        return (_build_section(list(lines.values())),)

    def _build_layout(self, utc_offset_min: int, count_tokens: Callable[[str], int]) -> _Layout:
        total_tokens = 0
        seen_texts: set[str] = set()  # two agents can have noted the same

        def take(notes: Sequence[StoredNote], tokens_max: int) -> Iterator[ProfileLine]:
            nonlocal total_tokens
            for stored in notes:
                if total_tokens >= tokens_max:
                    return
                line = self._build_line(stored, utc_offset_min, count_tokens)
                if line.text not in seen_texts:
                    seen_texts.add(line.text)
                    total_tokens += PREFIX_TOKENS + line.tokens
                    yield line

        critical = list(take(interleave(self._groups, CRITICAL_KINDS), PROFILE_TOKENS_MAX))
        others = [
            *take(interleave(self._groups, BACKGROUND_KINDS), PROFILE_TOKENS_MAX),
            *take(self._groups["likes"], LIKES_TOKENS_MAX),
        ]
        return _Layout(utc_offset_min, critical, others, _build_section([*critical, *others]))

    def _build_line(self, stored: StoredNote, utc_offset_min: int, count_tokens: Callable[[str], int]) -> ProfileLine:
        text, message = stored.note.text, stored.message
        if earlier := self._notes.earlier_critical(stored):
            text += f" (earlier: {' '.join(each.note.text for each in earlier)})"
        item = Item(
            id=stored.note_id,
            tokens=count_tokens(text),
            session_id=stored.session.session_id,
            index=stored.record.log_index,
            timestamp=format_timestamp(message.when_ms),
            message_id=message.message_id,
        )
        prefix = f"- [{format_date(message.when_ms, utc_offset_min)}] "
        return ProfileLine(item.id, prefix, text, item.tokens, item.index, item)


async def read_profile(
    reads: ProfileReads, owner: NoteOwner, is_visible: Callable[[SessionRow], bool] | None
) -> Profile:
    """Return the profile of an owner, from the sessions that are visible; None: all are."""
    profile = await reads.derive_from_notes(owner, _parse_profile) or NO_PROFILE
    return profile if is_visible is None else profile.restrict(is_visible)


def _parse_profile(rows: Sequence[NoteRow]) -> Profile:
    return Profile(parse_note_rows(rows).filter(lambda stored: stored.note.trusted))


def _build_instructions(wishes: Sequence[StoredNote]) -> Sequence[MessageRow]:
    """Return the messages of these notes, each with its text reduced to their quotes.

    A model obeys this section, so it has the user's own words, or a client's correction, and never the note-taker's.
    """
    messages: dict[tuple[int, int], MessageRow] = {}
    for stored in wishes:
        text = stored.note.text if stored.note.by == "client" else stored.note.quote
        message = messages.get(message_key(stored.message), stored.message)
        if text not in message.text:
            messages[message_key(message)] = message._replace(text=f"{message.text}; {text}" if message.text else text)
    return list(messages.values())


def _build_section(lines: Sequence[ProfileLine]) -> ListSection:
    return ListSection(
        name="profile",
        heading=PROFILE_HEADING,
        rows=lines,
        by_priority=lines,
        format_prefix=attrgetter("prefix"),
        get_id=attrgetter("note_id"),
        build_item=lambda line, _: line.item,
    )


NO_PROFILE: Final = Profile(NO_NOTES)
