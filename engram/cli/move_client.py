"""The requests of `engram user move` to one of its two clusters."""

from collections.abc import AsyncGenerator, AsyncIterator, Mapping
from contextlib import aclosing, asynccontextmanager
from http import HTTPStatus
from typing import Final, NamedTuple
from urllib.parse import quote, urlencode

from engram.api.schemas.users import UserGone
from engram.cli.import_online import RESPONSE_TIMEOUT_S, ImportPolicy, PartSender
from engram.cli.node_client import READ_TIMEOUT_S, NodeClient, RefusedError, RemoteError, open_client
from engram.import_export.export_format import ExportEntry, ExportHeader, ExportReader
from engram.import_export.export_splitting import ExportPart
from engram.import_export.inventory import Inventory

_IMPORT_POLICY: Final = ImportPolicy(on_conflict="stop", deletions="undo", from_line=2)
"""Without `undo`, nothing arrives of a user who has left this cluster before."""

_CONFLICT_HINT: Final = "; the user stays in the source: delete one of the two, and run the command again"


class UserSnapshot(NamedTuple):
    """What a cluster has of a user."""

    head: ExportHeader
    log_index: int
    """It includes every write up to here."""
    inventory: Inventory

    @property
    def cluster_id(self) -> str:
        """The id of the cluster, or of the store of a standalone node."""
        return self.head.cluster_id or self.head.store_id


class MoveClient:
    """A client of the source or the target. Its methods raise RemoteError with the name of the side, and CorruptionError."""

    def __init__(self, side: str, url: str, headers: Mapping[str, str]) -> None:
        self.url = url
        self._side = side
        self._headers = headers

    async def stream_export(self, **query: str) -> AsyncGenerator[bytes]:
        """Yield the bytes of an export."""
        async with (
            self._connect(READ_TIMEOUT_S, names_path=True) as node,
            node.stream(f"/export?{urlencode(query)}") as chunks,
        ):
            async for data in chunks:
                yield data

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
        return UserSnapshot(reader.head, reader.end.index, inventory)

    async def import_part(self, part: ExportPart) -> None:
        """Import a part of an export; what is there already is skipped."""
        async with self._connect(RESPONSE_TIMEOUT_S) as node:
            await PartSender(node, _IMPORT_POLICY, conflict_hint=_CONFLICT_HINT).send(part)

    async def forget_user(self, user_id: str, *, if_unchanged_since: int) -> UserGone | None:
        """Forget a user, and return what was deleted; None: the user has changed after that log index."""
        segment = quote(user_id, safe="").replace(".", "%2E")  # the ids `.` and `..` would change the path
        query = {"if_unchanged_since": str(if_unchanged_since)}
        async with self._connect(RESPONSE_TIMEOUT_S) as node:
            try:
                return await node.request_json("DELETE", f"/users/{segment}", UserGone, query=query)
            except RefusedError as error:
                if error.status == HTTPStatus.PRECONDITION_FAILED:
                    return None
                if error.problem_code == "unknown_parameter":
                    raise RemoteError(
                        "it runs a version that cannot delete a user on a condition: upgrade it"
                    ) from None
                raise

    @asynccontextmanager
    async def _connect(self, timeout_s: float, *, names_path: bool = False) -> AsyncIterator[NodeClient]:
        """Open a client for this side, and put the side's name before its errors."""
        option = "--from" if self._side == "source" else "--to"
        try:
            async with open_client(
                self.url, timeout_s, keep_alive=False, headers=self._headers, url_option=option, names_path=names_path
            ) as node:
                yield node
        except RemoteError as error:
            raise RemoteError(f"the {self._side}: {error}") from None
