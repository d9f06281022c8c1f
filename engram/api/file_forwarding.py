"""An upload on a follower, passed on to the leader as its text: the file itself can be larger than a message between nodes."""

import asyncio
from typing import TYPE_CHECKING

import msgspec

from engram.api.forwarding import ForwardedRequest, build_forwarded_headers, send_to_leader
from engram.api.handlers.files import EXTRACTED_TYPE, extract_content, read_upload
from engram.api.http.responses import RelayedReply
from engram.api.request_context import RequestContext

if TYPE_CHECKING:  # a standalone node does not load gRPC
    from engram.log.cluster import Cluster


async def forward_file(context: RequestContext, cluster: Cluster, target: str) -> RelayedReply:
    """Return what the leader answers to an upload; raises like `forward_request` and `TextExtractor.extract`."""
    context.authorize("write")  # other writes leave this to the leader, but nobody may use the parsers without a key
    async with read_upload(context) as (data, digest):
        content = await extract_content(context, context.path_params[0], data, digest)
        body = await asyncio.to_thread(msgspec.json.encode, content)
        headers = build_forwarded_headers(context)
        headers = [*(each for each in headers if each[0].lower() != "content-type"), ("Content-Type", EXTRACTED_TYPE)]
        return await send_to_leader(cluster, ForwardedRequest("PUT", target, headers, body))
