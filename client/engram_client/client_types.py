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


class _Counterpart(NamedTuple):
    wrong_type: type
    description: str


_COUNTERPARTS: Final[Mapping[type, _Counterpart]] = {
    AsyncEngram: _Counterpart(Engram, "an AsyncEngram, not an Engram"),
    Engram: _Counterpart(AsyncEngram, "an Engram, not an AsyncEngram"),
    Documents: _Counterpart(AsyncDocuments, "documents of an Engram, not of an AsyncEngram"),
    AsyncSession: _Counterpart(Session, "a session of an AsyncEngram, not of an Engram"),
    Session: _Counterpart(AsyncSession, "a session of an Engram, not of an AsyncEngram"),
}


def check_client_type(expected_type: type, client: object) -> None:
    """Reject a synchronous client or session where `expected_type` is asynchronous, and the reverse.

    Raises:
        TypeError: `client` is of the other kind: its calls could not be awaited, or would never be.
    """
    counterpart = _COUNTERPARTS[expected_type]
    if isinstance(client, counterpart.wrong_type):
        raise TypeError(f"this takes {counterpart.description}")


def to_sync_client(client: Engram | AsyncEngram, adapter: object) -> Engram:
    """Return `client`, or a synchronous one for the same nodes, which is closed when `adapter` is no longer used.

    Raises:
        TypeError: The client is asynchronous, and has an HTTP client of the caller's.
    """
    if isinstance(client, Engram):
        return client
    if client._constructor_options is None:  # noqa: SLF001 - of this package
        raise TypeError("this takes an Engram, or an AsyncEngram without `http`: it needs connections for threads")
    sync_client = Engram(**client._constructor_options)  # noqa: SLF001
    sync_client._transport.local_node = client._transport.local_node  # noqa: SLF001
    weakref.finalize(adapter, _close_sync_client, sync_client)
    return sync_client


def _close_sync_client(sync_client: Engram) -> None:
    sync_client._transport.local_node = None  # noqa: SLF001 - the original client stops that node
    sync_client.close()
