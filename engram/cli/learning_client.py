"""The requests of `engram learn` to a running node, with retries during a restart or a change of leader."""

from collections.abc import AsyncIterator
from typing import Final
from urllib.parse import quote

from engram.api.schemas.learning import LearningProgress, LearningStatus
from engram.api.schemas.resources import SessionList, SessionView
from engram.cli.node_client import NodeClient, RefusedError, RetryPolicy, is_transient

PAGE_SIZE: Final = 200

_LATEST: Final = {"consistency": "linearizable"}
"""A follower's own state may lack the newest sessions and tokens."""


class LearningClient:
    """Sends requests to one node, and follows its redirects. All methods raise RemoteError if it refuses or stays unreachable."""

    def __init__(self, node: NodeClient, *, retry_s: float, rereads: bool, only_skipped: bool) -> None:
        """`retry_s`: for how long a request is retried after its first failure. The flags select the messages to read."""
        self._selection = {name: "true" for name, is_set in (("again", rereads), ("skipped", only_skipped)) if is_set}
        self._node = node
        # A node that has never answered is more likely a wrong address than a restart.
        self._retry = RetryPolicy(
            is_retryable=lambda error: node.has_answered and is_transient(error), duration_s=retry_s
        )

    async def fetch_status(self) -> LearningStatus:
        """Return the state of learning for the tenant."""
        return await self._node.request_json("GET", "/learning", LearningStatus, query=_LATEST, retry=self._retry)

    async def iter_sessions(self, user_id: str | None, *, with_preview: bool) -> AsyncIterator[SessionView]:
        """Yield the sessions of a user, or of all, oldest first."""
        query = {**_LATEST, "limit": str(PAGE_SIZE), "preview": str(with_preview).lower()}
        if user_id is not None:
            query["user_id"] = user_id
        while True:
            page = await self._node.request_json("GET", "/sessions", SessionList, query=query, retry=self._retry)
            for session in page.sessions:
                yield session
            if page.next_cursor is None:
                return
            query["cursor"] = page.next_cursor

    async def learn(
        self, session_id: str, *, wait_s: int, after: int, until: int | None = None
    ) -> LearningProgress | None:
        """Have a session read for `wait_s`, or with 0 only counted; None if it was deleted or has opted out.

        The result has the notes recorded after the log index `after`. `until` is that of an earlier result.
        """
        query = {"wait": str(wait_s), "after": str(after), **self._selection}
        if until is not None:
            query["until"] = str(until)
        path = f"/sessions/{quote(session_id, safe='')}/learn"
        try:
            return await self._node.request_json("POST", path, LearningProgress, query=query, retry=self._retry)
        except RefusedError as error:
            if error.problem_code == "session_not_found":
                return None
            # A tenant that has turned learning off gets the same code as a session that has opted out.
            if error.problem_code == "learning_off" and (await self.fetch_status()).enabled:
                return None
            raise
