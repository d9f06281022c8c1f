"""Summaries of the conversation in a context."""

from collections.abc import Sequence
from datetime import UTC, tzinfo
from functools import partial
from operator import attrgetter
from typing import Final

from engram.projections.primary.rows import SummaryRow
from engram.recall.context.inputs import ContextInputs, ContextReads
from engram.recall.context.layout.render import SUMMARY_HEADING, format_summary_prefix, format_timestamp
from engram.recall.context.layout.response_items import Item
from engram.recall.context.layout.sections import ListSection

SUMMARIES_MAX: Final = 32
"""Newest summaries that a context may use: they cover thousands of messages, more than fit into most budgets."""


async def read_summaries_section(reads: ContextReads, inputs: ContextInputs) -> ListSection:
    """Return the latest summaries of the session, but none that is newer than the conversation that was read."""
    session, rows = inputs.sources.session, []
    if session is not None and session.summary_count and inputs.request.include_summaries:
        newest_first = await reads.summaries(session.session_key, limit=SUMMARIES_MAX, descending=True)
        rows = [summary for summary in reversed(newest_first) if summary.log_index <= session.updated_index]
    return build_summaries_section(rows, inputs.sources.time_zone)


def build_summaries_section(rows: Sequence[SummaryRow], time_zone: tzinfo = UTC) -> ListSection:
    """Return summaries of the conversation before what is shown of it, oldest first."""
    return ListSection(
        name="summaries",
        heading=SUMMARY_HEADING,
        rows=rows,
        by_priority=rows[::-1],
        format_prefix=partial(format_summary_prefix, time_zone=time_zone),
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
