"""What changed in a session between two moments."""

from collections.abc import Mapping, Sequence
from typing import Annotated

from msgspec import Meta, Struct, field

from engram.api.as_of import index_of
from engram.api.handlers.context import SessionContextQuery
from engram.api.http.common_schemas import Id
from engram.api.http.parameters import Words
from engram.api.http.responses import Reply, json_reply
from engram.api.http.times import format_time
from engram.api.memory.diff import MomentsCompared
from engram.api.query_params import Moment, ReadQuery
from engram.api.request_context import QueryContext
from engram.api.route import READ_PROBLEMS, Route
from engram.api.schemas.messages import MessageView
from engram.api.schemas.resources import Counts, FactView, Index, Visible
from engram.api.schemas.views import view_fact, view_message, view_session
from engram.errors import InvalidError, NotFoundError
from engram.recall.as_of import Past
from engram.recall.context.reader import ContextRequest
from engram.recall.context.response import Context
from engram.recall.context.sections import SectionName
from engram.recall.diff import Difference

_asked = SessionContextQuery()
"""Contexts are compared with the default parameters."""


class Gone(Struct, kw_only=True):
    """A deleted item; its content is erased."""

    id: Id
    index: Annotated[Index, Meta(description="log index of the deletion")]


class GotVectors(Struct, kw_only=True):
    """A message that was embedded, for the first time or again."""

    id: Id
    index: Index
    model: str


class GotSummary(Struct, kw_only=True):
    """A summary, and the messages that it replaces in the conversation."""

    id: Id
    index: Index
    text: str
    consumed_message_ids: Sequence[str]


class Shown(Struct, kw_only=True):
    """An item of a context, and where it comes from."""

    section: SectionName
    id: Id
    session_id: Annotated[str, Meta(description="empty: it is the user's, whatever the session")]
    index: Index


class ContextChange(Struct, kw_only=True):
    """How the context for a query changed."""

    query: str
    before: Annotated[str, Meta(description="the context's text; null: the session did not exist")] | None
    after: str
    added: list[Shown]
    removed: list[Shown]


class DifferenceView(Struct, kw_only=True):
    """What changed after one log index, up to another."""

    session_id: Id
    from_index: Index
    to_index: Index
    from_at: Annotated[str, Meta(description="when it was; null: before the first entry")] | None
    to_at: str | None
    added: Annotated[list[MessageView], Meta(description="messages that are not forgotten since")]
    deleted: list[Gone]
    embedded: list[GotVectors]
    pinned: list[FactView]
    unpinned: list[Gone]
    summarized: list[GotSummary]
    visibility_before: Annotated[Visible, Meta(description="null: the session did not exist")] | None
    visibility_after: Visible
    counts_before: Annotated[Counts, Meta(description="null: the session did not exist")] | None
    counts_after: Counts
    context: Annotated[ContextChange, Meta(description="with `query`")] | None = None


class SpanQuery(ReadQuery, frozen=True, kw_only=True):
    """Which two moments to compare."""

    since: Annotated[Moment, Meta(description="What changed after this log index or time; 0: since the beginning.")] = (
        field(name="from", default="0")
    )
    to: Annotated[Moment, Meta(description="What changed up to this log index or time; else up to now.")] | None = None


class DifferenceQuery(SpanQuery, frozen=True, kw_only=True):
    """Which two moments of a session to compare, and by which question."""

    query: Annotated[Words, Meta(description="Also says how the context for this query changed.")] | None = None


async def get_difference(call: QueryContext[DifferenceQuery]) -> Reply:
    """Return what changed in a session between two log indexes or times."""
    [session_id] = call.segments
    first, last = call.query.since, call.query.to
    from_index = await index_of(call, "from", first)  # before `to`: both may mean now, and the log keeps growing
    to_index = call.applied_index if last is None else await index_of(call, "to", last)
    check_order(("from", from_index), ("to", to_index))
    call.read_index = to_index
    return json_reply(
        await compare(await call.memory.between(session_id, from_index, to_index), session_id, call.query.query)
    )


def check_order(first: tuple[str, int], last: tuple[str, int]) -> None:
    """Check two moments, each with its name and its log index.

    Raises:
        InvalidError: The first is after the last.
    """
    if first[1] > last[1]:
        raise InvalidError(f"{first[0]} is log entry {first[1]}, which is after {last[0]}, log entry {last[1]}")


async def compare(memory: MomentsCompared, session_id: str, query: str | None) -> DifferenceView:
    """Return what changed in a session between the two moments.

    Raises:
        InvalidError: Too much changed.
        NotFoundError: The session did not exist at the later index, or is forgotten.
    """
    changed = await memory.difference(session_id)
    times_ms = await memory.before.at_ms(), await memory.after.at_ms()
    view = view_difference(changed, memory.before, memory.after, *times_ms)
    if query is not None:
        view.context = await _compare_contexts(memory, session_id, query)
    return view


def view_difference(changed: Difference, before: Past, after: Past, from_ms: int, to_ms: int) -> DifferenceView:
    """Return a difference, from one time to another, as clients see it."""
    was = None if changed.before is None else view_session(changed.before)
    there = view_session(changed.after)
    return DifferenceView(
        session_id=changed.after.session_id,
        from_index=before.reads.applied_index,
        to_index=after.reads.applied_index,
        from_at=format_time(from_ms) if from_ms else None,
        to_at=format_time(to_ms) if to_ms else None,
        added=[view_message(row) for row in changed.added],
        deleted=_gone(changed.deleted),
        embedded=[GotVectors(id=each.message_id, index=each.log_index, model=each.model) for each in changed.embedded],
        pinned=[view_fact(row) for row in changed.pinned],
        unpinned=_gone(changed.unpinned),
        summarized=[
            GotSummary(id=each.summary_id, index=each.log_index, text=each.text, consumed_message_ids=each.message_ids)
            for each in changed.summarized
        ],
        visibility_before=None if was is None else was.visibility,
        visibility_after=there.visibility,
        counts_before=None if was is None else was.counts,
        counts_after=there.counts,
    )


def _gone(gone: Mapping[str, int]) -> list[Gone]:
    return [Gone(id=identifier, index=index) for identifier, index in sorted(gone.items(), key=lambda item: item[1])]


async def _compare_contexts(memory: MomentsCompared, session_id: str, query: str) -> ContextChange:
    wanted = ContextRequest(session_id, max_tokens=_asked.max_tokens, query=query)
    try:
        was = await memory.context(memory.before, wanted)
    except NotFoundError:
        was = None
    there = await memory.context(memory.after, wanted)
    shown_before, shown_after = [] if was is None else _shown(was), _shown(there)
    return ContextChange(
        query=query,
        before=None if was is None else was.context,
        after=there.context,
        added=[each for each in shown_after if each not in shown_before],
        removed=[each for each in shown_before if each not in shown_after],
    )


def _shown(context: Context) -> list[Shown]:
    return [
        Shown(section=part.name, id=item.id, session_id=item.session_id, index=item.index)
        for part in context.sections
        for item in part.items
    ]


ROUTES: Sequence[Route] = (
    Route(
        "GET", "/sessions/{session_id}/diff", get_difference, needs="read", tag="sessions", answer=DifferenceView,
        problems=["answer_too_large", "session_not_found", *READ_PROBLEMS],
    ),
)  # fmt: skip
