"""Handlers that search memory, in one session or in all sessions of an owner. They only read."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Sequence
from datetime import UTC, tzinfo
from functools import partial
from typing import Final, NamedTuple

import msgspec

from engram.api.handlers.context import apply_path_user, parse_owner
from engram.api.handlers.message_filters import parse_message_filter
from engram.api.handlers.recalls import record_recall
from engram.api.http.responses import Reply, json_reply
from engram.api.http.times import format_time, parse_fixed_zone, parse_time
from engram.api.memory.reads import SearchScope
from engram.api.query_params import AsOfQuery
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import READ_PROBLEMS, Route
from engram.api.schemas.files import FilesQuery
from engram.api.schemas.resources import (
    DEFAULT_TOP_K,
    PASSAGE_CHARACTERS,
    HitSource,
    HitView,
    OwnersQuery,
    SearchQuery,
    SearchResults,
)
from engram.errors import InvalidError
from engram.limits import ResponseSizeLimiter, check_id, check_text
from engram.projections.primary.recall_scope import AskingChat
from engram.projections.primary.rows import SessionRow
from engram.projections.primary.wide_scope import narrow_scope
from engram.recall.context.layout.passage_extraction import PassageFinder
from engram.recall.context.request import ContextOwner, Scope
from engram.recall.files.selection import FileScope
from engram.recall.hits.search_types import MemoryKind, Passage, SearchHit, SearchRequest
from engram.recall.ranking.filters import Condition, needs_labels
from engram.recall.ranking.query_vectors import QUERY_CHARS_MAX
from engram.recall.text.times.parsing import may_mention_time

RECENT_MESSAGES = 20
"""Messages that are searched for the user's offset from UTC."""

DEFAULT_KINDS: Final[Sequence[MemoryKind]] = ("messages",)
UNLABELLED_KINDS: Final = frozenset[MemoryKind]({"facts", "statements", "files"})

INLINE_CHARACTERS_MAX: Final = 64_000
"""Finding the passages in so many takes about 2 ms; in more they are found in a thread."""

_session_query_decoder = msgspec.json.Decoder(SearchQuery)
_files_query_decoder = msgspec.json.Decoder(FilesQuery)
_owner_query_decoder = msgspec.json.Decoder(OwnersQuery)


async def search(context: QueryContext[AsOfQuery]) -> Reply:
    """Search a session for the messages that match a query best; an unknown session has none.

    No language has to be set, and times in the query ("3 days ago", "im Mai") are understood. The assistant's messages
    rank lower than the user's, unless the query asks what the assistant said.

    A message that was repeated four times or more, possibly with other numbers in it, is found once: the latest one,
    with its count in `times`. Different users do not repeat one another. A query that names a number finds the message with that number.

    With `kinds`, the pinned facts, clients' statements and notes of the same sessions are ranked together with the
    messages, and so are the facts and statements about the session's user, and the files of its user and agent.
    """
    body = await context.read_body(_session_query_decoder)
    parsed = await _parse_search(context, body)
    scope = await _read_session_scope(context, context.path_params[0], body.scope or "session")
    return await _run_search(context, parsed, scope, partial(_infer_session_time_zone, context))


async def search_of_owner(context: QueryContext[AsOfQuery]) -> Reply:
    """Search all sessions of a user or an agent, or of everybody, for the messages that match a query best.

    Ranking is that of a session's search. A single session is always searched whole, but a wider scope ranks at most
    200 000 messages in 2 000 sessions, or in 20 000 of one user. It counts the rest in `sessions_left_out`. Sessions are
    then chosen in this order:

    1. For a context with `scope=agent` over more than 2 000 sessions: up to 192 of its own user.
    2. Those in which LanceDB finds the query's words or vector, among the messages that pass the whole filter.
    3. Those with messages that LanceDB does not hold yet.
    4. With a filter, in a scope of more than 2 000 sessions: a random sample, by which the word statistics of the whole
       scope are estimated. Otherwise they are those of the chosen sessions.
    5. Those that changed last; in a scope of more than 2 000 sessions, until 192 are chosen.

    With `kinds`, the pinned facts, clients' statements and notes of the same sessions are searched too, and the facts
    and statements about the user of `user_id`, or about everybody. Beyond 2 000 sessions, 2 000 users or 50 000 of these
    items, LanceDB chooses their sessions in the same way, and `sessions_left_out` is the larger of the two counts.
    One session with more than 50 000 is refused (`scope_too_wide`).
    Files are those of `user_id` and of `agent_id`; they cannot be searched for everybody.

    The result is `degraded` if LanceDB could not search the whole scope: for such items with `as_of`, and while it is unavailable, is busy
    for two seconds, is being refilled, has no vectors of this model, or has over 250 000 rows without an index. It is
    also `degraded` if the chosen sessions have fewer than `top_k` hits and others may have more, or if users were left out
    but no session.
    """
    return await _search_owner(context, await context.read_body(_owner_query_decoder))


async def search_of_user(context: QueryContext[AsOfQuery]) -> Reply:
    """Search all sessions of a user, as `POST /search` does with that `user_id`."""
    return await _search_owner(context, apply_path_user(context, await context.read_body(_owner_query_decoder)))


async def _search_owner(context: RequestContext, body: OwnersQuery) -> Reply:
    owner = _parse_search_owner(body)
    parsed = await _parse_search(context, body)
    sessions = await context.memory.search_scope(agent_id=owner.agent_id, user_id=owner.user_id)
    if body.project is not None:
        sessions = narrow_scope(sessions, lambda row: row.project == body.project)
    scope = SearchScope(
        sessions, owner.user_id, is_everybody=bool(body.everybody), agent_id=owner.agent_id, project=body.project
    )
    return await _run_search(
        context, parsed, scope, partial(context.memory.infer_owner_time_zone, body.user_id, sessions)
    )


async def search_files(context: QueryContext[AsOfQuery]) -> Reply:
    """Search the files of a user, an agent or both for the passages that match a query best, however well that is.

    This is a short form of `POST /search` with `kinds: ["files"]`.
    """
    files_query = await context.read_body(_files_query_decoder)
    owner = parse_owner(files_query.user_id, files_query.agent_id)
    parsed = await _parse_search(context, OwnersQuery(**msgspec.structs.asdict(files_query), kinds=["files"]))
    scope = SearchScope((), owner.user_id, agent_id=owner.agent_id, project=files_query.project)
    return await _run_search(context, parsed, scope, partial(context.memory.infer_owner_time_zone, None, ()))


class _ParsedSearch(NamedTuple):
    """A validated search request."""

    body: SearchQuery | OwnersQuery
    now_ms: int
    where: Condition | None
    kinds: Collection[MemoryKind]


async def _parse_search(context: RequestContext, body: SearchQuery | OwnersQuery) -> _ParsedSearch:
    check_text("query", body.query)
    if isinstance(body, OwnersQuery) and body.project is not None:
        check_id("project", body.project)
    now_ms = await context.memory.now_ms() if body.now is None else parse_time("now", body.now)
    where, kinds = parse_message_filter(body.filter), body.kinds or DEFAULT_KINDS
    if where is not None and needs_labels(where) and (unlabelled := sorted(UNLABELLED_KINDS.intersection(kinds))):
        raise InvalidError(
            f"filter has a condition on role, name or metadata, which {' and '.join(unlabelled)} do not have:"
            " take them out of kinds, or filter only by timestamp, session_id, user_id and agent_id",
            code="unsupported_filter",
        )
    return _ParsedSearch(body, now_ms, where, kinds)


async def _run_search(
    context: RequestContext,
    parsed: _ParsedSearch,
    scope: SearchScope,
    infer_time_zone: Callable[[], Awaitable[tzinfo]],
) -> Reply:
    body, now_ms, where, kinds = parsed
    started_s = context.node.clock.monotonic_s()
    query = body.query.lstrip()[:QUERY_CHARS_MAX]
    request = SearchRequest(
        query,
        top_k=body.top_k or DEFAULT_TOP_K,
        now_ms=now_ms,
        time_zone=await _resolve_time_zone(body, infer_time_zone),
        min_score=body.min_score,
        where=where,
        explain=bool(body.explain),
        include_repeats=bool(body.repeats),
        relevant_only=bool(body.relevant_only),
        rerank=body.rerank is not False,
        response_size=ResponseSizeLimiter("use a lower `top_k`"),
        keys=await context.memory.search_keys(scope),
    )
    request, are_files_missing = (
        (request, False) if kinds is DEFAULT_KINDS else await _add_lines(context, parsed, scope, request)
    )
    result = await context.memory.search(scope.sessions if "messages" in kinds else (), request)
    characters = sum([len(hit.message.text) for hit in result.hits])
    if characters <= INLINE_CHARACTERS_MAX:
        results = _view_hits(result.hits, query, characters)
    else:
        results = await asyncio.to_thread(_view_hits, result.hits, query, characters)
    await record_recall(
        context, "search", body, session_id=context.path_params[0] if isinstance(body, SearchQuery) else None, now_ms=now_ms,
        index=context.read_index, tokens=None, results=len(results), took_s=context.node.clock.monotonic_s() - started_s,
    )  # fmt: skip
    return json_reply(
        SearchResults(
            results=results,
            degraded=result.degraded or are_files_missing,
            sessions_left_out=result.sessions_left_out,
            explain=result.explained,
        )
    )


async def _add_lines(
    context: RequestContext, parsed: _ParsedSearch, scope: SearchScope, request: SearchRequest
) -> tuple[SearchRequest, bool]:
    """Return the request with what is searched besides messages, and whether files are missing from it."""
    request = await context.memory.add_lines(scope, request, parsed.kinds, include_history=bool(parsed.body.history))
    files = await context.memory.file_passages(scope) if "files" in parsed.kinds else FileScope()
    return request._replace(lines=[*request.lines, *files.lines]), files.degraded


async def _resolve_time_zone(
    body: SearchQuery | OwnersQuery, infer_time_zone: Callable[[], Awaitable[tzinfo]]
) -> tzinfo:
    """Return the client's time zone: that of `now`, else that of the latest message."""
    time_zone = parse_fixed_zone(body.now)
    if time_zone is not None or not may_mention_time(body.query):
        return time_zone or UTC
    return await infer_time_zone()


async def _infer_session_time_zone(context: RequestContext) -> tzinfo:
    conversation = await context.memory.conversation(context.path_params[0], RECENT_MESSAGES)
    return UTC if conversation is None else await context.memory.infer_time_zone(conversation)


def _parse_search_owner(body: OwnersQuery) -> ContextOwner:
    """Return whose sessions to search. `everybody` must be explicit: a client that omits the user must not get all sessions."""
    if not body.everybody:
        return parse_owner(body.user_id, body.agent_id)
    if body.user_id is not None or body.agent_id is not None:
        raise InvalidError("everybody is true, and there is a user_id or agent_id, too; it takes one or the other")
    return ContextOwner()


async def _read_session_scope(context: RequestContext, session_id: str, scope: Scope) -> SearchScope:
    session = await context.memory.session(session_id)
    if session is None:
        return SearchScope(())
    sessions: Sequence[SessionRow] = (session,)
    if scope == "agent" and session.agent_id is not None:
        sessions = await context.memory.search_scope(agent_id=session.agent_id)
    elif scope == "user" and session.user_id is not None:
        sessions = await context.memory.search_scope(user_id=session.user_id)
    sessions = narrow_scope(sessions, AskingChat.of_session(session).may_recall)
    return SearchScope(
        sessions, session.user_id, conversation=session, agent_id=session.agent_id, project=session.project
    )


def _view_hits(hits: Sequence[SearchHit], query: str, characters: int) -> list[HitView]:
    """`characters` is the length of all their texts."""
    views = list(map(_view_hit, hits))
    if characters > PASSAGE_CHARACTERS:
        finder = PassageFinder(query, searched_characters_max=characters)
        for view in views:
            if len(view.text) > PASSAGE_CHARACTERS:
                view.passage = finder.extract_passage(view.text, PASSAGE_CHARACTERS)
    return views


def _view_hit(hit: SearchHit) -> HitView:
    message, session, line = hit.message, hit.session, hit.line
    source = HitSource(
        user_id=session.user_id,
        agent_id=session.agent_id,
        project=session.project,
        session_id=session.session_id or None,
        message_id=message.message_id,
    )
    view = HitView(
        text=message.text,
        score=hit.score,
        id=message.message_id,
        session_id=session.session_id,
        role=message.role,
        timestamp=format_time(message.when_ms),
        index=message.log_index,
        kind="messages",
        source=source,
        metadata=message.metadata,
    )
    # Assigned, because each keyword of a struct is looked up among all of its fields.
    view.times, view.explain = hit.repeat_count, hit.explained
    view.private = message.private
    view.call = hit.call
    view.name = message.name
    if line is not None:
        source.session_id, source.message_id = line.source_session_id or source.session_id, line.message_id
        view.kind, view.current = line.kind, line.is_current
        view.valid_to = None if line.valid_to_ms is None else format_time(line.valid_to_ms)
        if isinstance(line, Passage):
            view.file, view.page, view.heading = line.file, line.page, line.heading
            view.headings = list(line.headings) or None
    return view


ROUTES: Sequence[Route] = (
    Route(
        "POST", "/search", search_of_owner, needs="read", tag="memory", request=[OwnersQuery], response=SearchResults, on_any_node=True,
        problems=["scope_too_wide", "unsupported_filter", "answer_too_large", *READ_PROBLEMS], example={"query": "where does Ann live?", "user_id": "ann"},
    ),
    Route(
        "POST", "/users/{user_id}/search", search_of_user, needs="read", tag="memory", request=[OwnersQuery], response=SearchResults,
        on_any_node=True, problems=["scope_too_wide", "unsupported_filter", "answer_too_large", *READ_PROBLEMS],
        example={"query": "where does Ann live?", "top_k": 5},
    ),
    Route(
        "POST", "/sessions/{session_id}/search", search, needs="read", tag="memory", request=[SearchQuery], response=SearchResults,
        on_any_node=True, problems=["scope_too_wide", "unsupported_filter", "answer_too_large", *READ_PROBLEMS],
        example={"query": "where does Ann live?", "top_k": 5},
    ),
    Route(
        "POST", "/files/search", search_files, needs="read", tag="files", request=[FilesQuery], response=SearchResults, on_any_node=True,
        problems=READ_PROBLEMS, example={"query": "can I keep a cat?", "user_id": "ann"},
    ),
)  # fmt: skip
