"""The requests of `engram learn` to a running node, with retries during a restart or a change of leader."""

import asyncio
from collections.abc import AsyncIterator, Mapping
from typing import Final, TypeVar
from urllib.parse import quote

import aiohttp

from engram.api.http.common_schemas import Problem
from engram.api.schemas.learning import LearningProgress, LearningStatus
from engram.api.schemas.resources import SessionList, SessionView
from engram.cli.import_online import RETRY_MAX_S, RETRY_S, RETRYABLE_STATUSES
from engram.cli.node_client import RemoteError, decode_response, error_from_response, unreachable_error
from engram.util.clock import SystemClock

PAGE_SIZE: Final = 200

_LATEST: Final = {"consistency": "linearizable"}
"""A follower's own state may lack the newest sessions and tokens."""

ResponseT = TypeVar("ResponseT")


class _RefusedError(RemoteError):
    """A node refused a request with `problem_code`."""

    def __init__(self, text: str, problem_code: str) -> None:
        super().__init__(text)
        self.problem_code = problem_code


class LearningClient:
    """Sends requests to one node, and follows its redirects. All methods raise RemoteError if it refuses or stays unreachable."""

    def __init__(self, client: aiohttp.ClientSession, url: str, *, retry_s: float) -> None:
        """`retry_s`: for how long a request is retried after its first failure."""
        self._client = client
        self._url = url
        self._clock = SystemClock()
        self._retry_s = retry_s
        self._has_answered = False

    async def fetch_status(self) -> LearningStatus:
        """Return the state of learning for the tenant."""
        return await self._request("GET", "/learning", _LATEST, LearningStatus)

    async def iter_sessions(self, user_id: str | None, *, with_preview: bool) -> AsyncIterator[SessionView]:
        """Yield the sessions of a user, or of all, oldest first."""
        query = {**_LATEST, "limit": str(PAGE_SIZE), "preview": str(with_preview).lower()}
        if user_id is not None:
            query["user_id"] = user_id
        while True:
            page = await self._request("GET", "/sessions", query, SessionList)
            for session in page.sessions:
                yield session
            if page.next_cursor is None:
                return
            query["cursor"] = page.next_cursor

    async def learn(self, session_id: str, *, wait_s: int, rereads: bool, after: int) -> LearningProgress | None:
        """Have a session read for `wait_s`, or with 0 only counted; None if it was deleted or has opted out.

        The result has the notes recorded after the log index `after`.
        """
        query = {"wait": str(wait_s), "again": str(rereads).lower(), "after": str(after)}
        try:
            return await self._request("POST", f"/sessions/{quote(session_id, safe='')}/learn", query, LearningProgress)
        except _RefusedError as error:
            if error.problem_code == "session_not_found":
                return None
            # A tenant that has turned learning off gets the same code as a session that has opted out.
            if error.problem_code == "learning_off" and (await self.fetch_status()).enabled:
                return None
            raise

    async def _request(
        self, method: str, path: str, query: Mapping[str, str], response_type: type[ResponseT]
    ) -> ResponseT:
        backoff_s, deadline_s = RETRY_S, None
        while True:
            try:
                async with self._client.request(method, self._url + path, params=query) as response:
                    data = await response.read()
            except (aiohttp.ClientError, OSError) as error:
                failure = unreachable_error(self._url, error)
                if not self._has_answered:  # more likely a wrong address than a restart
                    raise failure from None
            else:
                self._has_answered = True
                if response.ok:
                    return decode_response(self._url, data, response_type)
                failure = error_from_response(self._url, response.status, data)
                if response.status not in RETRYABLE_STATUSES:
                    raise _RefusedError(str(failure), decode_response(self._url, data, Problem).code)
            deadline_s = deadline_s or self._clock.monotonic_s() + self._retry_s
            if self._clock.monotonic_s() >= deadline_s:
                raise failure
            await asyncio.sleep(backoff_s)
            backoff_s = min(RETRY_MAX_S, 2 * backoff_s)
