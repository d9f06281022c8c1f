"""A client of an OpenAI-compatible server that is made when it is first needed: `openai` takes half a second to import."""

import asyncio
from typing import TYPE_CHECKING, Final
from urllib.parse import urlsplit
from urllib.request import getproxies

from engram.inference.remote.base_url import BASE_URL, add_api_version
from engram.util.addresses import is_loopback
from engram.util.clock import Clock

if TYPE_CHECKING:
    from engram.inference.remote.client import OpenAIClient


DEFAULT_PORTS: Final = {"http": 80, "https": 443}

CONNECT_TIMEOUT_S: Final = 1.0
"""Timeout of the check whether a server accepts connections."""


class LazyOpenAIClient:
    """Makes the client once, in a thread, at the first request."""

    def __init__(self, *, base_url: str | None, api_key: str | None, clock: Clock, is_foreign: bool = False) -> None:
        """Connect to nothing yet. `is_foreign`: it is another server than that of the settings."""
        self.is_openai = add_api_version(base_url).rstrip("/") == BASE_URL
        self._base_url = base_url
        self._api_key = api_key
        self._clock = clock
        self._is_foreign = is_foreign
        self._lock = asyncio.Lock()
        self._client: OpenAIClient | None = None

    async def get_client(self) -> OpenAIClient:
        """Return the client."""
        async with self._lock:
            if self._client is None:
                self._client = await asyncio.to_thread(self._create_client)
            return self._client

    async def is_reachable(self) -> bool:
        """Return whether the server accepts connections, without making the client first.

        True without a check if the client exists already, or a proxy is in between.
        """
        address = urlsplit(add_api_version(self._base_url))
        host = address.hostname or ""
        if self._client is not None or (getproxies() and not is_loopback(host)):
            return True
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                _, writer = await asyncio.open_connection(host, address.port or DEFAULT_PORTS.get(address.scheme, 443))
        except OSError, TimeoutError:
            return False
        writer.close()
        return True

    async def close(self) -> None:
        """Close the connections. A later request makes a new client."""
        client, self._client = self._client, None
        if client is not None:
            await client.close()

    def _create_client(self) -> OpenAIClient:
        from engram.inference.remote.client import OpenAIClient  # noqa: PLC0415 - see above

        return OpenAIClient(
            base_url=self._base_url, api_key=self._api_key, clock=self._clock, is_foreign=self._is_foreign
        )
