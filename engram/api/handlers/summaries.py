"""Summaries of the older parts of long conversations: listed, and requested."""

from collections.abc import Sequence
from typing import Annotated, Literal

import msgspec
from msgspec import Meta, Struct

from engram.api.handlers.sessions import find_session
from engram.api.http.cursors import read_cursor, write_cursor
from engram.api.http.responses import Reply, json_reply
from engram.api.query_params import PastPageQuery
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import READ_PROBLEMS, Route
from engram.api.schemas.resources import SummaryList
from engram.api.schemas.views import view_summary
from engram.errors import ConflictError


class Consolidate(Struct, kw_only=True, forbid_unknown_fields=True):
    """How to summarize."""

    again: Annotated[
        bool,
        Meta(description="Also replace the existing summaries, as after a change of the summarizer."),
    ] = False


_wanted = msgspec.json.Decoder(Consolidate)


class Consolidation(Struct, kw_only=True):
    """A session is being summarized."""

    status: Literal["consolidation enqueued"]
    messages: Annotated[int, Meta(ge=1, description="how many messages are to be summarized, as of now")]


async def list_summaries(call: QueryContext[PastPageQuery]) -> Reply:
    """List a session's summaries in the order of the conversation, or in reverse."""
    session = await find_session(call, call.segments[0])
    limit, cursor, descending = call.query.limit, call.query.cursor, call.query.order == "desc"
    of = ("summaries", session.session_key, descending, *(() if not call.memory.is_past else (call.read_index,)))
    rows = await call.memory.summaries(
        session,
        after=None if cursor is None else read_cursor(cursor, of),
        limit=limit + 1,
        descending=descending,
    )
    more = write_cursor(rows[limit - 1].first_ordinal, of) if len(rows) > limit else None
    ids = await call.memory.summarized_ids(session, rows[:limit])
    views = [
        view_summary(row, of_row) for row, of_row in zip(rows, ids, strict=False) if of_row
    ]  # none: deleted since the rows were read
    return json_reply(SummaryList(summaries=views, next_cursor=more))


async def consolidate(call: RequestContext) -> Reply:
    """Summarize the older part of a conversation now, without waiting until it is long enough."""
    consolidates = call.node.consolidates
    if consolidates is None:
        raise ConflictError("this node does not summarize: SUMMARIZER is off", code="summarizer_off")
    wanted = await call.body_if_any(_wanted) or Consolidate()
    messages = await consolidates.ask(await find_session(call, call.segments[0]), again=wanted.again)
    return json_reply(Consolidation(status="consolidation enqueued", messages=messages), is_begun=True)


ROUTES: Sequence[Route] = (
    Route(
        "GET", "/sessions/{session_id}/summaries", list_summaries, needs="read", tag="memory", answer=SummaryList,
        problems=["invalid_cursor", "session_not_found", *READ_PROBLEMS],
    ),
    Route(
        "POST", "/sessions/{session_id}/consolidate", consolidate, needs="write", tag="memory", answer=Consolidation, begins=True,
        request=[Consolidate], body_required=False, owner_in_query=True,
        problems=["session_not_found", "nothing_to_summarize", "summarizer_off", "overloaded", "not_ready"],
    ),
)  # fmt: skip
