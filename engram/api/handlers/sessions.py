"""Sessions: created, listed, read, shared, deleted."""

from collections.abc import Sequence
from typing import Annotated, Literal

import msgspec
from msgspec import Meta, Struct

from engram.api.handlers.deletions import reply_when_erased
from engram.api.http.cursors import decode_cursor, encode_cursor
from engram.api.http.parameters import IdParam
from engram.api.http.responses import DELETED_HEADER, Reply, json_reply
from engram.api.http.times import format_time
from engram.api.http.versions import ETAG, build_etag_headers
from engram.api.memory.set_aside import is_set_aside
from engram.api.memory.writes import index_or_raise
from engram.api.owner_check import ANY_OWNER
from engram.api.query_params import AgentIdParam, AsOfQuery, PageQuery, ProjectParam, ReadQuery, UserIdParam
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import ADD_DATA_PROBLEMS, READ_PROBLEMS, WRITE_PROBLEMS, Route
from engram.api.schemas.resources import (
    NewSession,
    SessionIfNew,
    SessionList,
    SessionMade,
    SessionView,
    VisibilityWanted,
)
from engram.api.schemas.views import view_session, view_session_with_preview
from engram.errors import NotFoundError
from engram.events import Role, SessionRestriction
from engram.projections.primary.rows import SessionRow
from engram.projections.primary.session_outline import OutlinePoint as OutlinePointRow
from engram.projections.state_machine.state import Outcome

_session_decoder = msgspec.json.Decoder(NewSession)
_visibility_decoder = msgspec.json.Decoder(VisibilityWanted)


async def create_session(context: RequestContext) -> Reply:
    """Create a session; without an id it gets a generated one.

    This call is optional: the first message or fact written to an unknown id creates the session, and `session` in the
    body of that write names its owner.
    """
    body = await context.read_optional_body(_session_decoder) or NewSession()
    idempotent_id = context.idempotent_id()
    session_id = body.session_id
    if session_id is None:
        session_id = context.access.add_session_prefix(idempotent_id or context.node.new_id())
    receipt = await context.memory.create_session(session_id, msgspec.convert(body, SessionIfNew, from_attributes=True))
    index = index_or_raise("session", session_id, receipt.verdicts[0])
    is_new = receipt.verdicts[0].outcome is Outcome.ACCEPTED
    if context.wants_representation() and (is_new or context.access.has_right("read")):
        return json_reply(view_session(await require_session(context, session_id)), log_index=index)
    return json_reply(SessionMade(session_id=session_id), log_index=index)


PreviewParam = Annotated[bool, Meta(description="Adds the title and the latest message, as they are now.")]


class SessionsQuery(PageQuery, frozen=True, kw_only=True):
    """Which sessions to list."""

    agent_id: AgentIdParam | None = None
    user_id: UserIdParam | None = None
    project: ProjectParam | None = None
    prefix: Annotated[IdParam, Meta(description="Only sessions whose id has this prefix.")] | None = None
    order: Annotated[
        Literal["asc", "desc", "active"],
        Meta(
            description="Oldest or newest first; `active`: the chat with the latest message first, without set-aside branches."
        ),
    ] = "asc"
    preview: PreviewParam = False


async def list_sessions(context: QueryContext[SessionsQuery]) -> Reply:
    """List sessions by creation time, oldest first or newest first, or by their latest message."""
    if context.query.order == "active":
        return await _list_active_sessions(context)
    query, limit = context.query, context.query.limit
    list_key = ("sessions", context.memory.tenant, query.agent_id, query.user_id, *filter(None, [query.prefix]))
    if query.project is not None:
        list_key = (*list_key, "project", query.project)
    if query.order == "desc":
        list_key = (*list_key, "desc")
    rows = await context.memory.sessions(
        agent_id=query.agent_id,
        user_id=query.user_id,
        after=None if query.cursor is None else decode_cursor(query.cursor, list_key),
        limit=limit + 1,
        prefix=query.prefix,
        descending=query.order == "desc",
        of_clients=True,
        project=query.project,
    )
    next_cursor = encode_cursor(rows[limit - 1].session_key, list_key) if len(rows) > limit else None
    return json_reply(
        SessionList(
            sessions=await _view_sessions(context, rows[:limit], with_preview=query.preview), next_cursor=next_cursor
        )
    )


async def _list_active_sessions(context: QueryContext[SessionsQuery]) -> Reply:
    """Return a page of sessions by their latest message. A session that gets a new message meanwhile is missing from later pages."""
    query, limit = context.query, context.query.limit
    reach = SessionRestriction(user_id=query.user_id, agent_id=query.agent_id, session_prefix=query.prefix)
    list_key = (
        "active sessions",
        context.memory.tenant,
        query.user_id,
        query.agent_id,
        query.prefix,
        *filter(None, [query.project]),
    )
    before = None if query.cursor is None else decode_cursor(query.cursor, list_key)
    active_sessions = await context.memory.recent.active_sessions(
        reach, before=before, limit=limit + 1, project=query.project
    )
    next_cursor = (
        encode_cursor(active_sessions[limit - 1].last_message_index, list_key) if len(active_sessions) > limit else None
    )
    rows = [active.session for active in active_sessions[:limit] if not is_set_aside(active.session)]
    return json_reply(
        SessionList(sessions=await _view_sessions(context, rows, with_preview=query.preview), next_cursor=next_cursor)
    )


async def _view_sessions(
    context: RequestContext, rows: Sequence[SessionRow], *, with_preview: bool
) -> list[SessionView]:
    if not with_preview:
        return list(map(view_session, rows))
    ends = await context.memory.recent.session_ends([row.session_key for row in rows])
    return [view_session_with_preview(row, ends[row.session_key]) for row in rows]


class SessionQuery(AsOfQuery, frozen=True, kw_only=True):
    """How much of a session to return."""

    preview: PreviewParam = False


async def get_session(context: QueryContext[SessionQuery]) -> Reply:
    """Return a session: its owner, its metadata and its counts."""
    row = await context.memory.whole_session(await require_session(context, context.path_params[0]))
    [view] = await _view_sessions(context, [row], with_preview=context.query.preview)
    return json_reply(view, headers=build_etag_headers(row.version))


class OutlinePoint(Struct, kw_only=True):
    """A message of a session, and its position."""

    id: Annotated[str, Meta(description="the message's id")]
    role: Annotated[Role, Meta(description="who wrote the message")]
    tokens: Annotated[int, Meta(ge=0, description="the length of its text in cl100k_base tokens")]
    position: Annotated[int, Meta(ge=0, description="how many messages were said before it, deleted ones included")]
    index: Annotated[int, Meta(ge=1, description="log index at which it was added: a value for `as_of`")]
    timestamp: Annotated[str, Meta(description="when the message was said: the client's time, else when it was stored")]


class OutlineMark(Struct, kw_only=True):
    """Something besides messages that happened to a session."""

    kind: Annotated[Literal["fact", "summary", "deletion"], Meta(description="what happened")]
    position: Annotated[int, Meta(ge=0, description="how many messages were said before it, deleted ones included")]
    index: Annotated[int, Meta(ge=1, description="log index of its event")]


class Outline(Struct, kw_only=True):
    """An overview of a session: sampled messages, and marks for other events."""

    messages: Annotated[int, Meta(ge=0, description="the number of messages in the session")]
    points: Annotated[list[OutlinePoint], Meta(description="at most `parts` messages, evenly spaced")]
    marks: Annotated[
        list[OutlineMark],
        Meta(description="pinned facts, summaries and deletions: at most one of each kind per part"),
    ]


class OutlineQuery(ReadQuery, frozen=True, kw_only=True):
    """The resolution of an outline."""

    parts: Annotated[int, Meta(ge=2, le=1000, description="The most messages to return.")] = 240


async def get_outline(context: QueryContext[OutlineQuery]) -> Reply:
    """Return an outline of a session: evenly spaced messages, including the first and the last.

    Use it as a timeline: each `index` is a value for `as_of`.
    """
    session = await require_session(context, context.path_params[0])
    points = await context.memory.outline(session, context.query.parts)
    point_views = [_view_outline_point(point) for point in points]
    marks = [
        OutlineMark(kind=mark.kind, position=mark.next_ordinal, index=mark.log_index)
        for mark in await context.memory.outline_marks(session, context.query.parts)
    ]
    return json_reply(Outline(messages=session.message_count, points=point_views, marks=marks))


def _view_outline_point(point: OutlinePointRow) -> OutlinePoint:
    return OutlinePoint(
        id=point.message_id, role=point.role, tokens=point.tokens, position=point.ordinal, index=point.log_index,
        timestamp=format_time(point.when_ms),
    )  # fmt: skip


async def delete_session(context: RequestContext) -> Reply:
    """Delete a session. The response is sent when its text is erased from the log and the read models.

    If the erasure takes longer than 5 seconds the response is 504, and the erasure goes on. Afterwards the id can be
    used for a new session. The branches that were set aside from it are deleted, too.
    """
    [session_id] = context.path_params
    async with context.memory.lock_session(session_id):
        await context.wait_for_acknowledged_writes()  # the event says whose session it was
        await context.memory.delete_set_aside(session_id)
        receipt = await context.memory.delete_session(session_id, context.expected_owner.user_id)
    return await reply_when_erased(context, receipt)


async def put_visibility(context: RequestContext) -> Reply:
    """Set whether the shared knowledge may use a session.

    An unknown session is created, for the owner that the query names.
    """
    body = await context.read_body(_visibility_decoder)
    session_id = context.path_params[0]
    owner = (
        None
        if context.expected_owner == ANY_OWNER
        else SessionIfNew(user_id=context.expected_owner.user_id, agent_id=context.expected_owner.agent_id)
    )
    receipt = await context.memory.change_visibility(session_id, body.visibility, owner)
    index = index_or_raise("session", session_id, receipt.verdicts[0])
    if context.wants_representation() and context.access.has_right("read"):
        return json_reply(view_session(await require_session(context, session_id)), log_index=index)
    return Reply(log_index=index)


async def require_session(context: RequestContext, session_id: str) -> SessionRow:
    """Return a session.

    Raises:
        NotFoundError: It is unknown.
    """
    row = await context.memory.session(session_id)
    if row is None:
        raise NotFoundError("session", session_id)
    return row


ROUTES: Sequence[Route] = (
    Route(
        "POST", "/sessions", create_session, needs="write", tag="sessions", request=[NewSession], body_required=False,
        response=SessionMade, representation=SessionView, request_headers=["Idempotency-Key", "Prefer"],
        problems=["session_conflict", *ADD_DATA_PROBLEMS], example={"agent_id": "assistant-1", "user_id": "ann"},
    ),
    Route(
        "GET", "/sessions", list_sessions, needs="read", tag="sessions", response=SessionList,
        problems=["invalid_cursor", *READ_PROBLEMS],
    ),
    Route(
        "GET", "/sessions/{session_id}", get_session, needs="read", tag="sessions", response=SessionView,
        response_headers=[ETAG], problems=["session_not_found", *READ_PROBLEMS],
    ),
    Route(
        "GET", "/sessions/{session_id}/outline", get_outline, needs="read", tag="sessions", response=Outline,
        problems=["session_not_found", *READ_PROBLEMS],
    ),
    Route(
        "DELETE", "/sessions/{session_id}", delete_session, needs="forget", tag="sessions", response_headers=[DELETED_HEADER],
        problems=WRITE_PROBLEMS,
    ),
    Route(
        "PUT", "/sessions/{session_id}/visibility", put_visibility, needs="write", tag="sessions", request=[VisibilityWanted],
        representation=SessionView, request_headers=["Prefer"], problems=["quota_reached", *WRITE_PROBLEMS],
        owner_in_query=True, example={"visibility": "Shared"},
    ),
)  # fmt: skip
