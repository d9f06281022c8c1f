"""Middleware: the steps before the handler of a request, in order. Each passes the request on, or ends it with a response or an error."""

from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final

from aiohttp import hdrs, web

from engram.api.as_of import resolve_moment
from engram.api.auth.authenticator import ANONYMOUS, Authenticator
from engram.api.default_sessions import DEFAULT_SESSION_HEADER
from engram.api.http.bodies import read_body_bytes
from engram.api.http.errors import MalformedRequestError, ReadOnlyError
from engram.api.http.parameters import QueryReader
from engram.api.http.responses import DELETED_HEADER, HandlerResult, RelayedReply, Reply, deletion_headers
from engram.api.leader_routing import forward_to_leader
from engram.api.owner_check import ANY_OWNER, OwnerQuery
from engram.api.query_params import AsOfQuery, ReadQuery
from engram.api.request_context import QueryContext
from engram.api.route import Handler, Route
from engram.errors import ForbiddenError, ForeignIndexError, NotFoundError
from engram.limits import ID_CHARACTERS_MAX, check_id
from engram.session_ids import namespace_session_id

MIN_INDEX_CLUSTER_HEADER: Final = "Engram-Min-Index-Cluster"
"""The `Engram-Cluster` of the response that `min_index` was taken from.

With it, another cluster that has not reached the index answers 409 `foreign_index` at once.
"""

_CONDITIONAL_HEADERS: Final = (hdrs.IF_MATCH, hdrs.IF_NONE_MATCH, hdrs.IF_MODIFIED_SINCE, hdrs.IF_UNMODIFIED_SINCE)


class MiddlewareChain:
    """The steps that a route needs before its handler, and route properties that are computed once instead of for each request."""

    def __init__(self, route: Route) -> None:
        self.route = route
        self.handler: Handler = self._handle_once if route.is_deduplicated else route.handler
        self.query_reader: QueryReader[Any] = QueryReader(route.query_type)
        self.placeholders = [segment[1:-1] for segment in route.path.split("/") if segment.startswith("{")]
        self.writes = route.writes
        self.queue_weight = route.queue_weight
        self.is_costly_read = route.is_costly_read
        self.is_about_memory = route.is_about_memory
        self.steps = [step for step, is_needed in MIDDLEWARE_STEPS.items() if is_needed(route)]

    async def handle_request(self, context: QueryContext[Any]) -> HandlerResult:
        """Return the response of the handler, or of the step that ended the request."""
        try:
            for step in self.steps:
                pending = step(context, self)
                if pending is not None and (result := await pending) is not None:
                    return result
            result = await self.handler(context)
            if context.unchecked_session_id is not None and not self.writes:
                # Another owner may have created it meanwhile.
                await context.check_session_owner(context.unchecked_session_id)
        except NotFoundError as error:
            if context.as_of_index is None:
                raise
            raise NotFoundError(error.kind, error.identifier, as_of=context.as_of_index) from None
        else:
            return result
        finally:
            context.release_slots()

    async def _handle_once(self, context: QueryContext[Any]) -> HandlerResult:
        async with context.deduplicate():
            result = await self.route.handler(context)
        if (earlier := context.attempt.earlier) and isinstance(result, Reply) and DELETED_HEADER in result.headers:
            return result._replace(headers=deletion_headers(was_deleted=any(each.had_effect for each in earlier)))
        return result


type MiddlewareStep = Callable[[QueryContext[Any], MiddlewareChain], Awaitable[HandlerResult | None] | None]
"""What it returns is awaited; most requests have nothing to wait for."""


def authorize(context: QueryContext[Any], chain: MiddlewareChain) -> None:
    """Check that the principal may use the route, and give the context the tenant's memory. Without this step it has none."""
    if chain.writes and context.principal.has_key and context.is_on_follower:
        return  # the leader may know a key that is new, and decides
    context.authorize(chain.route.needs)
    if (right := chain.route.also_needs) and not context.access.has_right(right):
        raise ForbiddenError(f"the key lacks the right {right!r}, which this route needs besides {chain.route.needs!r}")
    if context.principal is ANONYMOUS and context.node.authenticator.is_key_optional:
        context.node.metrics.http_keyless_total.labels(chain.route.path).inc()


def forward_unless_leader(context: QueryContext[Any], chain: MiddlewareChain) -> Awaitable[RelayedReply] | None:
    """Let a write pass if this node leads; else the leader gets it.

    This happens before the body is read, which can be megabytes.
    """
    node = context.node
    if node.read_only_reason is not None:
        raise ReadOnlyError(node.read_only_reason)
    if node.cluster is None or node.cluster.is_leader:
        return None
    return forward_to_leader(context, chain.route, node.cluster)


def parse_parameters(context: QueryContext[Any], chain: MiddlewareChain) -> None:
    """Validate the ids in the path, and parse the query."""
    for name, segment in zip(chain.placeholders, context.path_params, strict=True):
        if not (segment.isprintable() and 0 < len(segment) <= ID_CHARACTERS_MAX):  # a fast check first
            check_id(name, segment)
    context.query = chain.query_reader.read(context.raw_query, context.request.headers)


async def reject_conditional_delete(context: QueryContext[Any], chain: MiddlewareChain) -> None:
    """Refuse a delete with a body or a condition that the route would ignore: it would delete more than its sender meant."""
    request = context.request
    for header in _CONDITIONAL_HEADERS:
        if header in request.headers and header not in chain.route.request_headers:
            raise MalformedRequestError(
                f"this delete cannot depend on {header}; nothing was deleted", code="unknown_parameter"
            )
    if request.body_exists:
        body = b"".join((await read_body_bytes(request, context.node.body_deadline_s)).split())
        if body not in {b"", b"{}", b"null"}:  # some HTTP libraries send these by themselves
            raise MalformedRequestError(
                "a delete takes no body: its path says what to delete; nothing was deleted", code="unknown_parameter"
            )


def wait_for_consistency(context: QueryContext[Any], chain: MiddlewareChain) -> Awaitable[None] | None:
    """Wait until reads here see what the request asks for.

    After a start, acknowledged entries may not be applied yet: an early response would lack them. On a standalone node a write is
    applied before it is acknowledged, so a local read is linearizable.
    """
    node, is_about_memory = context.node, chain.is_about_memory
    has_requirement = isinstance(context.query, ReadQuery) and (
        context.query.min_index or context.query.consistency == "linearizable"
    )
    required_index = max(node.floor_index, node.applied.catch_up_index) if is_about_memory else 0
    return _wait_for_consistency(context, chain) if has_requirement or required_index > context.read_index else None


async def _wait_for_consistency(context: QueryContext[Any], chain: MiddlewareChain) -> None:
    node, is_about_memory = context.node, chain.is_about_memory
    required_index = node.floor_index if is_about_memory else 0
    if isinstance(context.query, ReadQuery):
        required_index = max(required_index, context.query.min_index)
        if context.query.min_index > context.read_index and names_other_cluster(context.request, node.authenticator):
            await _reject_unreached_index(context, context.query.min_index)
        if node.cluster is not None and context.query.consistency == "linearizable":
            required_index = max(required_index, await node.cluster.read_index())
    if required_index > context.read_index:
        await node.applied.wait_applied(required_index, node.wait_s)
    elif is_about_memory and node.applied.catch_up_index > context.read_index:
        await node.applied.catch_up()
    else:
        return
    context.read_index = context.applied_index


def names_other_cluster(request: web.BaseRequest, authenticator: Authenticator) -> bool:
    """Return whether a request says that its `min_index` comes from a cluster with another tag."""
    tag = request.headers.get(MIN_INDEX_CLUSTER_HEADER)
    return tag is not None and tag != authenticator.cluster_tag()


async def _reject_unreached_index(context: QueryContext[Any], min_index: int) -> None:
    """Refuse an index with another cluster's tag, unless this log has committed it.

    The tag alone does not tell: it changes when a standalone node grows into a cluster, and at a restore, and the entries stay.
    """
    node = context.node
    last_index = max(node.floor_index, context.applied_index)
    if min_index > last_index and node.cluster is not None:
        last_index = await node.cluster.read_index()
    if min_index > last_index:
        raise ForeignIndexError(
            f"min_index is {min_index} of cluster {context.request.headers[MIN_INDEX_CLUSTER_HEADER][:64]!r}, but this is cluster "
            f"{node.authenticator.cluster_tag()!r}, whose log ends at {last_index}: use one client for each cluster. If this one was "
            "restored from a backup, it lacks the later writes"
        )


def enter_fair_queue(context: QueryContext[Any], chain: MiddlewareChain) -> Awaitable[None] | None:
    """Wait for the tenant's turn."""
    context.is_costly_read = chain.is_costly_read
    if chain.route.request:
        context.queue_weight = (
            chain.queue_weight
        )  # it queues once its body is complete, so that a slow client occupies no slot
        return None
    size = chain.queue_weight * len(context.raw_query)
    return (
        None
        if _accepts_stream(chain.route, context.request) or context.try_acquire_slot(size)
        else context.acquire_slot(size)
    )


def select_default_session(context: QueryContext[Any], _: MiddlewareChain) -> Awaitable[None] | None:
    """Replace the session in the path by the caller's own default session, if the request asks for that."""
    return _select_default_session(context) if context.request.headers.get(DEFAULT_SESSION_HEADER) == "true" else None


async def _select_default_session(context: QueryContext[Any]) -> None:
    requested_id, *others = context.path_params
    context.path_params = [await context.memory.resolve_default_session(requested_id), *others]


def check_expected_owner(context: QueryContext[Any], chain: MiddlewareChain) -> Awaitable[None] | None:
    """Refuse a request that names another owner than its session or namespace has."""
    context.expected_owner = OwnerQuery(user_id=context.query.user_id, agent_id=context.query.agent_id)
    return None if context.expected_owner == ANY_OWNER else _check_expected_owner(context, chain)


async def _check_expected_owner(context: QueryContext[Any], chain: MiddlewareChain) -> None:
    if chain.writes:
        await context.wait_for_acknowledged_writes()
    name = context.path_params[0]
    await context.check_session_owner(
        name if chain.placeholders[0] == "session_id" else namespace_session_id(name.split("."))
    )


def apply_as_of(context: QueryContext[Any], _: MiddlewareChain) -> Awaitable[None] | None:
    """Replace the context's memory by its state at the moment `as_of`, if the query has one; raises like `resolve_moment`."""
    moment = context.query.as_of
    return None if moment is None else _apply_as_of(context, moment)


async def _apply_as_of(context: QueryContext[Any], moment: str) -> None:
    context.as_of_index = context.read_index = await resolve_moment(context, "as_of", moment)
    context.memory = await context.memory.as_of(context.as_of_index)


MIDDLEWARE_STEPS: Final[Mapping[MiddlewareStep, Callable[[Route], bool]]] = {
    authorize: lambda route: route.needs != "nothing",
    forward_unless_leader: lambda route: route.writes,
    parse_parameters: lambda _: True,
    reject_conditional_delete: lambda route: route.method == "DELETE",
    wait_for_consistency: lambda route: route.is_about_memory or issubclass(route.query_type, ReadQuery),
    enter_fair_queue: lambda route: route.queue_weight > 0,
    select_default_session: lambda route: route.path.startswith("/sessions/{"),
    check_expected_owner: lambda route: route.checks_owner,
    apply_as_of: lambda route: issubclass(route.query_type, AsOfQuery),
}
"""In their order, each with the routes that need it."""


def _accepts_stream(route: Route, request: web.BaseRequest) -> bool:
    return route.stream_type is not None and route.stream_type in request.headers.get(hdrs.ACCEPT, "")
