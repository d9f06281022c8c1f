"""The node itself: liveness, readiness, metrics, and the page that shows the API."""

from collections.abc import Sequence
from importlib import resources
from typing import Annotated, Literal

from msgspec import UNSET, Meta, Struct

from engram.api.handler_services import LEADER_DEPENDENCY
from engram.api.http.common_schemas import DependencyView
from engram.api.http.errors import DependenciesNotReadyError, UnknownPathError
from engram.api.http.responses import Reply, json_reply
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import Route
from engram.api.schemas.resources import Health, Ready

_ASSETS = {
    "": ("index.html", "text/html; charset=utf-8"),
    "engram.js": ("engram.js", "text/javascript; charset=utf-8"),
    "swagger-ui.css": ("swagger-ui.css", "text/css; charset=utf-8"),
    "swagger-ui-bundle.js": ("swagger-ui-bundle.js", "text/javascript; charset=utf-8"),
}
_SECURITY_HEADERS = {
    "Content-Security-Policy": "default-src 'self'; img-src 'self' data:; style-src 'self' 'unsafe-inline'; "
    "object-src 'none'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'",
    "Cache-Control": "no-cache",
    "Referrer-Policy": "no-referrer",
}
"""The browser lets the page load nothing from other hosts, and lets no other page frame it."""

HIDDEN_DETAIL = "shown only to clients that have a key, or that ENGRAM_HOSTS and ENGRAM_CORS_ORIGINS allow"

_FOLDER = resources.files("engram.api").joinpath("static")
_PAGES = {
    name: Reply(_FOLDER.joinpath(file_name).read_bytes(), content_type, headers=_SECURITY_HEADERS)
    for name, (file_name, content_type) in _ASSETS.items()
}
"""Read once, at import: no request waits for the disk."""

_ASSET_NAMES = tuple(name for name in _ASSETS if name)


async def health(_context: RequestContext) -> Reply:
    """Liveness probe: answer that the process is alive."""
    return json_reply(Health())


class ReadyQuery(Struct, frozen=True, kw_only=True):
    """What counts as ready."""

    role: (
        Annotated[
            Literal["leader"], Meta(description="Only the leader is ready: for a load balancer that sends writes.")
        ]
        | None
    ) = None
    waiting: Annotated[
        bool,
        Meta(
            description="A node that lacks only a leader is ready, too: for an orchestrator that starts nodes one by one."
        ),
    ] = False


async def ready(context: QueryContext[ReadyQuery]) -> Reply:
    """Readiness probe: list the node's dependencies; 503 if a required one is unavailable."""
    authenticator = context.node.authenticator
    principal = await authenticator.authenticate(context.request.headers, context.request.method)
    is_trusted = principal.is_authenticated or (
        authenticator.mode != "keyed"
        and not authenticator.is_stranger(context.request)
        and context.node.origin_guard.trusts(context.request)
    )
    dependencies = [
        DependencyView(
            name=dependency.name,
            ready=dependency.ready,
            required=dependency.required,
            detail=dependency.detail if is_trusted else HIDDEN_DETAIL,
        )
        for dependency in await context.node.readiness()
    ]
    cluster = context.node.cluster
    if context.query.role == "leader" and cluster is not None and not cluster.is_leader:
        dependencies.append(DependencyView(name="role", ready=False, required=True, detail="this node does not lead"))
    unready_names = {dependency.name for dependency in dependencies if dependency.required and not dependency.ready}
    is_waiting = unready_names == {LEADER_DEPENDENCY} and context.query.waiting
    if unready_names and not is_waiting:
        raise DependenciesNotReadyError(dependencies)
    members = UNSET if cluster is None or not is_trusted else len(cluster.status().members)
    return json_reply(Ready(status="waiting" if is_waiting else "ready", dependencies=dependencies, members=members))


async def metrics(context: RequestContext) -> Reply:
    """Return all metrics in Prometheus's text format, or as OpenMetrics if the Accept header asks for it."""
    scrape = await context.node.metrics.scrape(context.request.headers.get("Accept", ""))
    return Reply(scrape.body, scrape.content_type)


async def swagger_page(_context: RequestContext) -> Reply:
    """Return Swagger UI: a web page that documents this API."""
    return _PAGES[""]


async def swagger_asset(context: RequestContext) -> Reply:
    """Return a file of Swagger UI."""
    [name] = context.path_params
    if name not in _ASSET_NAMES:
        raise UnknownPathError("no route has this path")
    return _PAGES[name]


ROUTES: Sequence[Route] = (
    Route("GET", "/health", health, needs="nothing", tag="service", is_public=True, response=Health),
    Route(
        "GET", "/ready", ready, needs="nothing", tag="service", is_public=True, response=Ready, problems=["not_ready"],
    ),
    Route("GET", "/metrics", metrics, needs="metrics", tag="service", response_type="text/plain"),
    Route("GET", "/swagger-ui/", swagger_page, needs="nothing", tag="service", is_public=True, response_type="text/html"),
    Route(
        "GET", "/swagger-ui/{asset}", swagger_asset, needs="nothing", tag="service", is_public=True, response_type="*/*",
        path_schemas={"asset": {"enum": _ASSET_NAMES}},
    ),
)  # fmt: skip
