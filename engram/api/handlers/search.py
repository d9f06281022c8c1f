"""Reading memory: searches, and contexts within a token budget. Neither changes anything."""

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Annotated, Final, NamedTuple, TypeVar, get_args

import msgspec
from msgspec import Meta

from engram.api.handlers.recalls import note
from engram.api.http.parameters import Time, Words
from engram.api.http.responses import Reply, json_reply
from engram.api.http.times import format_time, parse_offset, parse_time
from engram.api.http.validation_errors import shown, shown_json
from engram.api.query_params import OfAgent, OfUser, PastQuery
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import READ_PROBLEMS, Route
from engram.api.schemas.filters import FIELDS, TEXT_CHARACTERS_MAX, Filter, FilterSize
from engram.api.schemas.resources import TOP_K, HitView, OwnersQuery, SearchQuery, SearchResults
from engram.errors import InvalidError
from engram.events import Role, Scalar
from engram.limits import TIME_MS_MAX, TIME_MS_MIN, AnswerSize, check_id, check_text
from engram.projections.primary.rows import SessionRow
from engram.recall.context.reader import ContextRequest, Owner, Scope
from engram.recall.context.response import Context, ContextFormat
from engram.recall.ranking.filters import METADATA_PREFIX, All, Comparison, Condition, Not, Operator, Some
from engram.recall.ranking.query_vectors import QUERY_CHARS_MAX
from engram.recall.search_types import Hit, SearchRequest
from engram.recall.text.date_parsing import names_time, utc_offset_minutes

RECENT_MESSAGES = 20
"""Messages that are searched for the user's offset from UTC."""

_search_query = msgspec.json.Decoder(SearchQuery)
_owners_query = msgspec.json.Decoder(OwnersQuery)


class ContextQuery(PastQuery, frozen=True, kw_only=True):
    """What a context is made for."""

    max_tokens: Annotated[int, Meta(ge=0, le=1_000_000, description="The budget, in cl100k_base tokens.")] = 8000
    similarity_threshold: (
        Annotated[float, Meta(ge=-1, le=1, description="Memories of a lower cosine are left out.")] | None
    ) = None
    long_term_top_k: Annotated[
        int, Meta(ge=0, le=200, description="Memories at most. Left out: as many as are related and have room.")
    ] = 10
    query: Annotated[Words, Meta(description="What to remember; else the last user message.")] | None = None
    now: (
        Annotated[
            Time,
            Meta(description="What `last week` in the query is relative to; else the clock."),
        ]
        | None
    ) = None
    today: (
        Annotated[bool, Meta(description="States the weekday and date. Left out: if `now` is given without `as_of`.")]
        | None
    ) = None
    explain: Annotated[bool, Meta(description="Says why each memory is there, with its score and similarity.")] = False
    format: Annotated[ContextFormat, Meta(description="Adds `messages` for a model's API.")] = "text"
    rerank: Annotated[bool, Meta(description="False: without the node's reranker, which takes time.")] = True


class SessionContextQuery(ContextQuery, frozen=True, kw_only=True):
    """What a context of a session is made for."""

    scope: Annotated[Scope, Meta(description="Whose sessions memories come from.")] = "session"


class OwnerContextQuery(ContextQuery, frozen=True, kw_only=True):
    """What a context of a user or an agent is made for."""

    agent_id: OfAgent | None = None
    user_id: OfUser | None = None


async def get_context(call: QueryContext[SessionContextQuery]) -> Reply:
    """Return the context for a session: its most relevant memories, within an exact token budget."""
    return await _context(call, call.segments[0], call.query.scope)


async def get_context_of_owner(call: QueryContext[OwnerContextQuery]) -> Reply:
    """Return a context from all sessions of a user or an agent, for a conversation that has not begun."""
    owner = _owner(call.query.user_id, call.query.agent_id)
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
    """A query that was checked."""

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
    """Return whose sessions to search. Everybody's have to be asked for: a client that forgets the user must not get them."""
    if not wanted.everybody:
        return _owner(wanted.user_id, wanted.agent_id)
    if wanted.user_id is not None or wanted.agent_id is not None:
        raise InvalidError("everybody is true, and there is a user_id or agent_id, too; it takes one or the other")
    return Owner()


def _owner(user_id: str | None, agent_id: str | None) -> Owner:
    if user_id is None and agent_id is None:
        raise InvalidError("user_id and agent_id are missing; it takes at least one of them")
    for name, value in (("user_id", user_id), ("agent_id", agent_id)):
        if value is not None:
            check_id(name, value)
    return Owner(user_id, agent_id)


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


DEPTH_MAX: Final = 8
"""Of `and`, `or` and `not` inside one another."""

Value = TypeVar("Value")

_WINDOWS: Final[Mapping[str, Operator]] = {"after": "gt", "before": "lt", "since": "gte", "until": "lt"}
_ORDERS: Final[Sequence[Operator]] = ("gt", "gte", "lt", "lte")


def condition_of(wanted: Filter | None, place: str = "filter") -> Condition | None:
    """Return what a filter means; None: that every message fits.

    Raises:
        InvalidError: It is over a limit, names an unknown field, or compares one with a value of the wrong type.
            The message begins with the place: `filter.and[1].gt['timestamp']`.
    """
    return None if wanted is None else _Reading().condition(wanted, place, 1)


class _Reading:
    """Reads one filter, and counts its comparisons."""

    def __init__(self) -> None:
        self._size = FilterSize(DEPTH_MAX)

    def condition(self, wanted: Filter, place: str, depth: int) -> Condition | None:
        self._size.add_filter(place, depth)
        parts = [*self._nested(wanted, place, depth), *self._leaves(wanted, place)]
        if len(parts) <= 1:
            return parts[0] if parts else None
        return All(parts)

    def _nested(self, wanted: Filter, place: str, depth: int) -> Iterator[Condition]:
        for inner, word in ((wanted.all_of, "and"), (wanted.any_of, "or")):
            if inner is not None:
                parts = [
                    self.condition(part, f"{place}.{word}[{n}]", depth + 1) or All(()) for n, part in enumerate(inner)
                ]
                yield All(parts) if word == "and" else Some(parts)
        if wanted.none_of is not None:
            yield Not(self.condition(wanted.none_of, f"{place}.not", depth + 1) or All(()))

    def _leaves(self, wanted: Filter, place: str) -> Iterator[Condition]:
        for leaf in _leaves(wanted, place):
            self._size.add_comparison(place)
            yield leaf


def _leaves(wanted: Filter, place: str) -> Iterator[Condition]:
    yield from _published(wanted, place)
    for key, value, at in _items(wanted.eq, place, "eq"):
        yield Comparison(key, "eq", [_value(key, value, at)])
    for key, value, at in _items(wanted.ne, place, "ne"):
        yield Not(Comparison(key, "eq", [_value(key, value, at)]))
    for order in _ORDERS:
        for key, value, at in _items(getattr(wanted, order), place, order):
            yield Comparison(key, order, [_value(key, value, at)])
    for key, values, at in _items(wanted.is_in, place, "in"):
        yield Comparison(key, "in", [_value(key, value, f"{at}[{n}]") for n, value in enumerate(values)])
    for key, part, at in _items(wanted.contains, place, "contains"):
        yield Comparison(key, "contains", [_part(key, part, at)])


def _published(wanted: Filter, place: str) -> Iterator[Condition]:
    """Yield the comparisons that have fields of their own, such as `after` and `roles`."""
    for name, operator in _WINDOWS.items():
        time: str | None = getattr(wanted, name)
        if time is not None:
            yield Comparison("timestamp", operator, [parse_time(f"{place}.{name}", time)])
    if wanted.roles is not None:
        yield Comparison("role", "in", wanted.roles)
    for key, value in (wanted.metadata or {}).items():
        yield Comparison(METADATA_PREFIX + key, "eq", [value])


def _items(compared: Mapping[str, Value] | None, place: str, word: str) -> Iterator[tuple[str, Value, str]]:
    """Yield each field with its value and its place."""
    for key, value in (compared or {}).items():
        at = f"{place}.{word}[{shown(key)}]"
        if key not in FIELDS and (not key.startswith(METADATA_PREFIX) or key == METADATA_PREFIX):
            raise InvalidError(f"{at} is no field; it takes {', '.join(FIELDS)}, or 'metadata.' and a key")
        yield key, value, at


def _value(key: str, value: Scalar, at: str) -> Scalar:
    if key.startswith(METADATA_PREFIX):
        return _short(value, at) if isinstance(value, str) else value
    if key == "timestamp":
        return _time(value, at)
    if value is None and key not in {"role", "session_id"}:
        return None
    if not isinstance(value, str):
        raise InvalidError(f"{at} is {shown_json(value)}; it takes a string")
    if key == "role" and value not in get_args(Role):
        raise InvalidError(f"{at} is {shown(value)}; it takes {' or '.join(map(repr, get_args(Role)))}")
    return _short(value, at)


def _part(key: str, part: str | float, at: str) -> str | float:
    if key == "timestamp":
        raise InvalidError(f"{at} does not work on a timestamp; compare it with gt, gte, lt or lte")
    if isinstance(part, str):
        return _short(part, at)
    if not key.startswith(METADATA_PREFIX):
        raise InvalidError(f"{at} is {shown_json(part)}; it takes a string")
    return part


def _time(value: Scalar, at: str) -> int:
    if isinstance(value, str):
        return parse_time(at, value)
    if isinstance(value, int) and not isinstance(value, bool) and TIME_MS_MIN <= value <= TIME_MS_MAX:
        return value
    raise InvalidError(
        f"{at} is {shown_json(value)}; it takes an RFC 3339 time, or whole milliseconds from {TIME_MS_MIN} to {TIME_MS_MAX}"
    )


def _short(value: str, at: str) -> str:
    if len(value) > TEXT_CHARACTERS_MAX:
        raise InvalidError(f"{at} has {len(value)} characters; the limit is {TEXT_CHARACTERS_MAX}")
    return value


ROUTES: Sequence[Route] = (
    Route(
        "GET", "/sessions/{session_id}/context", get_context, needs="read", tag="memory", answer=Context,
        problems=["session_not_found", *READ_PROBLEMS],
    ),
    Route("GET", "/context", get_context_of_owner, needs="read", tag="memory", answer=Context, problems=READ_PROBLEMS),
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
