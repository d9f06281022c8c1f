"""What changed in a session between two moments."""

from collections.abc import Mapping, Sequence
from typing import Annotated

from msgspec import Meta, Struct, field

from engram.api.as_of import resolve_moment
from engram.api.handlers.context import SessionContextQuery
from engram.api.http.common_schemas import Id
from engram.api.http.parameters import TextParam
from engram.api.http.responses import Reply, json_reply
from engram.api.http.times import format_time
from engram.api.memory.diff import MemoryComparison
from engram.api.query_params import MomentParam, ReadQuery
from engram.api.request_context import QueryContext
from engram.api.route import READ_PROBLEMS, Route
from engram.api.schemas.messages import MessageView
from engram.api.schemas.resources import Counts, FactView, LogIndex, VisibilityName
from engram.api.schemas.views import view_fact, view_message, view_session
from engram.errors import InvalidError, NotFoundError
from engram.recall.as_of import AsOfServices
from engram.recall.context.layout.sections import SectionName
from engram.recall.context.packing.response import Context
from engram.recall.context.request import ContextRequest, RecallMode
from engram.recall.diff import SessionDiff

_DEFAULT_CONTEXT_QUERY = SessionContextQuery()
"""Contexts are compared with the default parameters."""


class Gone(Struct, kw_only=True):
    """A deleted item; its content is erased."""

    id: Id
    index: Annotated[LogIndex, Meta(description="log index of the deletion")]


class GotVectors(Struct, kw_only=True):
    """A message that was embedded, for the first time or again."""

    id: Id
    index: LogIndex
    model: Annotated[str, Meta(description="the embedding model")]


class GotSummary(Struct, kw_only=True):
    """A summary, and the messages that it replaces in the conversation."""

    id: Id
    index: LogIndex
    text: Annotated[str, Meta(description="the summary")]
    consumed_message_ids: Annotated[Sequence[str], Meta(description="the consecutive messages that it covers")]


class Shown(Struct, kw_only=True):
    """An item of a context, and where it comes from."""

    section: Annotated[SectionName, Meta(description="the section of the context")]
    id: Id
    session_id: Annotated[str, Meta(description="empty: the item belongs to the user, not to a session")]
    index: LogIndex


class ContextChange(Struct, kw_only=True):
    """How the context for a query changed."""

    query: Annotated[str, Meta(description="the query of the request")]
    before: (
        Annotated[str, Meta(description="the context's text at `from_index`; null: the session did not exist")] | None
    )
    after: Annotated[str, Meta(description="the context's text at `to_index`")]
    added: Annotated[list[Shown], Meta(description="items that only the later context has")]
    removed: Annotated[list[Shown], Meta(description="items that only the earlier context has")]


class DifferenceView(Struct, kw_only=True):
    """What changed after one log index, up to another."""

    session_id: Id
    from_index: Annotated[LogIndex, Meta(description="the log index after which changes are listed")]
    to_index: Annotated[LogIndex, Meta(description="the last log index that is included")]
    from_at: Annotated[str, Meta(description="the time of `from_index`; null: before the first entry")] | None
    to_at: Annotated[str, Meta(description="the time of `to_index`")] | None
    added: Annotated[list[MessageView], Meta(description="new messages, except those deleted since")]
    deleted: Annotated[list[Gone], Meta(description="deleted messages")]
    embedded: Annotated[list[GotVectors], Meta(description="messages that got vectors")]
    pinned: Annotated[list[FactView], Meta(description="new facts")]
    unpinned: Annotated[list[Gone], Meta(description="deleted facts")]
    summarized: Annotated[list[GotSummary], Meta(description="new summaries")]
    visibility_before: (
        Annotated[VisibilityName, Meta(description="the visibility at `from_index`; null: the session did not exist")]
        | None
    )
    visibility_after: Annotated[VisibilityName, Meta(description="the visibility at `to_index`")]
    counts_before: Annotated[
        Counts | None, Meta(description="the counts at `from_index`; null: the session did not exist")
    ]
    counts_after: Annotated[Counts, Meta(description="the counts at `to_index`")]
    context: Annotated[ContextChange | None, Meta(description="with `query`: how its context changed")] = None


class MomentRangeQuery(ReadQuery, frozen=True, kw_only=True):
    """Which two moments to compare."""

    since: Annotated[
        MomentParam, Meta(description="What changed after this log index or time; 0: since the beginning.")
    ] = field(name="from", default="0")
    to: (
        Annotated[MomentParam, Meta(description="What changed up to this log index or time; else up to now.")] | None
    ) = None


class DifferenceQuery(MomentRangeQuery, frozen=True, kw_only=True):
    """Which two moments of a session to compare, and by which question."""

    query: Annotated[TextParam, Meta(description="Also says how the context for this query changed.")] | None = None


async def get_difference(context: QueryContext[DifferenceQuery]) -> Reply:
    """Return what changed in a session between two log indexes or times."""
    [session_id] = context.path_params
    first, last = context.query.since, context.query.to
    from_index = await resolve_moment(
        context, "from", first
    )  # before `to`: both may mean now, and the log keeps growing
    to_index = context.applied_index if last is None else await resolve_moment(context, "to", last)
    check_moment_order(("from", from_index), ("to", to_index))
    context.read_index = to_index
    moments = await context.memory.compare_moments(session_id, from_index, to_index)
    return json_reply(await compare_session(moments, session_id, context.query.query, context.node.recall_mode))


def check_moment_order(first: tuple[str, int], last: tuple[str, int]) -> None:
    """Check two moments, each with its name and its log index.

    Raises:
        InvalidError: The first is after the last.
    """
    if first[1] > last[1]:
        raise InvalidError(f"{first[0]} is log entry {first[1]}, which is after {last[0]}, log entry {last[1]}")


async def compare_session(
    memory: MemoryComparison, session_id: str, query: str | None, recall: RecallMode
) -> DifferenceView:
    """Return what changed in a session between the two moments.

    Raises:
        InvalidError: Too much changed.
        NotFoundError: The session did not exist at the later index, or is forgotten.
    """
    diff = await memory.diff_session(session_id)
    times_ms = await memory.before.at_ms(), await memory.after.at_ms()
    view = view_difference(diff, memory.before, memory.after, *times_ms)
    if query is not None:
        view.context = await _compare_contexts(memory, session_id, query, recall)
    return view


def view_difference(
    diff: SessionDiff, before: AsOfServices, after: AsOfServices, from_ms: int, to_ms: int
) -> DifferenceView:
    """Return a difference, from one time to another, as clients see it."""
    session_before = None if diff.before is None else view_session(diff.before)
    session_after = view_session(diff.after)
    return DifferenceView(
        session_id=diff.after.session_id,
        from_index=before.reads.applied_index,
        to_index=after.reads.applied_index,
        from_at=format_time(from_ms) if from_ms else None,
        to_at=format_time(to_ms) if to_ms else None,
        added=[view_message(row) for row in diff.added],
        deleted=_view_deletions(diff.deleted),
        embedded=[
            GotVectors(id=change.message_id, index=change.log_index, model=change.model) for change in diff.embedded
        ],
        pinned=[view_fact(row) for row in diff.pinned],
        unpinned=_view_deletions(diff.unpinned),
        summarized=[
            GotSummary(
                id=change.summary_id, index=change.log_index, text=change.text, consumed_message_ids=change.message_ids
            )
            for change in diff.summarized
        ],
        visibility_before=None if session_before is None else session_before.visibility,
        visibility_after=session_after.visibility,
        counts_before=None if session_before is None else session_before.counts,
        counts_after=session_after.counts,
    )


def _view_deletions(deletion_indexes: Mapping[str, int]) -> list[Gone]:
    return [
        Gone(id=identifier, index=index)
        for identifier, index in sorted(deletion_indexes.items(), key=lambda item: item[1])
    ]


async def _compare_contexts(memory: MemoryComparison, session_id: str, query: str, recall: RecallMode) -> ContextChange:
    request = ContextRequest(session_id, max_tokens=_DEFAULT_CONTEXT_QUERY.max_tokens, query=query, recall=recall)
    try:
        context_before = await memory.build_context(memory.before, request)
    except NotFoundError:
        context_before = None
    context_after = await memory.build_context(memory.after, request)
    items_before, items_after = (
        [] if context_before is None else _list_context_items(context_before),
        _list_context_items(context_after),
    )
    return ContextChange(
        query=query,
        before=None if context_before is None else context_before.context,
        after=context_after.context,
        added=[item for item in items_after if item not in items_before],
        removed=[item for item in items_before if item not in items_after],
    )


def _list_context_items(context: Context) -> list[Shown]:
    return [
        Shown(section=section.name, id=item.id, session_id=item.session_id, index=item.index)
        for section in context.sections
        for item in section.items
    ]


ROUTES: Sequence[Route] = (
    Route(
        "GET", "/sessions/{session_id}/diff", get_difference, needs="read", tag="sessions", response=DifferenceView,
        problems=["answer_too_large", "session_not_found", *READ_PROBLEMS],
    ),
)  # fmt: skip
