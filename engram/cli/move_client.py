"""The requests of `engram user move` to one of its two clusters."""

from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing
from http import HTTPStatus
from typing import Final, NamedTuple
from urllib.parse import quote, urlencode

import aiohttp
from yarl import URL

from engram.api.http.common_schemas import Problem
from engram.api.schemas.users import UserGone
from engram.cli.import_online import RESPONSE_TIMEOUT_S, ImportPolicy, PartSender
from engram.cli.node_client import (
    CONNECT_TIMEOUT_S,
    RemoteError,
    decode_response,
    error_from_response,
    format_address_hint,
    open_client,
    stream_get,
    unreachable_error,
)
from engram.import_export.export_format import ExportEntry, ExportReader
from engram.import_export.export_splitting import ExportPart
from engram.import_export.inventory import Inventory

_TIMEOUT: Final = aiohttp.ClientTimeout(total=None, connect=CONNECT_TIMEOUT_S, sock_read=RESPONSE_TIMEOUT_S)

_IMPORT_POLICY: Final = ImportPolicy(on_conflict="stop", deletions="undo", from_line=2)
"""Without `undo`, nothing arrives of a user who has left this cluster before."""

_CONFLICT_HINT: Final = "; the user stays in the source: delete one of the two, and run the command again"


class UserSnapshot(NamedTuple):
    """What a cluster has of a user."""

    cluster_id: str
    log_index: int
    """It includes every write up to here."""
    inventory: Inventory


class MoveClient:
    """A client of the source or the target. Its methods raise RemoteError with the name of the side, and CorruptionError."""

    def __init__(self, side: str, url: str, headers: Mapping[str, str]) -> None:
        self.url = url
        self._side = side
        self._headers = headers

    async def stream_export(self, **query: str) -> AsyncGenerator[bytes]:
        """Yield the bytes of an export."""
        try:
            async with stream_get(self.url, f"/export?{urlencode(query)}", self._headers) as chunks:
                async for data in chunks:
                    yield data
        except RemoteError as error:
            raise self._name_side(error) from None

    async def read_entries(self, reader: ExportReader, **query: str) -> AsyncGenerator[ExportEntry]:
        """Yield the entries of an export, which `reader` checks."""
        async with aclosing(self.stream_export(**query)) as chunks:
            async for data in chunks:
                for entry in reader.feed(data):
                    yield entry
        reader.finish()

    async def read_user(self, user_id: str) -> UserSnapshot:
        """Return what the cluster has of a user, with every write that it has acknowledged."""
        reader, inventory = ExportReader(), Inventory()
        async with aclosing(self.read_entries(reader, user_id=user_id)) as entries:
            async for entry in entries:
                inventory.add_entry(entry.events)
        assert reader.head is not None
        assert reader.end is not None
        return UserSnapshot(reader.head.cluster_id or reader.head.store_id, reader.end.index, inventory)

    async def import_part(self, part: ExportPart) -> None:
        """Import a part of an export; what is there already is skipped."""
        try:
            async with open_client(self.url, _TIMEOUT, keep_alive=False, headers=self._headers) as client:
                await PartSender(client, self.url, _IMPORT_POLICY, conflict_hint=_CONFLICT_HINT).send(part)
        except RemoteError as error:
            raise self._name_side(error) from None

    async def forget_user(self, user_id: str, *, if_unchanged_since: int) -> UserGone | None:
        """Forget a user, and return what was deleted; None: the user has changed after that log index."""
        segment = quote(user_id, safe="").replace(".", "%2E")  # the ids `.` and `..` would change the path
        url = URL(f"{URL(self.url)}/users/{segment}?if_unchanged_since={if_unchanged_since}", encoded=True)
        try:
            async with open_client(self.url, _TIMEOUT, headers=self._headers) as client, client.delete(url) as response:
                data = await response.read()
        except (aiohttp.ClientError, OSError) as error:
            raise self._name_side(unreachable_error(self.url, error)) from None
        if response.ok:
            return decode_response(self.url, data, UserGone)
        if response.status == HTTPStatus.PRECONDITION_FAILED:
            return None
        if (
            response.status == HTTPStatus.BAD_REQUEST
            and decode_response(self.url, data, Problem).code == "unknown_parameter"
        ):
            raise self._name_side(RemoteError("it runs a version that cannot delete a user on a condition: upgrade it"))
        raise self._name_side(error_from_response(self.url, response.status, data, has_own_headers=True))

    def _name_side(self, error: RemoteError) -> RemoteError:
        own_hint = format_address_hint("--from" if self._side == "source" else "--to")
        return RemoteError(f"the {self._side}: {str(error).replace(format_address_hint('--url'), own_hint)}")
