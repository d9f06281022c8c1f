"""Look-ups in the target node of an import: the owners of its sessions, and the messages that earlier imports stored."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from http import HTTPStatus
from typing import TypeVar
from urllib.parse import quote

import aiohttp
import msgspec

from engram.cli.import_online import RESPONSE_TIMEOUT_S, RETRIES_MAX, RETRY_MAX_S, RETRY_S, RETRYABLE_STATUSES
from engram.cli.node_client import (
    CONNECT_TIMEOUT_S,
    RemoteError,
    decode_response,
    error_from_response,
    open_client,
    unreachable_error,
)
from engram.import_export.importers.session_resolver import SessionOwners

ResponseT = TypeVar("ResponseT")


class _SessionResponse(msgspec.Struct):
    user_id: str | None = None
    agent_id: str | None = None


class _MessageResponse(msgspec.Struct):
    content: str


class HttpTargetNode:
    """A `TargetNode` for the thread of the conversion; the requests run on the event loop that created it."""

    def __init__(self, client: aiohttp.ClientSession, url: str) -> None:
        self._client = client
        self._url = url
        self._loop = asyncio.get_running_loop()

    def get_session_owners(self, session_id: str) -> SessionOwners | None:
        """Return the owners of a session; None if it does not exist."""
        session = self._get_json(_SessionResponse, "sessions", session_id)
        return None if session is None else SessionOwners(session.user_id, session.agent_id)

    def get_message_text(self, session_id: str, message_id: str) -> str | None:
        """Return the text of a message; None if it does not exist."""
        message = self._get_json(_MessageResponse, "sessions", session_id, "messages", message_id)
        return None if message is None else message.content

    def _get_json(self, response_type: type[ResponseT], *segments: str) -> ResponseT | None:
        if not {".", ".."}.isdisjoint(segments):  # a URL cannot have these
            return None
        path = "/".join(quote(segment, safe="") for segment in segments)
        data = asyncio.run_coroutine_threadsafe(self._get_with_retry(f"{self._url}/{path}"), self._loop).result()
        return None if data is None else decode_response(self._url, data, response_type)

    async def _get_with_retry(self, url: str) -> bytes | None:
        """Return the body; None if there is no such thing, or the key may not see it. A conflict then stops the import."""
        failure = RemoteError("the import was stopped")
        for attempt in range(RETRIES_MAX):
            if self._client.closed:
                break
            try:
                async with self._client.get(url) as response:
                    data = await response.read()
            except aiohttp.ClientConnectorCertificateError as error:  # waiting does not change that
                raise unreachable_error(self._url, error) from None
            except (aiohttp.ClientError, OSError) as error:
                failure = unreachable_error(self._url, error)
            else:
                if response.status not in RETRYABLE_STATUSES and response.status < HTTPStatus.INTERNAL_SERVER_ERROR:
                    return data if response.ok else None
                failure = error_from_response(self._url, response.status, data)
            await asyncio.sleep(min(RETRY_MAX_S, RETRY_S * 2**attempt))
        raise failure


@asynccontextmanager
async def open_target_node(url: str | None) -> AsyncIterator[HttpTargetNode | None]:
    """Yield the look-ups in the node at `url`; None without one."""
    if url is None:
        yield None
        return
    async with open_client(
        url, aiohttp.ClientTimeout(total=None, connect=CONNECT_TIMEOUT_S, sock_read=RESPONSE_TIMEOUT_S)
    ) as client:
        yield HttpTargetNode(client, url)
