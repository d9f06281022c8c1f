"""Paginated lists."""

from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Final, Generic, TypeVar

from engram_client.asynchronous.transport import AsyncTransport
from engram_client.errors import NotFoundError
from engram_client.http import routes
from engram_client.http.call import ApiCall, Page, make_page_reader
from engram_client.wire import MessageList, MessageView, SessionList

T = TypeVar("T")

PAGE_SIZE_MAX: Final = 200
"""Items per page during an iteration: the most that a node returns."""

read_sessions_page = make_page_reader(SessionList, lambda page: page.sessions)
read_messages_page = make_page_reader(MessageList, lambda page: page.messages)


class AsyncPages(Generic[T]):
    """A list of any length: `async for item in pages` fetches as it goes, and leaves nothing out."""

    def __init__(self, transport: AsyncTransport, call: ApiCall[Page[T]], *, empty_if_no_session: bool = False) -> None:
        """`empty_if_no_session`: if the session does not exist yet, the list is empty."""
        self._transport = transport
        self._call = call
        self._empty_if_no_session = empty_if_no_session

    def __repr__(self) -> str:
        return f"<{type(self).__name__}: iterate over it, or call all() for a list>"

    async def page(self, cursor: str | None = None, *, limit: int = 50) -> Page[T]:
        """Return the first page, or the one at `cursor`, which is `next_cursor` of the page before.

        `limit` is 1 to 200. A page may have fewer items although another one follows.
        """
        call = replace(self._call, query={**self._call.query, "limit": limit, "cursor": cursor})
        try:
            return await self._transport.request(call)
        except NotFoundError as error:
            if self._empty_if_no_session and error.code == "session_not_found":
                return Page([], None)
            raise

    async def all(self) -> list[T]:
        """Return the whole list."""
        return [item async for item in self]

    async def __aiter__(self) -> AsyncIterator[T]:
        page = await self.page(limit=PAGE_SIZE_MAX)
        while True:
            for item in page.items:
                yield item
            if page.next_cursor is None:
                return
            page = await self.page(page.next_cursor, limit=PAGE_SIZE_MAX)


class AsyncUserMessages(AsyncPages[MessageView]):
    """The messages of a user's sessions. A cursor has the cursor of the next session, that of the next message, and its session."""

    def __init__(self, transport: AsyncTransport, user_id: str, agent_id: str | None) -> None:
        call = ApiCall(route=routes.LIST_MESSAGES, read_response=read_messages_page, owner={"user_id": user_id})
        super().__init__(transport, call)
        query = {"user_id": user_id, "agent_id": agent_id}
        self._sessions = AsyncPages(
            transport, ApiCall(route=routes.LIST_SESSIONS, read_response=read_sessions_page, query=query)
        )

    async def page(self, cursor: str | None = None, *, limit: int = 50) -> Page[MessageView]:
        """Return up to `limit` messages, 1 to 200, all of one session. A page may be empty although another one follows."""
        next_session, _, position = (cursor or "").partition(".")
        next_message, _, session_id = position.partition(".")
        if not next_message:
            sessions = await self._sessions.page(next_session or None, limit=1)
            if not sessions.items:
                return Page([], None)
            session_id, next_session = sessions.items[0].session_id, sessions.next_cursor or ""
        messages = AsyncPages(self._transport, replace(self._call, path_params=[session_id]), empty_if_no_session=True)
        page = await messages.page(next_message or None, limit=limit)
        return Page(
            page.items, f"{next_session}.{page.next_cursor}.{session_id}" if page.next_cursor else next_session or None
        )
