"""List sections: the parts of a context besides memories and conversation. Each piece is shown whole or not at all. Pure.

Each kind builds its `ListSection` in its own module: `facts`, `knowledge`, `profile`, `instructions`. Those of summaries and of the date are simple and
are built here. To add a kind, build its section in `reader`, and give it a share of the budget in `budget_fill`.
"""

from collections.abc import Callable, Sequence
from functools import partial
from operator import attrgetter
from typing import Any, Literal, NamedTuple

import msgspec

from engram.projections.primary.rows import SummaryRow
from engram.recall.context.render import (
    SUMMARY_HEADING,
    TODAY_HEADING,
    TextSection,
    format_summary_prefix,
    format_timestamp,
    format_weekday_and_date,
)
from engram.recall.context.response_items import ContextPiece, Item

SectionName = Literal["today", "core", "knowledge", "profile", "wishes", "summaries", "memories", "conversation"]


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
    get_id: Callable[[Any], str]
    """Returns the id that clients know a piece by."""
    build_item: Callable[[Any, str], Item]
    """Builds the response item of a piece, given its session id."""
    has_whole_texts: bool = True
    """Whether the `tokens` of a piece are those of its text, and the response lists it when it is left out."""

    @property
    def text_section(self) -> TextSection:
        """The heading and the lines of all pieces."""
        return TextSection(self.heading, [(self.format_prefix(row), row.text) for row in self.rows])


class _DateLine(NamedTuple):
    text: str
    tokens: int
    log_index: int = 0
    """It comes from no entry."""


def build_today_section(now_ms: int, utc_offset_min: int, count_tokens: Callable[[str], int]) -> ListSection:
    """Return the section with today's weekday and date: a model needs them to read "last Friday" and the dates of memories."""
    text = format_weekday_and_date(now_ms, utc_offset_min)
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


def build_summaries_section(rows: Sequence[SummaryRow], utc_offset_min: int = 0) -> ListSection:
    """Return summaries of the conversation before what is shown of it, oldest first."""
    return ListSection(
        name="summaries",
        heading=SUMMARY_HEADING,
        rows=rows,
        by_priority=rows[::-1],
        format_prefix=partial(format_summary_prefix, utc_offset_min=utc_offset_min),
        get_id=attrgetter("summary_id"),
        build_item=_build_summary_item,
    )


def _build_summary_item(summary: SummaryRow, session_id: str) -> Item:
    return Item(
        id=summary.summary_id,
        tokens=summary.tokens,
        session_id=session_id,
        index=summary.log_index,
        since=format_timestamp(summary.first_when_ms),
        timestamp=format_timestamp(summary.last_when_ms),
    )
