"""What changed in a session, or in all of a user's memory, between two moments."""

from collections.abc import Mapping, Sequence
from typing import Annotated, Final

from msgspec import Meta, Struct, field
from msgspec.structs import asdict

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
from engram.api.schemas.record_versions import (
    RecordKind,
    RecordPlace,
    RecordVersion,
    list_record_kinds,
    view_record_place,
    view_record_version,
)
from engram.api.schemas.resources import Counts, FactView, LogIndex, SessionView, VisibilityName
from engram.api.schemas.views import view_fact, view_message, view_session
from engram.errors import InvalidError, NotFoundError
from engram.recall.context.layout.sections import SectionName
from engram.recall.context.packing.response import Context
from engram.recall.context.request import ContextOwner, ContextRequest, RecallMode
from engram.recall.past.as_of import AsOfServices
from engram.recall.past.diff import SessionDiff
from engram.session_ids import is_client_session, is_home_session

_DEFAULT_CONTEXT_QUERY = SessionContextQuery()
"""Contexts are compared with the default parameters."""

SHOWN_CHARACTERS_MAX: Final = 2_000
"""A context has only a passage of a long message, so the whole texts of its items could be many times its size."""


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
    text: Annotated[str, Meta(description="the first 2 000 characters of its text")] = ""
    file: Annotated[str, Meta(description="for a passage: the name of its file")] | None = None
    name: Annotated[str, Meta(description="for a message: the speaker")] | None = None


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
    edited: Annotated[list[MessageView], Meta(description="earlier messages that were edited, as they are now")]
    updated: Annotated[
        SessionView | None,
        Meta(
            description="the session as it is now, if its metadata, project, `recall` or owner last changed in between"
        ),
    ]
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


class ChangedRecord(Struct, kw_only=True):
    """A note, statement, document or file that was added or replaced."""

    before: Annotated[RecordVersion | None, Meta(description="its version at `from_index`; null: it did not exist")]
    after: Annotated[RecordVersion, Meta(description="its version at `to_index`")]


class DeletedRecords(RecordPlace, kw_only=True):
    """A deletion of notes, statements, documents or files. Their ids are erased with them."""

    kinds: Annotated[Sequence[RecordKind], Meta(description="what they can have been")]
    index: Annotated[LogIndex, Meta(description="log index of the deletion")]


class UserDifferenceView(Struct, kw_only=True):
    """What changed in a user's memory after one log index, up to another."""

    user_id: Id
    from_index: Annotated[LogIndex, Meta(description="the log index after which changes are listed")]
    to_index: Annotated[LogIndex, Meta(description="the last log index that is included")]
    from_at: Annotated[str, Meta(description="the time of `from_index`; null: before the first entry")] | None
    to_at: Annotated[str, Meta(description="the time of `to_index`")] | None
    sessions: Annotated[list[DifferenceView], Meta(description="the sessions that changed, except those deleted since")]
    session_deletions: Annotated[
        Sequence[LogIndex], Meta(description="the log indexes of deletions of sessions, also of repeated ones")
    ]
    pinned: Annotated[list[FactView], Meta(description="new facts that belong to no session")]
    unpinned: Annotated[list[Gone], Meta(description="deleted facts that belonged to no session")]
    changed: Annotated[list[ChangedRecord], Meta(description="new and replaced notes, statements, documents and files")]
    deleted: Annotated[list[DeletedRecords], Meta(description="deletions of those")]
    context: Annotated[ContextChange | None, Meta(description="with `query`: how the user's context changed")] = None


class MomentRangeQuery(ReadQuery, frozen=True, kw_only=True):
    """Which two moments to compare."""

    since: Annotated[
        MomentParam, Meta(description="What changed after this log index or time; 0: since the beginning.")
    ] = field(name="from", default="0")
    to: (
        Annotated[MomentParam, Meta(description="What changed up to this log index or time; else up to now.")] | None
    ) = None


class DifferenceQuery(MomentRangeQuery, frozen=True, kw_only=True):
    """Which two moments to compare, and by which question."""

    query: Annotated[TextParam, Meta(description="Also says how the context for this query changed.")] | None = None


async def get_difference(context: QueryContext[DifferenceQuery]) -> Reply:
    """Return what changed in a session between two log indexes or times."""
    [session_id] = context.path_params
    moments = await context.memory.compare_moments(session_id, *await resolve_moment_range(context))
    return json_reply(await compare_session(moments, session_id, context.query.query, context.node.recall_mode))


async def get_user_difference(context: QueryContext[DifferenceQuery]) -> Reply:
    """Return what changed in a user's sessions, facts, notes, statements, documents and files between two log indexes or times.

    With `query`, the contexts of `GET /context?user_id=` are compared.
    """
    [user_id] = context.path_params
    moments = context.memory.compare_user_moments(user_id, *await resolve_moment_range(context))
    return json_reply(await compare_user(moments, user_id, context.query.query, context.node.recall_mode))


async def resolve_moment_range(context: QueryContext[MomentRangeQuery]) -> tuple[int, int]:
    """Return the log indexes of `from` and `to`, and set the latter as the index that is read at."""
    first, last = context.query.since, context.query.to
    # `from` first: both may mean now, and the log keeps growing.
    from_index = await resolve_moment(context, "from", first)
    to_index = context.applied_index if last is None else await resolve_moment(context, "to", last)
    check_moment_order(("from", from_index), ("to", to_index))
    context.read_index = to_index
    return from_index, to_index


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


async def compare_user(
    memory: MemoryComparison, user_id: str, query: str | None, recall: RecallMode
) -> UserDifferenceView:
    """Return what changed in a user's memory between the two moments.

    Raises:
        InvalidError: Too much changed.
        NotFoundError: The user did not exist at the later index, or is forgotten.
    """
    diff = await memory.diff_user(user_id)
    from_ms, to_ms = await memory.before.at_ms(), await memory.after.at_ms()
    view = UserDifferenceView(
        user_id=user_id,
        from_index=memory.before.reads.applied_index,
        to_index=memory.after.reads.applied_index,
        from_at=format_time(from_ms) if from_ms else None,
        to_at=format_time(to_ms) if to_ms else None,
        sessions=[], session_deletions=diff.session_deletions, pinned=[], unpinned=[], changed=[], deleted=[],
    )  # fmt: skip
    for changes, records in diff.sessions:
        session = changes.after
        if is_client_session(session.session_id):
            view.sessions.append(view_difference(changes, memory.before, memory.after, from_ms, to_ms))
        elif is_home_session(session.session_id):
            view.pinned += map(view_fact, changes.pinned)
            view.unpinned += _view_deletions(changes.unpinned)
        view.changed += [
            ChangedRecord(before=old and view_record_version(session, old), after=view_record_version(session, new))
            for old, new in records.changed
        ]
        place = {**asdict(view_record_place(session)), "kinds": list_record_kinds(session)}
        view.deleted += [DeletedRecords(**place, index=index) for index in sorted(set(records.deleted.values()))]
    if query is not None:
        view.context = await _compare_contexts(memory, ContextOwner(user_id), query, recall)
    return view


def view_difference(
    diff: SessionDiff, before: AsOfServices, after: AsOfServices, from_ms: int, to_ms: int
) -> DifferenceView:
    """Return a difference, from one time to another, as clients see it."""
    session_before = None if diff.before is None else view_session(diff.before)
    session_after = view_session(diff.after)
    is_updated = before.reads.applied_index < (diff.after.changed_index or 0) <= after.reads.applied_index
    return DifferenceView(
        session_id=diff.after.session_id,
        from_index=before.reads.applied_index,
        to_index=after.reads.applied_index,
        from_at=format_time(from_ms) if from_ms else None,
        to_at=format_time(to_ms) if to_ms else None,
        added=[view_message(row) for row in diff.added],
        edited=[view_message(row) for row in diff.edited],
        updated=session_after if is_updated else None,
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


async def _compare_contexts(
    memory: MemoryComparison, target: str | ContextOwner, query: str, recall: RecallMode
) -> ContextChange:
    request = ContextRequest(
        target,
        max_tokens=_DEFAULT_CONTEXT_QUERY.max_tokens,
        query=query,
        scope="session" if isinstance(target, str) else "user",
        recall=recall,
        with_texts=True,
    )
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
        Shown(
            section=section.name,
            id=item.id,
            session_id=item.session_id,
            index=item.index,
            text=(item.excerpt or "")[:SHOWN_CHARACTERS_MAX],
            file=item.file,
            name=item.name,
        )
        for section in context.sections
        for item in section.items
    ]


ROUTES: Sequence[Route] = (
    Route(
        "GET", "/sessions/{session_id}/diff", get_difference, needs="read", tag="sessions", response=DifferenceView,
        problems=["answer_too_large", "session_not_found", *READ_PROBLEMS],
    ),
    Route(
        "GET", "/users/{user_id}/diff", get_user_difference, needs="read", tag="users", response=UserDifferenceView,
        problems=["answer_too_large", "user_not_found", *READ_PROBLEMS],
    ),
)  # fmt: skip
