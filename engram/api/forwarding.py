"""A write on a follower, forwarded to the leader over the port between nodes.

This replaces a redirect where all nodes advertise the address of one load balancer, so that a redirect could end at the same
follower again. The leader sends the request to its own HTTP port, where it is checked, answered and counted as any other.
"""

from collections.abc import Mapping, Sequence
from io import BytesIO

import aiohttp
import msgspec
from aiohttp import web

from engram.api.http.bodies import read_bytes
from engram.api.http.responses import REQUEST_ID, Relayed
from engram.errors import TimedOutError
from engram.log.cluster import Cluster

FORWARDED = "Engram-Forwarded"
"""Header of a forwarded request; it is not forwarded again."""

ANSWER_S = 60.0
"""Deadline of the leader: a change of the membership waits for other nodes."""

WHOLE_BYTES_MAX = 512 * 1024
"""A longer body is sent in pieces, between which others are served."""

_OF_CONNECTION = frozenset(
    {
        "connection",
        "content-length",
        "date",
        "expect",
        "host",
        "keep-alive",
        "server",
        "te",
        "trailer",
        "transfer-encoding",
    }
)
_OF_PAGE = ("access-control-", "origin", "referer", "sec-")
"""The first node has checked these already."""

Headers = Sequence[tuple[str, str]]


class ForwardedRequest(msgspec.Struct, frozen=True, array_like=True):
    """A request on its way to the leader."""

    method: str
    target: str
    headers: Headers
    body: bytes


class ForwardedResponse(msgspec.Struct, frozen=True, array_like=True):
    """The leader's response; status 0: it did not respond, and the outcome is unknown."""

    status: int = 0
    reason: str = ""
    headers: Headers = ()
    body: bytes = b""


_encoder = msgspec.msgpack.Encoder()
_asked = msgspec.msgpack.Decoder(ForwardedRequest)
_answered = msgspec.msgpack.Decoder(ForwardedResponse)


async def forward(
    cluster: Cluster, request: web.BaseRequest, target: str, request_id: str, deadline_s: float
) -> Relayed:
    """Return what the leader answers to `request`, whose path and query are `target`.

    Raises:
        NoLeaderError: No leader accepts it; nothing was written.
        TimedOutError: It did not answer.
    """
    headers = end_to_end(request.headers, request_id)
    return await pass_on(
        cluster, ForwardedRequest(request.method, target, headers, await read_bytes(request, deadline_s))
    )


async def pass_on(cluster: Cluster, asked: ForwardedRequest) -> Relayed:
    """Send a request to the leader and return its response; raises like `forward_request`."""
    answer = _answered.decode(await cluster.ask_leader(_encoder.encode(asked), ANSWER_S))
    if not answer.status:
        raise TimedOutError("the request was forwarded to the leader, which did not answer")
    return Relayed(answer.status, answer.reason, dict(answer.headers), answer.body)


class LocalHttp:
    """Handles requests that other nodes forward, by sending them to this node at `url`."""

    def __init__(self, url: str) -> None:
        self._url = url

    async def __call__(self, data: bytes) -> bytes:
        """Return the encoded response to an encoded request."""
        timeout = aiohttp.ClientTimeout(total=ANSWER_S)
        try:
            asked = _asked.decode(data)
            url = self._url + asked.target
            body = BytesIO(asked.body) if len(asked.body) > WHOLE_BYTES_MAX else asked.body
            async with (
                aiohttp.ClientSession(timeout=timeout, auto_decompress=False) as client,
                client.request(
                    asked.method, url, headers=dict(asked.headers), data=body, allow_redirects=False
                ) as answer,
            ):
                headers = _lasting(answer.headers)
                return _encoder.encode(
                    ForwardedResponse(answer.status, answer.reason or "", headers, await answer.read())
                )
        except (msgspec.MsgspecError, aiohttp.ClientError, OSError, ValueError):
            return _encoder.encode(ForwardedResponse())


def end_to_end(headers: Mapping[str, str], request_id: str) -> Headers:
    """Return the headers of a forwarded request, with the one that marks it as forwarded."""
    return [*_lasting(headers), (FORWARDED, "1"), (REQUEST_ID, request_id)]


def _lasting(headers: Mapping[str, str]) -> Headers:
    """Return the end-to-end headers, without those of browsers."""
    return [
        (str(name), value)
        for name, value in headers.items()
        if name.lower() not in _OF_CONNECTION and not name.lower().startswith(_OF_PAGE)
    ]
