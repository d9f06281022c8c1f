"""List sections: the parts of a context besides memories and conversation. Each piece is shown whole or not at all. Pure.

Each kind builds its `ListSection` in its own module: `facts`, `knowledge`, `instructions`. Those of summaries and of the date are simple and
are built here. To add a kind, build its section in `reader`, and give it a share of the budget in `budget_fill`.
"""

from collections.abc import Callable, Sequence
from functools import partial
from operator import attrgetter
from typing import Any, Literal, NamedTuple

import msgspec

from engram.projections.primary.rows import SummaryRow
from engram.recall.context.items import Item, Piece
from engram.recall.context.render import (
    SUMMARY_HEADING,
    TODAY_HEADING,
    Section,
    dated_weekday,
    summary_prefix,
    timestamp,
)

SectionName = Literal["today", "core", "knowledge", "wishes", "summaries", "memories", "conversation"]


class ListSection(msgspec.Struct, frozen=True, kw_only=True):
    """Pieces of one kind."""

    name: SectionName
    heading: str
    rows: Sequence[Piece]
    """In the order in which they are shown."""
    by_worth: Sequence[Piece]
    """In the order in which they get budget; a piece may occur twice."""
    prefix: Callable[[Any], str] = lambda _: "- "
    """Returns the prefix of a piece's line."""
    id_of: Callable[[Any], str]
    """Returns the id that clients know a piece by."""
    item: Callable[[Any, str], Item]
    """Builds the response item of a piece, given its session id."""
    is_whole: bool = True
    """Whether the `tokens` of a piece are those of its text, and the response lists it when it is left out."""

    @property
    def section(self) -> Section:
        """The heading and the lines of all pieces."""
        return Section(self.heading, [(self.prefix(row), row.text) for row in self.rows])


class _Date(NamedTuple):
    text: str
    tokens: int
    log_index: int = 0
    """It comes from no entry."""


def today(now_ms: int, ahead_min: int, count: Callable[[str], int]) -> ListSection:
    """Return the section with today's weekday and date: a model needs them to read "last Friday" and the dates of memories."""
    text = dated_weekday(now_ms, ahead_min)
    rows = [_Date(text, count(text))]
    item = Item(id="today", tokens=rows[0].tokens, session_id="", index=0, timestamp=timestamp(now_ms))
    return ListSection(
        name="today", heading=TODAY_HEADING, rows=rows, by_worth=rows, id_of=lambda _: item.id, item=lambda *_: item
    )


def summaries(rows: Sequence[SummaryRow], ahead_min: int = 0) -> ListSection:
    """Return summaries of the conversation before what is shown of it, oldest first."""
    return ListSection(
        name="summaries",
        heading=SUMMARY_HEADING,
        rows=rows,
        by_worth=rows[::-1],
        prefix=partial(summary_prefix, ahead_min=ahead_min),
        id_of=attrgetter("summary_id"),
        item=_summary_item,
    )


def _summary_item(summary: SummaryRow, session_id: str) -> Item:
    return Item(
        id=summary.summary_id,
        tokens=summary.tokens,
        session_id=session_id,
        index=summary.log_index,
        since=timestamp(summary.first_when_ms),
        timestamp=timestamp(summary.last_when_ms),
    )
