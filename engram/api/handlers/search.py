"""Handlers that search messages, in one session or in all sessions of an owner. They only read."""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import NamedTuple

import msgspec

from engram.api.handlers.context import parse_owner
from engram.api.handlers.message_filters import condition_of
from engram.api.handlers.recalls import note
from engram.api.http.responses import Reply, json_reply
from engram.api.http.times import format_time, parse_offset, parse_time
from engram.api.query_params import PastQuery
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import READ_PROBLEMS, Route
from engram.api.schemas.resources import TOP_K, HitView, OwnersQuery, SearchQuery, SearchResults
from engram.errors import InvalidError
from engram.limits import AnswerSize, check_text
from engram.projections.primary.rows import SessionRow
from engram.recall.context.reader import Owner, Scope
from engram.recall.ranking.filters import Condition
from engram.recall.ranking.query_vectors import QUERY_CHARS_MAX
from engram.recall.search_types import Hit, SearchRequest
from engram.recall.text.date_parsing import names_time, utc_offset_minutes

RECENT_MESSAGES = 20
"""Messages that are searched for the user's offset from UTC."""

_search_query = msgspec.json.Decoder(SearchQuery)
_owners_query = msgspec.json.Decoder(OwnersQuery)


async def search(call: QueryContext[PastQuery]) -> Reply:
    """Search a session for the messages that match a query best; an unknown session has none."""
    wanted = await call.body(_search_query)
    sought = await _checked(call, wanted)
    scope = await _scope(call, call.segments[0], wanted.scope or "session")
    return await _search(call, sought, scope, partial(_ahead_in_session, call))


async def search_of_owner(call: QueryContext[PastQuery]) -> Reply:
    """Search all sessions of a user or an agent, or of everybody, for the messages that match a query best."""
    wanted = await call.body(_owners_query)
    owner = _whose(wanted)
    sought = await _checked(call, wanted)
    scope = await call.memory.scope(agent_id=owner.agent_id, user_id=owner.user_id)
    return await _search(call, sought, scope, partial(call.memory.minutes_ahead_in, scope))


class _Sought(NamedTuple):
    """A validated search request."""

    wanted: SearchQuery | OwnersQuery
    now_ms: int
    where: Condition | None


async def _checked(call: RequestContext, wanted: SearchQuery | OwnersQuery) -> _Sought:
    check_text("query", wanted.query)
    now_ms = await call.memory.now_ms() if wanted.now is None else parse_time("now", wanted.now)
    return _Sought(wanted, now_ms, condition_of(wanted.filter))


async def _search(
    call: RequestContext, sought: _Sought, scope: Sequence[SessionRow], ahead_min: Callable[[], Awaitable[int]]
) -> Reply:
    wanted, now_ms, where = sought
    started_s = call.node.clock.monotonic_s()
    found = await call.memory.search(
        scope,
        SearchRequest(
            wanted.query.lstrip()[:QUERY_CHARS_MAX],
            top_k=wanted.top_k or TOP_K,
            now_ms=now_ms,
            ahead_min=await _ahead_min(wanted, ahead_min),
            min_score=wanted.min_score,
            where=where,
            explain=bool(wanted.explain),
            repeats=bool(wanted.repeats),
            relevant_only=bool(wanted.relevant_only),
            rerank=wanted.rerank is not False,
            answer_size=AnswerSize("use a lower `top_k`"),
        ),
    )
    results = [_view(hit) for hit in found.hits]
    note(
        call, "search", wanted, session_id=call.segments[0] if call.segments else None, now_ms=now_ms, index=call.read_index,
        tokens=None, results=len(results), took_s=call.node.clock.monotonic_s() - started_s, has_session=bool(scope),
    )  # fmt: skip
    return json_reply(
        SearchResults(
            results=results,
            degraded=found.degraded,
            sessions_left_out=found.sessions_left_out,
            explain=found.explained,
        )
    )


async def _ahead_min(wanted: SearchQuery | OwnersQuery, told_last: Callable[[], Awaitable[int]]) -> int:
    """Return the client's offset from UTC in minutes: that of `now`, else that of the latest message."""
    told = None if wanted.now is None else parse_offset(wanted.now)
    if told is not None or not names_time(wanted.query):
        return told or 0
    return await told_last()


async def _ahead_in_session(call: RequestContext) -> int:
    known = await call.memory.conversation(call.segments[0], RECENT_MESSAGES)
    return 0 if known is None else utc_offset_minutes([*known.asked, *known.recent])


def _whose(wanted: OwnersQuery) -> Owner:
    """Return whose sessions to search. `everybody` must be explicit: a client that omits the user must not get all sessions."""
    if not wanted.everybody:
        return parse_owner(wanted.user_id, wanted.agent_id)
    if wanted.user_id is not None or wanted.agent_id is not None:
        raise InvalidError("everybody is true, and there is a user_id or agent_id, too; it takes one or the other")
    return Owner()


async def _scope(call: RequestContext, session_id: str, scope: Scope) -> Sequence[SessionRow]:
    session = await call.memory.session(session_id)
    if session is None:
        return ()
    if scope == "agent" and session.agent_id is not None:
        return await call.memory.scope(agent_id=session.agent_id)
    if scope == "user" and session.user_id is not None:
        return await call.memory.scope(user_id=session.user_id)
    return (session,)


def _view(hit: Hit) -> HitView:
    message = hit.message
    return HitView(
        text=message.text,
        score=hit.score,
        id=message.message_id,
        session_id=hit.session.session_id,
        role=message.role,
        timestamp=format_time(message.when_ms),
        index=message.log_index,
        times=hit.times,
        explain=hit.explained,
    )


ROUTES: Sequence[Route] = (
    Route(
        "POST", "/search", search_of_owner, needs="read", tag="memory", request=[OwnersQuery], answer=SearchResults, anywhere=True,
        problems=["answer_too_large", *READ_PROBLEMS], example={"query": "where does Ann live?", "user_id": "ann"},
    ),
    Route(
        "POST", "/sessions/{session_id}/search", search, needs="read", tag="memory", request=[SearchQuery], answer=SearchResults,
        anywhere=True, problems=["answer_too_large", *READ_PROBLEMS],
        example={"query": "where does Ann live?", "top_k": 5},
    ),
)  # fmt: skip
