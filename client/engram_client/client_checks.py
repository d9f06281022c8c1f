"""Ensures that an adapter has the kind of client that it needs, asynchronous or synchronous."""

import weakref
from collections.abc import Mapping
from typing import Final, NamedTuple

from engram_client.asynchronous.client import AsyncEngram
from engram_client.asynchronous.documents import AsyncDocuments
from engram_client.asynchronous.session import AsyncSession
from engram_client.synchronous.client import Engram
from engram_client.synchronous.documents import Documents
from engram_client.synchronous.session import Session


class _Twin(NamedTuple):
    kind: type
    takes: str


_TWINS: Final[Mapping[type, _Twin]] = {
    AsyncEngram: _Twin(Engram, "an AsyncEngram, not an Engram"),
    Engram: _Twin(AsyncEngram, "an Engram, not an AsyncEngram"),
    Documents: _Twin(AsyncDocuments, "documents of an Engram, not of an AsyncEngram"),
    AsyncSession: _Twin(Session, "a session of an AsyncEngram, not of an Engram"),
    Session: _Twin(AsyncSession, "a session of an Engram, not of an AsyncEngram"),
}


def refuse_twin(wanted: type, given: object) -> None:
    """Reject a synchronous client or session where `expected_type` is asynchronous, and the reverse.

    Raises:
        TypeError: `client` is of the other kind: its calls could not be awaited, or would never be.
    """
    twin = _TWINS[wanted]
    if isinstance(given, twin.kind):
        raise TypeError(f"this takes {twin.takes}")


def synchronous(client: Engram | AsyncEngram, adapter: object) -> Engram:
    """Return `client`, or a synchronous one for the same nodes, which is closed when `adapter` is no longer used.

    Raises:
        TypeError: The client is asynchronous, and has an HTTP client of the caller's.
    """
    if isinstance(client, Engram):
        return client
    if client._options is None:  # noqa: SLF001 - of this package
        raise TypeError("this takes an Engram, or an AsyncEngram without `http`: it needs connections for threads")
    twin = Engram(**client._options)  # noqa: SLF001
    twin._exchange.local = client._exchange.local  # noqa: SLF001
    weakref.finalize(adapter, _close, twin)
    return twin


def _close(twin: Engram) -> None:
    twin._exchange.local = None  # noqa: SLF001 - the original client stops that node
    twin.close()
