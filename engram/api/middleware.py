"""Middleware: the steps before the handler of a request, in order. Each passes the request on, or ends it with a response or an error."""

from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final

from aiohttp import hdrs, web

from engram.api.as_of import index_of
from engram.api.auth.authenticator import NOBODY
from engram.api.http.bodies import read_bytes
from engram.api.http.errors import MalformedError, ReadOnlyError
from engram.api.http.parameters import QueryReader
from engram.api.http.responses import Answer, Relayed
from engram.api.leader_routing import forward_to_leader
from engram.api.owner_check import ANY_OWNER, OwnerQuery, check_owner
from engram.api.query_params import PastQuery, ReadQuery
from engram.api.request_context import QueryContext
from engram.api.route import Route
from engram.errors import NotFoundError
from engram.limits import ID_CHARACTERS_MAX, check_id
from engram.session_ids import namespace_id

_CONDITIONS: Final = (hdrs.IF_MATCH, hdrs.IF_NONE_MATCH, hdrs.IF_MODIFIED_SINCE, hdrs.IF_UNMODIFIED_SINCE)


class MiddlewareChain:
    """The steps that a route needs before its handler, and route properties that are computed once instead of for each request."""

    __slots__ = ("is_about_memory", "placeholders", "queries", "route", "steps", "weight", "writes")

    def __init__(self, route: Route) -> None:
        self.route = route
        self.queries: QueryReader[Any] = QueryReader(route.query)
        self.placeholders = [segment[1:-1] for segment in route.path.split("/") if segment.startswith("{")]
        self.writes = route.writes
        self.weight = route.weight
        self.is_about_memory = route.is_about_memory
        self.steps = [step for step, is_needed in STEPS.items() if is_needed(route)]

    async def pass_through(self, call: QueryContext[Any]) -> Answer:
        """Return the response of the handler, or of the step that ended the request."""
        try:
            for step in self.steps:
                waiting = step(call, self)
                if waiting is not None and (answer := await waiting) is not None:
                    return answer
            answer = await self.route.handler(call)
            if call.unchecked_session_id is not None and not self.writes:
                await _check_owner(call, call.unchecked_session_id)  # another owner may have created it meanwhile
        except NotFoundError as error:
            if call.moment_index is None:
                raise
            raise NotFoundError(error.kind, error.identifier, as_of=call.moment_index) from None
        else:
            return answer
        finally:
            call.end()


Step = Callable[[QueryContext[Any], MiddlewareChain], Awaitable[Answer | None] | None]
"""What it returns is awaited; most requests have nothing to wait for."""


def admit(call: QueryContext[Any], gate: MiddlewareChain) -> None:
    """Check that the principal may use the route, and give the context the tenant's memory. Without this step it has none."""
    if gate.writes and call.visitor.has_key and call.is_led_elsewhere:
        return  # the leader may know a key that is new, and decides
    call.enter(gate.route.needs)
    if call.visitor is NOBODY and call.node.entrance.is_key_optional:
        call.node.metrics.http_keyless_total.labels(gate.route.path).inc()


def lead_or_forward(call: QueryContext[Any], gate: MiddlewareChain) -> Awaitable[Relayed] | None:
    """Let a write pass if this node leads; else the leader gets it.

    This happens before the body is read, which can be megabytes.
    """
    node = call.node
    if node.read_only is not None:
        raise ReadOnlyError(node.read_only)
    if node.cluster is None or node.cluster.is_leader:
        return None
    return forward_to_leader(call, gate.route, node.cluster)


def read_parameters(call: QueryContext[Any], gate: MiddlewareChain) -> None:
    """Validate the ids in the path, and parse the query."""
    for name, segment in zip(gate.placeholders, call.segments, strict=True):
        if not (segment.isprintable() and 0 < len(segment) <= ID_CHARACTERS_MAX):  # a fast check first
            check_id(name, segment)
    call.query = gate.queries.read(call.raw_query, call.request.headers)


async def refuse_filters(call: QueryContext[Any], gate: MiddlewareChain) -> None:
    """Refuse a delete with a body or a condition that the route would ignore: it would delete more than its sender meant."""
    request = call.request
    for header in _CONDITIONS:
        if header in request.headers and header not in gate.route.request_headers:
            raise MalformedError(
                f"this delete cannot depend on {header}; nothing was deleted", code="unknown_parameter"
            )
    if request.body_exists:
        body = b"".join((await read_bytes(request, call.node.body_deadline_s)).split())
        if body not in {b"", b"{}", b"null"}:  # some HTTP libraries send these by themselves
            raise MalformedError(
                "a delete takes no body: its path says what to delete; nothing was deleted", code="unknown_parameter"
            )


def wait_fresh(call: QueryContext[Any], gate: MiddlewareChain) -> Awaitable[None] | None:
    """Wait until reads here see what the request asks for.

    After a start, acknowledged entries may not be applied yet: an early response would lack them. On a standalone node a write is
    applied before it is acknowledged, so a local read is linearizable.
    """
    node, is_about_memory = call.node, gate.is_about_memory
    is_asked = isinstance(call.query, ReadQuery) and (call.query.min_index or call.query.consistency == "linearizable")
    needed = max(node.floor_index, node.applied.due_index) if is_about_memory else 0
    return _wait_fresh(call, gate) if is_asked or needed > call.read_index else None


async def _wait_fresh(call: QueryContext[Any], gate: MiddlewareChain) -> None:
    node, is_about_memory = call.node, gate.is_about_memory
    wanted = node.floor_index if is_about_memory else 0
    if isinstance(call.query, ReadQuery):
        wanted = max(wanted, call.query.min_index)
        if node.cluster is not None and call.query.consistency == "linearizable":
            wanted = max(wanted, await node.cluster.read_index())
    if wanted > call.read_index:
        await node.applied.wait_applied(wanted, node.wait_s)
    elif is_about_memory and node.applied.due_index > call.read_index:
        await node.applied.catch_up()
    else:
        return
    call.read_index = call.applied_index


def take_turn(call: QueryContext[Any], gate: MiddlewareChain) -> Awaitable[None] | None:
    """Wait for the tenant's turn."""
    if gate.route.request:
        call.weight = gate.weight  # it queues once its body is complete, so that a slow client occupies no slot
        return None
    size = gate.weight * len(call.raw_query)
    return None if _asks_for_stream(gate.route, call.request) or call.begins(size) else call.wait_turn(size)


def expect_owner(call: QueryContext[Any], gate: MiddlewareChain) -> Awaitable[None] | None:
    """Refuse a request that names another owner than its session or namespace has."""
    call.owner = OwnerQuery(user_id=call.query.user_id, agent_id=call.query.agent_id)
    return None if call.owner == ANY_OWNER else _expect_owner(call, gate)


async def _expect_owner(call: QueryContext[Any], gate: MiddlewareChain) -> None:
    if gate.writes:
        await call.see_acknowledged()
    name = call.segments[0]
    await _check_owner(call, name if gate.placeholders[0] == "session_id" else namespace_id(name.split(".")))


async def _check_owner(call: QueryContext[Any], session_id: str) -> None:
    session = await call.memory.session(session_id)
    if session is None:
        call.unchecked_session_id = session_id
    else:
        check_owner(session, call.owner, may_read=call.access.may("read"))


def look_back(call: QueryContext[Any], _: MiddlewareChain) -> Awaitable[None] | None:
    """Replace the context's memory by its state at the moment `as_of`, if the query has one; raises like `resolve_moment`."""
    moment = call.query.as_of
    return None if moment is None else _look_back(call, moment)


async def _look_back(call: QueryContext[Any], moment: str) -> None:
    call.moment_index = call.read_index = await index_of(call, "as_of", moment)
    call.memory = await call.memory.as_of(call.moment_index)


STEPS: Final[Mapping[Step, Callable[[Route], bool]]] = {
    admit: lambda route: route.needs != "nothing",
    lead_or_forward: lambda route: route.writes,
    read_parameters: lambda _: True,
    refuse_filters: lambda route: route.method == "DELETE",
    wait_fresh: lambda route: route.is_about_memory or issubclass(route.query, ReadQuery),
    take_turn: lambda route: route.weight > 0,
    expect_owner: lambda route: route.checks_owner,
    look_back: lambda route: issubclass(route.query, PastQuery),
}
"""In their order, each with the routes that need it."""


def _asks_for_stream(route: Route, request: web.BaseRequest) -> bool:
    return route.stream_type is not None and route.stream_type in request.headers.get(hdrs.ACCEPT, "")
