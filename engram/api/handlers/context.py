"""Handlers that build a prompt context within a token budget, for a session or for an owner. They only read."""

from collections.abc import Sequence
from typing import Annotated

import msgspec
from msgspec import Meta

from engram.api.handlers.recalls import note
from engram.api.http.parameters import Time, Words
from engram.api.http.responses import Reply, json_reply
from engram.api.http.times import parse_offset, parse_time
from engram.api.query_params import OfAgent, OfUser, PastQuery
from engram.api.request_context import QueryContext
from engram.api.route import READ_PROBLEMS, Route
from engram.errors import InvalidError
from engram.limits import check_id
from engram.recall.context.reader import ContextRequest, Owner, Scope
from engram.recall.context.response import Context, ContextFormat


class ContextQuery(PastQuery, frozen=True, kw_only=True):
    """The parameters of a context."""

    max_tokens: Annotated[int, Meta(ge=0, le=1_000_000, description="The budget, in cl100k_base tokens.")] = 8000
    similarity_threshold: (
        Annotated[float, Meta(ge=-1, le=1, description="Omit memories with a lower cosine similarity.")] | None
    ) = None
    long_term_top_k: Annotated[
        int, Meta(ge=0, le=200, description="Most memories to include. If omitted: as many as are relevant and fit.")
    ] = 10
    query: Annotated[Words, Meta(description="What to recall; by default the last user message.")] | None = None
    now: (
        Annotated[
            Time,
            Meta(description="What `last week` in the query is relative to; else the clock."),
        ]
        | None
    ) = None
    today: (
        Annotated[bool, Meta(description="Adds the weekday and date. Default: true if `now` is given without `as_of`.")]
        | None
    ) = None
    explain: Annotated[
        bool, Meta(description="Explains why each memory is included, with its score and similarity.")
    ] = False
    format: Annotated[ContextFormat, Meta(description="Adds `messages` for a model's API.")] = "text"
    rerank: Annotated[bool, Meta(description="False: without the node's reranker, which takes time.")] = True


class SessionContextQuery(ContextQuery, frozen=True, kw_only=True):
    """The parameters of a session's context."""

    scope: Annotated[Scope, Meta(description="Whose sessions memories come from.")] = "session"


class OwnerContextQuery(ContextQuery, frozen=True, kw_only=True):
    """The parameters of a user's or an agent's context."""

    agent_id: OfAgent | None = None
    user_id: OfUser | None = None


async def get_context(call: QueryContext[SessionContextQuery]) -> Reply:
    """Return the context for a session: its most relevant memories, within an exact token budget."""
    return await _context(call, call.segments[0], call.query.scope)


async def get_context_of_owner(call: QueryContext[OwnerContextQuery]) -> Reply:
    """Return a context from all sessions of a user or an agent, for a conversation that has not begun."""
    owner = parse_owner(call.query.user_id, call.query.agent_id)
    return await _context(call, owner, "agent" if owner.user_id is None else "user")


async def _context(call: QueryContext[ContextQuery], of: str | Owner, scope: Scope) -> Reply:
    metrics, clock, query = call.node.metrics, call.node.clock, call.query
    metrics.memory_context_requests_total.inc()
    started_s = clock.monotonic_s()
    now_ms = await call.memory.now_ms() if query.now is None else parse_time("now", query.now)
    if query.today is None and query.now is not None and query.as_of is None:
        # A recall is repeated with `now` and `as_of`, so its parameters have to say that it had the date.
        query = msgspec.structs.replace(query, today=True)
    context = await call.memory.context(
        ContextRequest(
            of,
            query.max_tokens,
            query=query.query,
            now_ms=now_ms,
            ahead_min=None if query.now is None else parse_offset(query.now),
            similarity_threshold=query.similarity_threshold,
            long_term_top_k=query.long_term_top_k if "long_term_top_k" in call.request.query_string else None,
            scope=scope,
            format=query.format,
            explain=query.explain,
            rerank=query.rerank,
            states_date=bool(query.today),
        )
    )
    took_s = clock.monotonic_s() - started_s
    metrics.made_context(took_s)
    note(
        call, "context", query, session_id=of if isinstance(of, str) else None, now_ms=now_ms, index=context.index,
        tokens=context.tokens, results=sum(len(part.items) for part in context.sections), took_s=took_s,
    )  # fmt: skip
    return json_reply(context if query.explain else _unexplained(context), log_index=context.index)


def parse_owner(user_id: str | None, agent_id: str | None) -> Owner:
    """Return the owner that a request names.

    Raises:
        InvalidError: Both ids are missing, or one is malformed.
    """
    if user_id is None and agent_id is None:
        raise InvalidError("user_id and agent_id are missing; it takes at least one of them")
    for name, value in (("user_id", user_id), ("agent_id", agent_id)):
        if value is not None:
            check_id(name, value)
    return Owner(user_id, agent_id)


def _unexplained(context: Context) -> Context:
    """Return the context without the scores of its memories."""
    sections = [
        msgspec.structs.replace(
            part, items=[msgspec.structs.replace(item, score=None, similarity=None) for item in part.items]
        )
        if part.name == "memories"
        else part
        for part in context.sections
    ]
    return msgspec.structs.replace(context, sections=sections)


ROUTES: Sequence[Route] = (
    Route(
        "GET", "/sessions/{session_id}/context", get_context, needs="read", tag="memory", answer=Context,
        problems=["session_not_found", *READ_PROBLEMS],
    ),
    Route("GET", "/context", get_context_of_owner, needs="read", tag="memory", answer=Context, problems=READ_PROBLEMS),
)  # fmt: skip
