# Made from asynchronous/pagination.py by tools/generate_sync_client.py: change it there.
"""Paginated lists."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final, Generic, TypeVar

from engram_client.errors import NotFoundError
from engram_client.http.call import ApiCall, Page
from engram_client.synchronous.transport import Transport

T = TypeVar("T")

PAGE_SIZE_MAX: Final = 200
"""Items per page during an iteration: the most that a node returns."""


class Pages(Generic[T]):
    """A list of any length: `for item in pages` fetches as it goes, and leaves nothing out."""

    def __init__(self, transport: Transport, call: ApiCall[Page[T]], *, empty_if_no_session: bool = False) -> None:
        """`empty_if_no_session`: if the session does not exist yet, the list is empty."""
        self._transport = transport
        self._call = call
        self._empty_if_no_session = empty_if_no_session

    def __repr__(self) -> str:
        return f"<{type(self).__name__}: iterate over it, or call all() for a list>"

    def page(self, cursor: str | None = None, *, limit: int = 50) -> Page[T]:
        """Return the first page, or the one at `cursor`, which is `next_cursor` of the page before.

        `limit` is 1 to 200. A page may have fewer items although another one follows.
        """
        call = replace(self._call, query={**self._call.query, "limit": limit, "cursor": cursor})
        try:
            return self._transport.request(call)
        except NotFoundError as error:
            if self._empty_if_no_session and error.code == "session_not_found":
                return Page([], None)
            raise

    def all(self) -> list[T]:
        """Return the whole list."""
        return [item for item in self]

    def __iter__(self) -> Iterator[T]:
        page = self.page(limit=PAGE_SIZE_MAX)
        while True:
            for item in page.items:
                yield item
            if page.next_cursor is None:
                return
            page = self.page(page.next_cursor, limit=PAGE_SIZE_MAX)
