"""For the tests of programs that use engram: a pytest plugin, and an HTTP transport that injects faults.

`pytest_plugins = ["engram_client.testing"]` in the topmost conftest.py enables the fixtures. They need engram-server. The plugin is not
loaded automatically: an installed client must not slow down other tests, or add fixtures whose names clash with theirs.
"""

from collections.abc import Iterable, Iterator
from typing import Any, Literal

import httpx2
import pytest

from engram_client.local import LocalNode
from engram_client.synchronous.client import Engram
from engram_client.synchronous.session import Session
from engram_client.synchronous.transport import Transport
from engram_client.synchronous.user import User


@pytest.fixture(scope="session")
def engram_node() -> Iterator[str]:
    """The URL of a node that runs for the whole test run; its data is deleted at the end. Tests reach it by that alone, without a key."""
    node = LocalNode(None, {}, has_key=False)
    yield node.ensure_started("")
    node.close()


@pytest.fixture
def engram(engram_node: str, request: pytest.FixtureRequest) -> Iterator[Engram]:
    """A client whose sessions are isolated from those of other tests, even if their ids are equal, and deleted afterwards."""
    prefix = f"{request.node.name[:100]}/"
    with _PrefixedEngram(engram_node, prefix) as client:
        yield client
    with Engram(engram_node) as client:  # a user's searches and contexts would find these sessions in later tests
        for session in client.sessions(prefix=prefix).all():
            client.session(session.session_id).delete()


class _PrefixedEngram(Engram):
    """Puts a prefix before every session id."""

    def __init__(self, url: str, prefix: str) -> None:
        super().__init__(url)
        self._prefix = prefix

    def session(self, session_id: str, **owner: Any) -> Session:
        return super().session(self._prefix + session_id, **owner)

    def create_session(self, session_id: str | None = None, **owner: Any) -> Session:
        return super().create_session(None if session_id is None else self._prefix + session_id, **owner)

    def user(self, user_id: str) -> User:
        return _PrefixedUser(self._transport, user_id, self._prefix)


class _PrefixedUser(User):
    """Puts a prefix before every session id, that of the default session included."""

    def __init__(self, transport: Transport, user_id: str, prefix: str) -> None:
        super().__init__(transport, user_id)
        self._prefix = prefix

    def session(self, session_id: str | None = None, **owner: Any) -> Session:
        return super().session(self._prefix + super().session(session_id, **owner).session_id, **owner)


Fault = Literal["request lost", "answer lost"] | int | None
"""What happens to a request. "request lost": the node never gets it. "answer lost": the node processes it, but its answer is lost. A
number: an answer with this status, without asking the node. None: no fault."""


class Faulty(httpx2.BaseTransport, httpx2.AsyncBaseTransport):
    """A transport that injects faults, for a client's `http`: `plan` has one for each request; after the last one there are none.

    `http=httpx2.Client(transport=Faulty(httpx2.HTTPTransport(), ["answer lost", 503]))`
    """

    def __init__(self, transport: httpx2.BaseTransport | httpx2.AsyncBaseTransport, plan: Iterable[Fault]) -> None:
        self.sent: list[httpx2.Request] = []
        """Every request, lost ones too."""
        self._transport = transport
        self._plan = iter(plan)

    def handle_request(self, request: httpx2.Request) -> httpx2.Response:
        """Send a request, or fail."""
        assert isinstance(self._transport, httpx2.BaseTransport), "an asynchronous one is for AsyncClient"
        fault = self._next_fault(request)
        if isinstance(fault, int):
            return httpx2.Response(fault)
        response = self._transport.handle_request(request)
        if fault is None:
            return response
        response.read()
        raise httpx2.ReadError("the answer was lost, as planned")

    async def handle_async_request(self, request: httpx2.Request) -> httpx2.Response:
        """Send a request, or fail."""
        assert isinstance(self._transport, httpx2.AsyncBaseTransport), "a synchronous one is for Client"
        fault = self._next_fault(request)
        if isinstance(fault, int):
            return httpx2.Response(fault)
        response = await self._transport.handle_async_request(request)
        if fault is None:
            return response
        await response.aread()
        raise httpx2.ReadError("the answer was lost, as planned")

    def close(self) -> None:
        """Close the real transport."""
        if isinstance(self._transport, httpx2.BaseTransport):
            self._transport.close()

    async def aclose(self) -> None:
        """Close the real transport."""
        if isinstance(self._transport, httpx2.AsyncBaseTransport):
            await self._transport.aclose()

    def _next_fault(self, request: httpx2.Request) -> Fault:
        """Return the fault for the next request; raise a `ConnectError` if the request is to be lost."""
        self.sent.append(request)
        fault = next(self._plan, None)
        if fault == "request lost":
            raise httpx2.ConnectError("the request was lost, as planned")
        return fault
