"""Look-ups in the target node of an import: the owners of its sessions, and the messages that earlier imports stored."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import datetime
from http import HTTPStatus
from urllib.parse import quote

import msgspec

from engram.cli.import_online import ATTEMPTS_MAX, RESPONSE_TIMEOUT_S
from engram.cli.node_client import NodeClient, RefusedError, RemoteError, RetryPolicy, is_transient, open_client
from engram.import_export.importers.session_resolver import SessionOwners, StoredMessage


class _SessionResponse(msgspec.Struct):
    user_id: str | None = None
    agent_id: str | None = None


class _MessageResponse(msgspec.Struct):
    role: str
    content: str
    timestamp: datetime
    private: bool | None = None


class HttpTargetNode:
    """A `TargetNode` for the thread of the conversion; the requests run on the event loop that created it."""

    def __init__(self, node: NodeClient) -> None:
        self._node = node
        self._loop = asyncio.get_running_loop()

    def get_session_owners(self, session_id: str) -> SessionOwners | None:
        """Return the owners of a session; None if it does not exist."""
        session = self._get_json(_SessionResponse, "sessions", session_id)
        return None if session is None else SessionOwners(session.user_id, session.agent_id)

    def get_message(self, session_id: str, message_id: str) -> StoredMessage | None:
        """Return a message; None if it does not exist."""
        message = self._get_json(_MessageResponse, "sessions", session_id, "messages", message_id)
        if message is None:
            return None
        at_ms = round(message.timestamp.timestamp() * 1000)
        return StoredMessage(message.role, message.content, at_ms, bool(message.private))

    def _get_json[ResponseT](self, response_type: type[ResponseT], *segments: str) -> ResponseT | None:
        """Return None if there is no such thing, or the key may not see it. A conflict then stops the import."""
        if not {".", ".."}.isdisjoint(segments):  # a URL cannot have these
            return None
        path = "".join(f"/{quote(segment, safe='')}" for segment in segments)
        retry = RetryPolicy(is_retryable=_is_node_failure, attempts_max=ATTEMPTS_MAX)
        request = self._node.request_json("GET", path, response_type, retry=retry)
        try:
            return asyncio.run_coroutine_threadsafe(request, self._loop).result()
        except RefusedError as error:
            if _is_node_failure(error):
                raise
            return None


def _is_node_failure(error: RemoteError) -> bool:
    return is_transient(error) or (isinstance(error, RefusedError) and error.status >= HTTPStatus.INTERNAL_SERVER_ERROR)


@asynccontextmanager
async def open_target_node(url: str | None) -> AsyncIterator[HttpTargetNode | None]:
    """Yield the look-ups in the node at `url`; None without one."""
    if url is None:
        yield None
        return
    async with open_client(url, RESPONSE_TIMEOUT_S, names_path=False) as node:
        yield HttpTargetNode(node)
