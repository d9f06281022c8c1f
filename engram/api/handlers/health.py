"""The node itself: liveness, readiness, metrics, and the page that shows the API."""

from collections.abc import Sequence
from importlib import resources
from typing import Annotated, Literal

from msgspec import UNSET, Meta, Struct

from engram.api.handler_services import LEADER
from engram.api.http.common_schemas import DependencyView
from engram.api.http.errors import UnknownPathError, UnreadyError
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
_POLICY = {
    "Content-Security-Policy": "default-src 'self'; img-src 'self' data:; style-src 'self' 'unsafe-inline'; "
    "object-src 'none'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'",
    "Cache-Control": "no-cache",
    "Referrer-Policy": "no-referrer",
}
"""The browser lets the page load nothing from other hosts, and lets no other page frame it."""

HIDDEN = "shown only to clients that have a key, or that ENGRAM_HOSTS and ENGRAM_CORS_ORIGINS allow"

_FOLDER = resources.files("engram.api").joinpath("static")
_PAGES = {
    name: Reply(_FOLDER.joinpath(file_name).read_bytes(), content_type, headers=_POLICY)
    for name, (file_name, content_type) in _ASSETS.items()
}
"""Read once, at import: no request waits for the disk."""

_ASSET_NAMES = tuple(name for name in _ASSETS if name)


async def health(_call: RequestContext) -> Reply:
    """Liveness probe: answer that the process is alive."""
    return json_reply(Health())


class ReadyQuery(Struct, frozen=True, kw_only=True):
    """What counts as ready."""

    role: Annotated[Literal["leader"], Meta(description="Only the leader is ready.")] | None = None
    waiting: Annotated[bool, Meta(description="A node that only waits for others is ready: `waiting`.")] = False


async def ready(call: QueryContext[ReadyQuery]) -> Reply:
    """Readiness probe: list the node's dependencies; 503 if a required one is unavailable.

    With `role=leader` only the leader is ready; with `waiting=true` a node that lacks only a leader is ready, too.
    """
    entrance = call.node.entrance
    visitor = await entrance.meet(call.request.headers, call.request.method)
    trusts = visitor.is_known or (entrance.mode != "keyed" and call.node.guard.trusts(call.request))
    dependencies = [
        DependencyView(
            name=each.name, ready=each.ready, required=each.required, detail=each.detail if trusts else HIDDEN
        )
        for each in await call.node.readiness()
    ]
    cluster = call.node.cluster
    if call.query.role == "leader" and cluster is not None and not cluster.is_leader:
        dependencies.append(DependencyView(name="role", ready=False, required=True, detail="this node does not lead"))
    away = {each.name for each in dependencies if each.required and not each.ready}
    is_waiting = away == {LEADER} and call.query.waiting
    if away and not is_waiting:
        raise UnreadyError(dependencies)
    members = UNSET if cluster is None or not trusts else len(cluster.status().members)
    return json_reply(Ready(status="waiting" if is_waiting else "ready", dependencies=dependencies, members=members))


async def metrics(call: RequestContext) -> Reply:
    """Return all metrics in Prometheus's text format, or as OpenMetrics if the Accept header asks for it."""
    shown = await call.node.metrics.scrape(call.request.headers.get("Accept", ""))
    return Reply(shown.body, shown.content_type)


async def swagger_page(_call: RequestContext) -> Reply:
    """Return Swagger UI: a web page that documents this API."""
    return _PAGES[""]


async def swagger_asset(call: RequestContext) -> Reply:
    """Return a file of Swagger UI."""
    [name] = call.segments
    if name not in _ASSET_NAMES:
        raise UnknownPathError("no route has this path")
    return _PAGES[name]


ROUTES: Sequence[Route] = (
    Route("GET", "/health", health, needs="nothing", tag="service", is_public=True, answer=Health),
    Route(
        "GET", "/ready", ready, needs="nothing", tag="service", is_public=True, answer=Ready, problems=["not_ready"],
    ),
    Route("GET", "/metrics", metrics, needs="metrics", tag="service", answer_type="text/plain"),
    Route("GET", "/swagger-ui/", swagger_page, needs="nothing", tag="service", is_public=True, answer_type="text/html"),
    Route(
        "GET", "/swagger-ui/{asset}", swagger_asset, needs="nothing", tag="service", is_public=True, answer_type="*/*",
        in_path={"asset": {"enum": _ASSET_NAMES}},
    ),
)  # fmt: skip
