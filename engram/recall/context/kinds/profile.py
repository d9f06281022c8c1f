"""The profile in a context: what a model has noted about the user, whatever the question is.

"Book me a table" needs to know about the wheelchair, and no search finds that. The lines are cached until a note of the user changes.

The profile covers all the user's sessions that the API key can read, whatever the scope. Notes on health and diet come
first. A memory whose note was replaced ends with the change.
"""

from collections.abc import Callable, Collection, Sequence
from datetime import tzinfo
from itertools import takewhile
from operator import attrgetter
from typing import Final, NamedTuple

from engram.events import SessionRestriction
from engram.inference.tokens import load_encoding
from engram.learning.notes import CRITICAL_KINDS, NO_NOTES, NoteSet, StoredNote, parse_note_rows
from engram.projections.primary.note_queries import NoteOwner
from engram.projections.primary.recall_scope import AskingChat
from engram.projections.primary.rows import MessageKey, MessageRow, NoteRow, SessionRow, message_key
from engram.recall.context.inputs import ContextReads
from engram.recall.context.kinds.noted_messages import NotedMessages
from engram.recall.context.layout.render import PROFILE_HEADING, format_message_date, format_timestamp
from engram.recall.context.layout.response_items import Item
from engram.recall.context.layout.sections import ListSection
from engram.recall.context.packing.budget_fill import PROFILE_TOKENS_MAX
from engram.recall.hits.search_types import SearchHit

PROFILE_SHARE: Final = 0.15
"""Share of the budget for the profile before memories and conversation get theirs, ..."""

PROFILE_TOKENS_MIN: Final = 60
"""... and the minimum, where a third of the budget allows it: three lines."""

PREFIX_TOKENS: Final = 9
"""Of a line, with its date."""

LIKES_TOKENS_MAX: Final = 300
"""Tastes are added only while the profile is shorter than this: they are many, and search finds those that a question names."""

INSTRUCTIONS_MAX: Final = 50
"""The newest standing instructions that are considered."""

NAMES_MAX: Final = 2
"""Lines for a greeting: a name, and a nickname."""

VIEWS_MAX: Final = 4
"""Cached profiles of one user for projects, and for keys that see only some sessions."""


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

    time_zone: tzinfo
    leading: Sequence[ProfileLine]
    """The critical notes at the top."""
    others: Sequence[ProfileLine]
    section: ListSection
    greeting: Sequence[ListSection]


class Profile:
    """The trusted notes of a user, prepared for contexts."""

    def __init__(self, notes: NoteSet) -> None:
        self._notes = notes
        self.messages = NotedMessages(notes)
        self._ranked = notes.rank_for_profile()
        self._sessions = {stored.session.session_key: stored.session for stored in notes.with_repeats}
        self._views: dict[tuple[bool, ...], Profile] = {}
        self._layout: _Layout | None = None
        wishes = notes.wishes()
        self._wishes = [stored for stored in wishes if not stored.is_local][:INSTRUCTIONS_MAX]
        self._instructions = _build_instructions(self._wishes)
        self.wish_keys = list(map(message_key, self._instructions))
        self._local_wishes = [stored for stored in notes.notes if stored.is_local and notes.is_current(stored)]
        self.local_messages = [stored.message for stored in self._local_wishes]
        """Those that give or suspend a wish for their own conversation."""
        self.instruction_session_ids = {stored.message.log_index: stored.session.session_id for stored in wishes}
        """The session of each standing instruction, by the log index of its message."""
        self._instruction_keys = {message_key(each.message) for each in notes.with_repeats if each.note.kind == "wish"}

    @property
    def session_keys(self) -> Collection[int]:
        """Those that the notes come from."""
        return self._sessions.keys()

    def restrict(self, covers: Callable[[SessionRow], bool]) -> Profile:
        """Return the profile from the sessions that meet a condition."""
        flags = tuple(map(covers, self._sessions.values()))
        if all(flags):
            return self
        if flags not in self._views:
            if len(self._views) >= VIEWS_MAX:
                self._views.clear()
            self._views[flags] = Profile(self._notes.filter(lambda stored: covers(stored.session)))
        return self._views[flags]

    def merge_instructions(
        self, found_by_rules: Sequence[MessageRow], is_here: Callable[[MessageRow], bool]
    ) -> Sequence[MessageRow]:
        """Return the standing instructions, oldest first. Where the model has noted one of a message, its notes count instead.

        `is_here` says whether a message is of the present conversation, whose local wishes suspend those that they contradict.
        """
        noted = self._instructions
        if local := [stored for stored in self._local_wishes if is_here(stored.message)][-INSTRUCTIONS_MAX:]:
            suspended = {stored.note_id for each in local for stored in self._notes.find_suspended(each)}
            noted = _build_instructions(
                [
                    stored
                    for stored in (*self._wishes, *local)
                    if stored.note_id not in suspended and not stored.note.ends
                ]
            )
        if not self._instruction_keys or not found_by_rules:
            return found_by_rules or noted
        others = [message for message in found_by_rules if message_key(message) not in self._instruction_keys]
        return sorted([*others, *noted], key=attrgetter("when_ms", "log_index", "ordinal"))

    def build_sections(
        self, hits: Sequence[SearchHit], time_zone: tzinfo, count_tokens: Callable[[str], int]
    ) -> Sequence[ListSection]:
        """Return the profile's section, or none if there are no notes.

        It also has the notes, of any kind, that replaced what `hits` say. These are in the conversation, where no line can be marked.
        """
        if not self._notes.notes:
            return ()
        layout = self._get_layout(time_zone, count_tokens)
        updates = [
            self._build_line(successor, time_zone, count_tokens)
            for hit in hits
            for successor in self.messages.find_changes(message_key(hit.message))
            if successor.note.kind != "wish"
        ]
        if not updates:
            return (layout.section,)
        lines = {line.note_id: line for line in (*layout.leading, *updates, *layout.others)}
        return (_build_section(list(lines.values())),)

    def build_greeting_sections(self, time_zone: tzinfo, count_tokens: Callable[[str], int]) -> Sequence[ListSection]:
        """Return the section for a message that only greets or thanks: the user's name, and nothing delicate."""
        return self._get_layout(time_zone, count_tokens).greeting if self._notes.notes else ()

    def _get_layout(self, time_zone: tzinfo, count_tokens: Callable[[str], int]) -> _Layout:
        if self._layout is None or self._layout.time_zone != time_zone:
            self._layout = self._build_layout(time_zone, count_tokens)
        return self._layout

    def _build_layout(self, time_zone: tzinfo, count_tokens: Callable[[str], int]) -> _Layout:
        total_tokens = 0
        by_text: dict[str, ProfileLine] = {}  # two agents can have noted the same
        for stored in self._ranked:
            is_taste = self._notes.profile_kind(stored) == "likes"
            if total_tokens >= (LIKES_TOKENS_MAX if is_taste else PROFILE_TOKENS_MAX):
                break
            line = self._build_line(stored, time_zone, count_tokens)
            if by_text.setdefault(line.text, line) is line:
                total_tokens += PREFIX_TOKENS + line.tokens
        lines, by_id = list(by_text.values()), self._notes.by_id
        leading = list(takewhile(lambda line: self._notes.profile_kind(by_id[line.note_id]) in CRITICAL_KINDS, lines))
        identity = [stored for stored in self._ranked if self._notes.profile_kind(stored) == "identity"]
        names = [stored for stored in identity if stored.note.relation == "named"] or filter(_may_be_name, identity)
        greeting = [self._build_line(stored, time_zone, count_tokens) for stored in names][:NAMES_MAX]
        return _Layout(
            time_zone,
            leading,
            lines[len(leading) :],
            _build_section(lines),
            [_build_section(greeting)] if greeting else [],
        )

    def _build_line(self, stored: StoredNote, time_zone: tzinfo, count_tokens: Callable[[str], int]) -> ProfileLine:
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
        prefix = f"- [{format_message_date(message, time_zone)}] "
        return ProfileLine(item.id, prefix, text, item.tokens, item.index, item)


async def read_profile(
    reads: ContextReads, owner: NoteOwner, reach: SessionRestriction, asking: AskingChat | None = None
) -> Profile:
    """Return the profile of an owner, from the sessions within `reach`; for a chat, from those that it may recall."""
    profile = await reads.derive_from_notes(owner, _parse_profile) or NO_PROFILE
    return profile.restrict(lambda row: row.is_within(reach) and (asking is None or asking.may_recall(row)))


def _parse_profile(rows: Sequence[NoteRow]) -> Profile:
    return Profile(parse_note_rows(rows).filter(lambda stored: stored.note.trusted))


def _may_be_name(stored: StoredNote) -> bool:
    """Return whether a note on identity, without the relation `named`, ends with a name from its quote: "… is called Wren".

    Faiths and countries are capitalized, too, but are so common that they are one token.
    """
    last_word = stored.note.text.rstrip(".").rpartition(" ")[2]
    is_rare = len(load_encoding().encode_ordinary(f" {last_word}")) > 1
    return not stored.note.relation and last_word.istitle() and last_word in stored.note.quote and is_rare


def _build_instructions(wishes: Sequence[StoredNote]) -> Sequence[MessageRow]:
    """Return the messages of these notes, oldest first, each with its text reduced to their quotes.

    A model obeys this section, so it has the user's own words, or a client's correction, and never the note-taker's. "Yes, please"
    comes with the question that it answers.
    """
    messages: dict[MessageKey, MessageRow] = {}
    for stored in sorted(wishes, key=attrgetter("order")):
        text = stored.note.text if stored.note.by == "client" else stored.note.quote
        if stored.note.question:
            text += f' (in reply to "{stored.note.question}")'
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
        token_budget=_token_budget,
    )


def _token_budget(max_tokens: int) -> int:
    return min(max(int(max_tokens * PROFILE_SHARE), min(PROFILE_TOKENS_MIN, max_tokens // 3)), PROFILE_TOKENS_MAX)


NO_PROFILE: Final = Profile(NO_NOTES)
