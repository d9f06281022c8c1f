"""Handlers that search messages, in one session or in all sessions of an owner. They only read."""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import NamedTuple

import msgspec

from engram.api.handlers.context import parse_owner
from engram.api.handlers.message_filters import parse_message_filter
from engram.api.handlers.recalls import record_recall
from engram.api.http.responses import Reply, json_reply
from engram.api.http.times import format_time, parse_time, parse_utc_offset
from engram.api.query_params import AsOfQuery
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import READ_PROBLEMS, Route
from engram.api.schemas.resources import DEFAULT_TOP_K, HitView, OwnersQuery, SearchQuery, SearchResults
from engram.errors import InvalidError
from engram.limits import ResponseSizeLimiter, check_text
from engram.projections.primary.rows import SessionRow
from engram.recall.context.reader import ContextOwner, Scope
from engram.recall.ranking.filters import Condition
from engram.recall.ranking.query_vectors import QUERY_CHARS_MAX
from engram.recall.search_types import SearchHit, SearchRequest
from engram.recall.text.date_parsing import infer_utc_offset_min, may_mention_time

RECENT_MESSAGES = 20
"""Messages that are searched for the user's offset from UTC."""

_session_query_decoder = msgspec.json.Decoder(SearchQuery)
_owner_query_decoder = msgspec.json.Decoder(OwnersQuery)


async def search(context: QueryContext[AsOfQuery]) -> Reply:
    """Search a session for the messages that match a query best; an unknown session has none.

    No language has to be set, and times in the query ("3 days ago", "im Mai") are understood. The assistant's messages
    rank lower than the user's, unless the query asks what the assistant said.

    A message that was repeated four times or more, possibly with other numbers in it, is found once: the latest one,
    with its count in `times`. A query that names a number finds the message with that number.
    """
    body = await context.read_body(_session_query_decoder)
    parsed = await _parse_search(context, body)
    scope = await _sessions_in_scope(context, context.path_params[0], body.scope or "session")
    return await _run_search(context, parsed, scope, partial(_session_utc_offset_min, context))


async def search_of_owner(context: QueryContext[AsOfQuery]) -> Reply:
    """Search all sessions of a user or an agent, or of everybody, for the messages that match a query best.

    Ranking is that of a session's search. A single session is always searched whole, but a wider scope ranks at most
    200 000 messages in 2 000 sessions, and counts the rest in `sessions_left_out`. Sessions are then chosen in this
    order:

    1. For a context with `scope=agent` over more than 2 000 sessions: up to 192 of its own user.
    2. Those in which LanceDB's indexes find the query's words or vector: up to half of the messages, and 96 sessions if
       the scope has more than 2 000.
    3. Those with messages that LanceDB does not hold yet.
    4. Those that changed last; in a scope of more than 2 000 sessions, until 192 are chosen.

    Only the latest sessions are chosen with `as_of`, and while LanceDB is unavailable, is busy for two seconds, has no
    vectors of this model, or has over 250 000 rows and no index yet. Word statistics are those of the chosen sessions.

    Sessions that a filter allows by `session_id`, `agent_id` and `user_id` are chosen first. LanceDB applies the
    conditions that must all hold and that are bounds on the time, or `eq` or `in` on those three fields, `role` or
    `name`. It has no metadata: such a filter finds only messages in sessions that were chosen for another reason.
    """
    body = await context.read_body(_owner_query_decoder)
    owner = _parse_search_owner(body)
    parsed = await _parse_search(context, body)
    scope = await context.memory.search_scope(agent_id=owner.agent_id, user_id=owner.user_id)
    return await _run_search(context, parsed, scope, partial(context.memory.latest_utc_offset_min, scope))


class _ParsedSearch(NamedTuple):
    """A validated search request."""

    body: SearchQuery | OwnersQuery
    now_ms: int
    where: Condition | None


async def _parse_search(context: RequestContext, body: SearchQuery | OwnersQuery) -> _ParsedSearch:
    check_text("query", body.query)
    now_ms = await context.memory.now_ms() if body.now is None else parse_time("now", body.now)
    return _ParsedSearch(body, now_ms, parse_message_filter(body.filter))


async def _run_search(
    context: RequestContext,
    parsed: _ParsedSearch,
    scope: Sequence[SessionRow],
    get_latest_offset: Callable[[], Awaitable[int]],
) -> Reply:
    body, now_ms, where = parsed
    started_s = context.node.clock.monotonic_s()
    result = await context.memory.search(
        scope,
        SearchRequest(
            body.query.lstrip()[:QUERY_CHARS_MAX],
            top_k=body.top_k or DEFAULT_TOP_K,
            now_ms=now_ms,
            utc_offset_min=await _resolve_utc_offset_min(body, get_latest_offset),
            min_score=body.min_score,
            where=where,
            explain=bool(body.explain),
            include_repeats=bool(body.repeats),
            relevant_only=bool(body.relevant_only),
            rerank=body.rerank is not False,
            response_size=ResponseSizeLimiter("use a lower `top_k`"),
        ),
    )
    results = [_view_hit(hit) for hit in result.hits]
    record_recall(
        context, "search", body, session_id=context.path_params[0] if context.path_params else None, now_ms=now_ms, index=context.read_index,
        tokens=None, results=len(results), took_s=context.node.clock.monotonic_s() - started_s, has_session=bool(scope),
    )  # fmt: skip
    return json_reply(
        SearchResults(
            results=results,
            degraded=result.degraded,
            sessions_left_out=result.sessions_left_out,
            explain=result.explained,
        )
    )


async def _resolve_utc_offset_min(
    body: SearchQuery | OwnersQuery, get_latest_offset: Callable[[], Awaitable[int]]
) -> int:
    """Return the client's offset from UTC in minutes: that of `now`, else that of the latest message."""
    utc_offset_min = None if body.now is None else parse_utc_offset(body.now)
    if utc_offset_min is not None or not may_mention_time(body.query):
        return utc_offset_min or 0
    return await get_latest_offset()


async def _session_utc_offset_min(context: RequestContext) -> int:
    conversation = await context.memory.conversation(context.path_params[0], RECENT_MESSAGES)
    return 0 if conversation is None else infer_utc_offset_min([*conversation.earlier_question, *conversation.recent])


def _parse_search_owner(body: OwnersQuery) -> ContextOwner:
    """Return whose sessions to search. `everybody` must be explicit: a client that omits the user must not get all sessions."""
    if not body.everybody:
        return parse_owner(body.user_id, body.agent_id)
    if body.user_id is not None or body.agent_id is not None:
        raise InvalidError("everybody is true, and there is a user_id or agent_id, too; it takes one or the other")
    return ContextOwner()


async def _sessions_in_scope(context: RequestContext, session_id: str, scope: Scope) -> Sequence[SessionRow]:
    session = await context.memory.session(session_id)
    if session is None:
        return ()
    if scope == "agent" and session.agent_id is not None:
        return await context.memory.search_scope(agent_id=session.agent_id)
    if scope == "user" and session.user_id is not None:
        return await context.memory.search_scope(user_id=session.user_id)
    return (session,)


def _view_hit(hit: SearchHit) -> HitView:
    message = hit.message
    return HitView(
        text=message.text,
        score=hit.score,
        id=message.message_id,
        session_id=hit.session.session_id,
        role=message.role,
        timestamp=format_time(message.when_ms),
        index=message.log_index,
        times=hit.repeat_count,
        explain=hit.explained,
    )


ROUTES: Sequence[Route] = (
    Route(
        "POST", "/search", search_of_owner, needs="read", tag="memory", request=[OwnersQuery], response=SearchResults, on_any_node=True,
        problems=["answer_too_large", *READ_PROBLEMS], example={"query": "where does Ann live?", "user_id": "ann"},
    ),
    Route(
        "POST", "/sessions/{session_id}/search", search, needs="read", tag="memory", request=[SearchQuery], response=SearchResults,
        on_any_node=True, problems=["answer_too_large", *READ_PROBLEMS],
        example={"query": "where does Ann live?", "top_k": 5},
    ),
)  # fmt: skip
