"""List sections: the parts of a context besides memories and conversation. Each piece is shown whole or not at all. Pure.

To add a kind of memory, write a module with a function that reads its `ListSection`, list that function in `steps.SECTION_READERS`, and
put its name into `SectionName`.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from datetime import tzinfo
from itertools import chain
from typing import Any, Final, Literal, NamedTuple, get_args

import msgspec

from engram.projections.primary.rows import MessageKey, MessageRow, message_key
from engram.recall.context.layout.render import (
    TODAY_HEADING,
    TextSection,
    add_shared_owner,
    format_timestamp,
    format_weekday_and_date,
)
from engram.recall.context.layout.response_items import ContextPiece, Item

SectionName = Literal[
    "today", "core", "knowledge", "profile", "wishes", "summaries", "files", "memories", "conversation"
]
"""In the order in which sections are shown."""

_DISPLAY_ORDER: Final = {name: position for position, name in enumerate(get_args(SectionName))}


class OwnedLines(NamedTuple):
    """The lines of a section, by whose they are."""

    of_user: TextSection
    of_app: TextSection = TextSection("", ())


class ListSection(msgspec.Struct, frozen=True, kw_only=True):
    """Pieces of one kind."""

    name: SectionName
    heading: str
    rows: Sequence[ContextPiece]
    """In the order in which they are shown."""
    by_priority: Sequence[ContextPiece]
    """In the order in which they get budget; a piece may occur twice."""
    format_prefix: Callable[[Any], str] = lambda _: "- "
    """Returns the prefix of a piece's line."""
    format_notice: Callable[[Any], str] | None = None
    """Returns the longest line that the heading may get if a piece is shown, or nothing. Pieces may share one."""
    get_id: Callable[[Any], str]
    """Returns the id that clients know a piece by."""
    build_item: Callable[[Any, str], Item]
    """Builds the response item of a piece, given its session id."""
    has_whole_texts: bool = True
    """Whether the `tokens` of a piece are those of its text, and the response lists it when it is left out."""
    session_ids: Mapping[int, str] = {}
    """Of the pieces that are not from the context's session, by their log index; empty for what is about the user, and in no session."""
    shared_owners: Mapping[int, str] = {}
    """Of the pieces that are from shared memories, by their log index."""
    token_budget: Callable[[int], int] | None = None
    """Returns its share of a context's budget, which it gets after facts and before messages; None: `budget_fill` has a rule for it."""
    tokens_max: int = 0
    """After all others, it gets unused tokens until it has so many."""
    final_tokens_max: int = 0
    """With `tokens_max`: after guessed messages, too, it gets unused tokens until it has so many."""
    unrelated_rows: Sequence[ContextPiece] = ()
    """Pieces that are only reported as left out."""
    is_guess: Callable[[Any], bool] = lambda _: False
    """Returns whether a piece may be unrelated to the question."""
    masked_rows: Sequence[ContextPiece] = ()
    """Those in which admission has masked a value."""
    whole_messages: Collection[MessageKey] = ()
    """The pieces that are whole messages, which the memories need not repeat."""

    def find_whole_messages(self, rows: Iterable[ContextPiece]) -> set[MessageKey]:
        """Return the keys of those `rows` that are whole messages, and have no mask."""
        if not self.whole_messages:
            return set()
        keys = {message_key(row) for row in rows if isinstance(row, MessageRow) and row not in self.masked_rows}
        return keys.intersection(self.whole_messages)

    def format_line_start(self, row: ContextPiece) -> str:
        """Return the prefix of a piece, with its owner if it is shared."""
        return add_shared_owner(self.format_prefix(row), self.shared_owners.get(row.log_index))

    @property
    def text_section(self) -> TextSection:
        """The heading and the lines of all pieces."""
        lines = [(self.format_line_start(row), row.text) for row in self.rows]
        return TextSection(self.heading, lines, any(row.log_index in self.shared_owners for row in self.rows))

    def join(self, later: ListSection) -> ListSection:
        """Return one section with the pieces of both, which have the same name."""
        return msgspec.structs.replace(
            later,
            rows=[*self.rows, *later.rows],
            masked_rows=[*self.masked_rows, *later.masked_rows],
            session_ids={**self.session_ids, **later.session_ids},
            shared_owners={**self.shared_owners, **later.shared_owners},
            whole_messages={*self.whole_messages, *later.whole_messages},
        )

    def split_by_owner(self) -> OwnedLines:
        """Return the lines that are memory about the user, and those that the app has provided."""
        return OwnedLines(self.text_section)


def sort_for_display(sections: Iterable[ListSection]) -> list[ListSection]:
    """Return the sections in the order in which a context shows them."""
    return sorted(sections, key=lambda section: _DISPLAY_ORDER[section.name])


def join_lists(*groups: Iterable[ListSection]) -> list[ListSection]:
    """Return one section of each name, in the order in which a context shows them."""
    sections: dict[SectionName, ListSection] = {}
    for section in chain(*groups):
        sections[section.name] = sections[section.name].join(section) if section.name in sections else section
    return sort_for_display(sections.values())


class _DateLine(NamedTuple):
    text: str
    tokens: int
    log_index: int = 0
    """It comes from no entry."""


def build_today_section(now_ms: int, time_zone: tzinfo, count_tokens: Callable[[str], int]) -> ListSection:
    """Return the section with today's weekday and date: a model needs them to read "last Friday" and the dates of memories."""
    text = format_weekday_and_date(now_ms, time_zone)
    rows = [_DateLine(text, count_tokens(text))]
    item = Item(id="today", tokens=rows[0].tokens, session_id="", index=0, timestamp=format_timestamp(now_ms))
    return ListSection(
        name="today",
        heading=TODAY_HEADING,
        rows=rows,
        by_priority=rows,
        get_id=lambda _: item.id,
        build_item=lambda *_: item,
    )
