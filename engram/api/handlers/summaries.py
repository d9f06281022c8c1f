"""Summaries of the older parts of long conversations: listed, and requested."""

from collections.abc import Sequence
from typing import Annotated, Literal

import msgspec
from msgspec import Meta, Struct

from engram.api.handlers.sessions import require_session
from engram.api.http.cursors import decode_cursor, encode_cursor
from engram.api.http.responses import Reply, json_reply
from engram.api.query_params import AsOfPageQuery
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


_consolidate_decoder = msgspec.json.Decoder(Consolidate)


class Consolidation(Struct, kw_only=True):
    """A session is being summarized."""

    status: Annotated[Literal["consolidation enqueued"], Meta(description="the work continues in the background")]
    messages: Annotated[int, Meta(ge=1, description="how many messages are to be summarized, as of now")]


async def list_summaries(context: QueryContext[AsOfPageQuery]) -> Reply:
    """List a session's summaries in the order of the conversation, or in reverse."""
    session = await require_session(context, context.path_params[0])
    limit, cursor, descending = context.query.limit, context.query.cursor, context.query.order == "desc"
    list_key = (
        "summaries",
        session.session_key,
        descending,
        *(() if not context.memory.is_past else (context.read_index,)),
    )
    rows = await context.memory.summaries(
        session,
        after=None if cursor is None else decode_cursor(cursor, list_key),
        limit=limit + 1,
        descending=descending,
    )
    next_cursor = encode_cursor(rows[limit - 1].first_ordinal, list_key) if len(rows) > limit else None
    ids = await context.memory.summarized_message_ids(session, rows[:limit])
    views = [
        view_summary(row, message_ids) for row, message_ids in zip(rows, ids, strict=False) if message_ids
    ]  # none: deleted since the rows were read
    return json_reply(SummaryList(summaries=views, next_cursor=next_cursor))


async def consolidate(context: RequestContext) -> Reply:
    """Summarize the older part of a conversation now, without waiting until it is long enough.

    The newest messages are never summarized; a session that has no others is 409 `nothing_to_summarize`. The new
    summary's `created_at_index` is above the response's `Engram-Index`. If summarizing fails for good, the session's
    `abandoned` says so, and its history says why. If the leader is replaced or restarted meanwhile, send the request
    again.
    """
    worker = context.node.consolidation_worker
    if worker is None:
        raise ConflictError("this node does not summarize: SUMMARIZER is off", code="summarizer_off")
    body = await context.read_optional_body(_consolidate_decoder) or Consolidate()
    messages = await worker.request_summary(
        await require_session(context, context.path_params[0]), resummarize=body.again
    )
    return json_reply(Consolidation(status="consolidation enqueued", messages=messages), is_accepted=True)


ROUTES: Sequence[Route] = (
    Route(
        "GET", "/sessions/{session_id}/summaries", list_summaries, needs="read", tag="memory", response=SummaryList,
        problems=["invalid_cursor", "session_not_found", *READ_PROBLEMS],
    ),
    Route(
        "POST", "/sessions/{session_id}/consolidate", consolidate, needs="write", tag="memory", response=Consolidation, runs_in_background=True,
        request=[Consolidate], body_required=False, owner_in_query=True,
        problems=["session_not_found", "nothing_to_summarize", "summarizer_off", "overloaded", "not_ready"],
    ),
)  # fmt: skip
