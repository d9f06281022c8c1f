"""Where `engram-mcp` stores memories: in one session of one user, on a running node or on a local one that it starts."""

import asyncio
from collections.abc import Callable, Mapping
from pathlib import Path
from types import TracebackType
from typing import Final, Self

from engram_client.asynchronous.client import AsyncEngram
from engram_client.errors import ConflictError

REQUEST_TIMEOUT_S: Final = 10.0
"""Timeout of a request: for a model and its user, an error is better than a longer wait."""


class MemoryStorage:
    """Connects to the node when it is first needed, so that a host can start its servers in any order."""

    def __init__(
        self,
        session_id: str,
        user_id: str,
        *,
        url: str | None = None,
        folder: Path | None = None,
        agent_id: str | None = None,
        other_agents: Mapping[str, str] | None = None,
        find_url: Callable[[], str] | None = None,
        redact: bool = False,
    ) -> None:
        """`url`: as for the client. `folder` instead: the local node of this data folder, which is started if none runs.

        `find_url` instead: returns the current address of a node that may move; it may block. `agent_id`: only the user's
        sessions with this agent are read, and those with `other_agents`, which has for each the session that was written to under that name.
        `redact`: as for the client.
        """
        self.session_id = session_id
        self.user_id = user_id
        self.agent_id = agent_id
        self.other_agents: Mapping[str, str] = {}
        """Those of the given ones that have sessions; known once there is a client."""
        self._given_agents = other_agents or {}
        self._url = url
        self._find_url = find_url
        self._redact = redact
        self._folder = folder
        self._client: AsyncEngram | None = None
        self._connect_lock = asyncio.Lock()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None
    ) -> None:
        if self._client is not None:
            await self._client.aclose()

    async def get_client(self) -> AsyncEngram:
        """Return a client of the node, after creating the session there: reads of a user's memory need an existing one.

        Raises:
            ConflictError: The session is someone else's.
            UnavailableError: There is no node.
        """
        async with self._connect_lock:
            if self._find_url and (url := await asyncio.to_thread(self._find_url)) != self._url:
                moved, self._client, self._url = self._client, None, url
                if moved is not None:
                    await moved.aclose()
            if self._client is None:
                client = (
                    AsyncEngram(self._url, timeout_s=REQUEST_TIMEOUT_S, redact=self._redact)
                    if self._folder is None
                    else AsyncEngram.local(self._folder.expanduser(), redact=self._redact)
                )
                try:
                    await client.create_session(self.session_id, user_id=self.user_id, agent_id=self.agent_id)
                    self.other_agents = {
                        agent_id: session_id
                        for agent_id, session_id in self._given_agents.items()
                        if await anext(aiter(client.sessions(user_id=self.user_id, agent_id=agent_id)), None)
                    }
                except ConflictError as error:
                    await client.aclose()
                    raise ConflictError(
                        f"the session {self.session_id!r} does not belong to the user {self.user_id!r}: "
                        "set ENGRAM_SESSION to another name, or ENGRAM_USER to its user",
                        code=error.code,
                    ) from error
                except BaseException:
                    await client.aclose()
                    raise
                self._client = client
            return self._client
