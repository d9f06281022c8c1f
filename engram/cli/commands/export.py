"""`engram export`: writes the events of a running or stopped node as lines of JSON."""

from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, asynccontextmanager
from typing import Literal
from urllib.parse import urlencode

import msgspec

from engram import __version__
from engram.cli.files import checked, output
from engram.cli.node_client import stream_from
from engram.cli.offline import open_clean_log
from engram.cli.progress import ShownProgress
from engram.events import TENANT_DEFAULT
from engram.import_export.dump import export
from engram.import_export.export_format import ExportHead, ExportReader
from engram.settings.config import Config
from engram.util.clock import SystemClock


class ExportOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options of `engram export`."""

    file: str
    url: str | None
    """None: the data folder of a stopped node."""
    after: int
    session_id: str | None
    user_id: str | None = None
    only: Literal["deletions"] | None = None
    """`deletions`: only what was deleted, without any content."""
    tenant: str | None = None
    """For a stopped node; a running one knows the tenant by the key. None: the default tenant."""
    is_stale: bool = False
    """Whether to copy the node's current state, even if other nodes may have acknowledged later writes."""

    def query(self) -> str:
        """Return the query string for GET /export."""
        stale = "true" if self.is_stale else None
        named = {
            "after": self.after,
            "session_id": self.session_id,
            "user_id": self.user_id,
            "only": self.only,
            "stale": stale,
        }
        return urlencode({name: value for name, value in named.items() if value is not None})


async def run(config: Config, wanted: ExportOptions, progress: ShownProgress) -> int:
    """Write an export and check it while it is written.

    Raises:
        ConfigError: There is no log, or the file already exists.
        CorruptionError: The log, or what came over the network, is damaged.
        StorageError: The node runs and no `--url` was given, or a disk failed.
        RemoteError: The node at `--url` is unreachable, or rejects the request.
    """
    reader = ExportReader()
    async with _source(config, wanted, progress) as parts, output(wanted.file) as file:
        async for part in checked(parts, reader):
            await file.write(part)
        end = reader.finish()
    progress.say(f"{end.events} events in {end.entries} entries, up to log entry {end.index}")
    return 0


@asynccontextmanager
async def _source(
    config: Config, wanted: ExportOptions, progress: ShownProgress
) -> AsyncIterator[AsyncGenerator[bytes]]:
    if wanted.url is not None:
        async with stream_from(wanted.url, f"/export?{wanted.query()}") as parts:
            yield parts
        return
    async with open_clean_log(config, progress) as (log, stopped, store):
        head = ExportHead(
            engram=__version__,
            created_at_ms=SystemClock().now_ms(),
            store_id=log.state.store_id,
            cluster_id=log.state.cluster_id,
            after=wanted.after,
            session_id=wanted.session_id,
            user_id=wanted.user_id,
        )
        tenant, only_deletions = wanted.tenant or TENANT_DEFAULT, wanted.only == "deletions"
        async with aclosing(export(stopped, store, head, tenant, only_deletions=only_deletions)) as lines:
            yield lines
