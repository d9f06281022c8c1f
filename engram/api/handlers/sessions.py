"""Sessions: created, listed, read, shared, deleted."""

from collections.abc import Sequence
from typing import Annotated, Literal

import msgspec
from msgspec import Meta, Struct

from engram.api.handlers.deletions import reply_when_erased
from engram.api.http.cursors import read_cursor, write_cursor
from engram.api.http.parameters import Identifier
from engram.api.http.responses import DELETED, Reply, json_reply
from engram.api.http.times import format_time
from engram.api.memory.writes import first_index
from engram.api.owner_check import ANY_OWNER
from engram.api.query_params import OfAgent, OfUser, PageQuery, PastQuery, ReadQuery
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import ADD_PROBLEMS, READ_PROBLEMS, WRITE_PROBLEMS, Route
from engram.api.schemas.resources import (
    NewSession,
    SessionIfNew,
    SessionList,
    SessionMade,
    SessionView,
    VisibilityWanted,
)
from engram.api.schemas.views import view_previewed, view_session
from engram.errors import NotFoundError
from engram.events import Reach, Role
from engram.projections.primary.outline import Point
from engram.projections.primary.rows import SessionRow
from engram.projections.state_machine.state import Outcome

_new_session = msgspec.json.Decoder(NewSession)
_visibility_wanted = msgspec.json.Decoder(VisibilityWanted)


async def create_session(call: RequestContext) -> Reply:
    """Create a session; without an id it gets a generated one."""
    wanted = await call.body_if_any(_new_session) or NewSession()
    keyed = call.id_of_key()
    session_id = wanted.session_id
    if session_id is None:
        session_id = call.access.new_name(keyed or call.node.new_id())
    receipt = await call.memory.create_session(
        session_id, agent_id=wanted.agent_id, user_id=wanted.user_id, metadata=wanted.metadata
    )
    index = first_index("session", session_id, receipt.verdicts[0])
    is_new = receipt.verdicts[0].outcome is Outcome.ACCEPTED
    if call.wants_representation() and (is_new or call.access.may("read")):
        return json_reply(view_session(await find_session(call, session_id)), log_index=index)
    return json_reply(SessionMade(session_id=session_id), log_index=index)


Preview = Annotated[bool, Meta(description="Adds the title and the latest message, as they are now.")]


class SessionsQuery(PageQuery, frozen=True, kw_only=True):
    """Which sessions to list."""

    agent_id: OfAgent | None = None
    user_id: OfUser | None = None
    prefix: Annotated[Identifier, Meta(description="Only sessions whose id begins like this.")] | None = None
    order: Annotated[
        Literal["asc", "desc", "active"],
        Meta(description="Oldest or newest first; `active`: by the latest message."),
    ] = "asc"
    preview: Preview = False


async def list_sessions(call: QueryContext[SessionsQuery]) -> Reply:
    """List sessions by creation time, oldest first or newest first, or by their latest message."""
    if call.query.order == "active":
        return await _active_sessions(call)
    query, limit = call.query, call.query.limit
    of = ("sessions", call.memory.tenant, query.agent_id, query.user_id, *filter(None, [query.prefix]))
    if query.order == "desc":
        of = (*of, "desc")
    rows = await call.memory.sessions(
        agent_id=query.agent_id,
        user_id=query.user_id,
        after=None if query.cursor is None else read_cursor(query.cursor, of),
        limit=limit + 1,
        prefix=query.prefix,
        descending=query.order == "desc",
        of_clients=True,
    )
    more = write_cursor(rows[limit - 1].session_key, of) if len(rows) > limit else None
    return json_reply(
        SessionList(sessions=await _views(call, rows[:limit], with_preview=query.preview), next_cursor=more)
    )


async def _active_sessions(call: QueryContext[SessionsQuery]) -> Reply:
    """Return a page of sessions by their latest message. A session that gets a new message meanwhile is missing from later pages."""
    query, limit = call.query, call.query.limit
    wanted = Reach(user_id=query.user_id, agent_id=query.agent_id, session_prefix=query.prefix)
    of = ("active sessions", call.memory.tenant, query.user_id, query.agent_id, query.prefix)
    before = None if query.cursor is None else read_cursor(query.cursor, of)
    found = await call.memory.latest.sessions(wanted, before=before, limit=limit + 1)
    more = write_cursor(found[limit - 1].said_index, of) if len(found) > limit else None
    rows = [each.session for each in found[:limit]]
    return json_reply(SessionList(sessions=await _views(call, rows, with_preview=query.preview), next_cursor=more))


async def _views(call: RequestContext, rows: Sequence[SessionRow], *, with_preview: bool) -> list[SessionView]:
    if not with_preview:
        return list(map(view_session, rows))
    ends = await call.memory.latest.ends([row.session_key for row in rows])
    return [view_previewed(row, ends[row.session_key]) for row in rows]


class SessionQuery(PastQuery, frozen=True, kw_only=True):
    """How much of a session to return."""

    preview: Preview = False


async def get_session(call: QueryContext[SessionQuery]) -> Reply:
    """Return a session: its owner, its metadata and its counts."""
    row = await call.memory.whole_session(await find_session(call, call.segments[0]))
    [view] = await _views(call, [row], with_preview=call.query.preview)
    return json_reply(view)


class OutlinePoint(Struct, kw_only=True):
    """A message of a session, and its position."""

    id: str
    role: Role
    tokens: Annotated[int, Meta(ge=0)]
    position: Annotated[int, Meta(ge=0, description="how many messages were said before it, deleted ones included")]
    index: Annotated[int, Meta(ge=1, description="log index at which it was added: a value for `as_of`")]
    timestamp: str


class OutlineMark(Struct, kw_only=True):
    """Something besides messages that happened to a session."""

    kind: Literal["fact", "summary", "deletion"]
    position: Annotated[int, Meta(ge=0, description="how many messages were said before it, deleted ones included")]
    index: Annotated[int, Meta(ge=1, description="log index of its event")]


class Outline(Struct, kw_only=True):
    """An overview of a session: sampled messages, and marks for other events."""

    messages: Annotated[int, Meta(ge=0)]
    points: list[OutlinePoint]
    marks: Annotated[
        list[OutlineMark],
        Meta(description="facts that are pinned, summaries, deletions: of each kind one at most in each part"),
    ]


class OutlineQuery(ReadQuery, frozen=True, kw_only=True):
    """The resolution of an outline."""

    parts: Annotated[int, Meta(ge=2, le=1000, description="Messages at most.")] = 240


async def get_outline(call: QueryContext[OutlineQuery]) -> Reply:
    """Return an outline of a session: evenly spaced messages, including the first and the last."""
    session = await find_session(call, call.segments[0])
    points = await call.memory.outline(session, call.query.parts)
    shown = [_point(point) for point in points]
    marks = [
        OutlineMark(kind=mark.kind, position=mark.next_ordinal, index=mark.log_index)
        for mark in await call.memory.marks(session, call.query.parts)
    ]
    return json_reply(Outline(messages=session.message_count, points=shown, marks=marks))


def _point(point: Point) -> OutlinePoint:
    return OutlinePoint(
        id=point.message_id, role=point.role, tokens=point.tokens, position=point.ordinal, index=point.log_index,
        timestamp=format_time(point.when_ms),
    )  # fmt: skip


async def delete_session(call: RequestContext) -> Reply:
    """Delete a session. The response is sent when its text is erased from the log and the projections."""
    await call.see_acknowledged()  # the event says whose session it was
    return await reply_when_erased(call, await call.memory.delete_session(call.segments[0], call.owner.user_id))


async def put_visibility(call: RequestContext) -> Reply:
    """Set whether the shared knowledge may use a session."""
    wanted = await call.body(_visibility_wanted)
    session_id = call.segments[0]
    owner = None if call.owner == ANY_OWNER else SessionIfNew(user_id=call.owner.user_id, agent_id=call.owner.agent_id)
    receipt = await call.memory.change_visibility(session_id, wanted.visibility, owner)
    index = first_index("session", session_id, receipt.verdicts[0])
    if call.wants_representation() and call.access.may("read"):
        return json_reply(view_session(await find_session(call, session_id)), log_index=index)
    return Reply(log_index=index)


async def find_session(call: RequestContext, session_id: str) -> SessionRow:
    """Return a session.

    Raises:
        NotFoundError: It is unknown.
    """
    row = await call.memory.session(session_id)
    if row is None:
        raise NotFoundError("session", session_id)
    return row


ROUTES: Sequence[Route] = (
    Route(
        "POST", "/sessions", create_session, needs="write", tag="sessions", request=[NewSession], body_required=False,
        answer=SessionMade, representation=SessionView, request_headers=["Idempotency-Key", "Prefer"],
        problems=["session_conflict", *ADD_PROBLEMS], example={"agent_id": "assistant-1", "user_id": "ann"},
    ),
    Route(
        "GET", "/sessions", list_sessions, needs="read", tag="sessions", answer=SessionList,
        problems=["invalid_cursor", *READ_PROBLEMS],
    ),
    Route(
        "GET", "/sessions/{session_id}", get_session, needs="read", tag="sessions", answer=SessionView,
        problems=["session_not_found", *READ_PROBLEMS],
    ),
    Route(
        "GET", "/sessions/{session_id}/outline", get_outline, needs="read", tag="sessions", answer=Outline,
        problems=["session_not_found", *READ_PROBLEMS],
    ),
    Route(
        "DELETE", "/sessions/{session_id}", delete_session, needs="forget", tag="sessions", answer_headers=[DELETED],
        problems=WRITE_PROBLEMS,
    ),
    Route(
        "PUT", "/sessions/{session_id}/visibility", put_visibility, needs="write", tag="sessions", request=[VisibilityWanted],
        representation=SessionView, request_headers=["Prefer"], problems=["quota_reached", *WRITE_PROBLEMS],
        owner_in_query=True, example={"visibility": "Shared"},
    ),
)  # fmt: skip
