"""Routes requests that only the leader handles: redirects them, forwards them, or reports that there is no leader."""

from http import HTTPStatus
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, urlsplit

import msgspec
from aiohttp import hdrs, web

from engram.api.auth.hosts import split_authority
from engram.api.auth.origin_guard import FORWARDED_HOST_HEADER
from engram.api.file_forwarding import forward_file
from engram.api.forwarding import FORWARDED_HEADER, forward_request
from engram.api.handlers.files import put_file
from engram.api.http.bodies import IS_STREAMED_KEY
from engram.api.http.errors import RedirectError, RedirectLoopError
from engram.api.http.responses import RelayedReply
from engram.api.http.router import split_target
from engram.api.import_forwarding import forward_import
from engram.api.request_context import QueryContext
from engram.api.route import Route
from engram.errors import NoLeaderError, NotClusteredError, UnavailableError
from engram.util.addresses import is_loopback

if TYPE_CHECKING:  # a standalone node does not load gRPC
    from engram.log.cluster import Cluster

_NO_CLUSTER_MESSAGE = "belongs to no cluster yet: `engram cluster init`, or POST /cluster/init, forms one"
_NO_LEADER_MESSAGE = "no leader is known: an election is under way, or too few nodes are reachable"
_PRINTABLE = "".join(map(chr, range(0x21, 0x7F)))


def redirect_to_leader(cluster: Cluster | None, raw_target: str) -> UnavailableError:
    """Return the error that redirects a request to the leader, or that says why there is none to redirect to.

    A node never redirects to itself: it does not lead, so the client would be redirected again and again.
    """
    if cluster is None:
        return NoLeaderError("no leader is known")
    status = cluster.status()
    if not status.cluster_id and raw_target.startswith("/cluster/"):
        return NotClusteredError(status.trouble or f"node {status.node_id} {_NO_CLUSTER_MESSAGE}")
    if status.trouble or status.leader_id in {0, status.node_id}:
        return NoLeaderError(
            status.trouble or (_NO_LEADER_MESSAGE if status.cluster_id else f"the node {_NO_CLUSTER_MESSAGE}")
        )
    address = cluster.leader_http_address()
    own_address = next((member.http_address for member in status.members if member.node_id == status.node_id), "")
    if address is None:
        return RedirectLoopError(f"node {status.leader_id} leads, but its HTTP address is not known")
    if address == own_address:
        return RedirectLoopError(
            f"node {status.leader_id} leads, but says that clients reach it at {address}, as this node does: a redirect would "
            "lead in a circle. Ask that node itself, or give each its own ENGRAM_ADVERTISE_ADDR"
        )
    return RedirectError(status.leader_id, f"http://{address}{to_origin_form(raw_target)}")


def restrict_redirect(redirect: RedirectError, context: QueryContext[Any]) -> RedirectError | RedirectLoopError:
    """Return `redirect` if the client of this request can follow it, else the error that says why not."""
    request = context.request
    if request.secure or context.principal.has_key:
        # It would lead to the plain port of the leader, and most clients send no key to another host or port.
        return RedirectLoopError(f"node {redirect.leader_id} leads: over TLS, or with a key, ask that node itself")
    leader_address = urlsplit(redirect.location).netloc
    asked_address = request.headers.get(FORWARDED_HOST_HEADER, request.headers.get(hdrs.HOST, ""))
    if _is_loopback_address(leader_address) and not _is_loopback_address(asked_address):
        # To a client in a container or on another machine, that address is its own, where another program may listen.
        return RedirectLoopError(
            f"node {redirect.leader_id} leads, but at {leader_address}, which only its own machine reaches"
        )
    if context.node.authenticator.serves_only_own_machine and not _is_loopback_address(leader_address):
        return RedirectLoopError(f"node {redirect.leader_id} leads, and without a key it serves only its own machine")
    return redirect


def _is_loopback_address(address: str) -> bool:
    host, _ = split_authority(address)
    return is_loopback(host)


def to_origin_form(raw_target: str) -> str:
    """Return path and query as they came, but with characters that a URL must not contain percent-encoded."""
    path, query = split_target(raw_target)
    target = f"{path}?{query}" if query or raw_target.endswith("?") else path
    return quote(target.encode("utf-8", "surrogateescape"), safe=_PRINTABLE)


def can_repeat(request: web.BaseRequest) -> bool:
    """Return whether this node may try a write again. One that was forwarded is repeated by the node that has its client."""
    return FORWARDED_HEADER not in request.headers and IS_STREAMED_KEY not in request


async def forward_to_leader(context: QueryContext[Any], route: Route, cluster: Cluster) -> RelayedReply:
    """Redirect the client to the leader, or forward its request if a redirect cannot work.

    Raises:
        RedirectError, NoLeaderError, NotClusteredError: What `redirect_to_leader` returns.
    """
    request = context.request
    if FORWARDED_HEADER in request.headers:
        raise NoLeaderError("another node forwarded the request to this one, which is not the leader")
    error = redirect_to_leader(cluster, request.raw_path)
    if isinstance(error, RedirectError):
        error = restrict_redirect(error, context)
    if not isinstance(error, RedirectLoopError):
        raise error
    target = to_origin_form(request.raw_path)
    try:
        if route.handler is put_file:
            return _raise_if_not_led(await forward_file(context, cluster, target))
        if route.request_type is not None:
            return await forward_import(context, cluster, target)
        return _raise_if_not_led(await forward_request(context, cluster, target))
    except NoLeaderError as cause:
        raise RedirectLoopError(f"{error}. The request was not forwarded: {cause}") from None


def _raise_if_not_led(reply: RelayedReply) -> RelayedReply:
    """Return the answer to a forwarded request, unless its node no longer leads, and so has written nothing."""
    if reply.status == HTTPStatus.SERVICE_UNAVAILABLE:
        problem = msgspec.json.decode(reply.body)
        if problem["code"] == NoLeaderError.code:
            raise NoLeaderError(problem["detail"])
    return reply
