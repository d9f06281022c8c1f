"""`engram export`: writes the events of a running or stopped node as lines of JSON."""

from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, asynccontextmanager
from typing import Literal
from urllib.parse import urlencode

import msgspec

from engram import __version__
from engram.cli.files import open_output, validate_stream
from engram.cli.node_client import open_client
from engram.cli.offline import open_log_after_erasure
from engram.cli.progress import ProgressReporter
from engram.errors import ConfigError
from engram.events import TENANT_DEFAULT
from engram.import_export.dump import stream_export
from engram.import_export.export_format import ExportHeader, ExportReader
from engram.projections.primary.keyring import find_tenants_with_data
from engram.projections.primary.store import PrimaryStore
from engram.settings.config import Config
from engram.util.clock import SystemClock
from engram.util.wording import format_count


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

    def to_query_string(self) -> str:
        """Return the query string for GET /export."""
        stale = "true" if self.is_stale else None
        parameters = {
            "after": self.after,
            "session_id": self.session_id,
            "user_id": self.user_id,
            "only": self.only,
            "stale": stale,
        }
        return urlencode({name: value for name, value in parameters.items() if value is not None})


async def run(config: Config, options: ExportOptions, progress: ProgressReporter) -> int:
    """Write an export and check it while it is written.

    Raises:
        ConfigError: There is no log or no such tenant, or the file already exists.
        CorruptionError: The log, or what came over the network, is damaged.
        StorageError: The node runs and no `--url` was given, or a disk failed.
        RemoteError: The node at `--url` is unreachable, or rejects the request.
    """
    reader = ExportReader()
    async with _open_export_stream(config, options, progress) as parts, open_output(options.file) as file:
        async for part in validate_stream(parts, reader):
            await file.write(part)
        end = reader.finish()
    progress.report(
        f"{format_count(end.events, 'event')} in {format_count(end.entries, 'entry')}, up to log entry {end.index}"
    )
    return 0


async def _is_known_tenant(store: PrimaryStore, tenant: str) -> bool:
    """Return whether a tenant exists or did: the deletions of a deleted one are needed to restore older backups."""
    if tenant == TENANT_DEFAULT or tenant in store.keyring.tenants:
        return True
    return bool(await store.run_query(lambda connection: find_tenants_with_data(connection, [tenant])))


@asynccontextmanager
async def _open_export_stream(
    config: Config, options: ExportOptions, progress: ProgressReporter
) -> AsyncIterator[AsyncGenerator[bytes]]:
    if options.url is not None:
        async with open_client(options.url) as node, node.stream(f"/export?{options.to_query_string()}") as parts:
            yield parts
        return
    async with open_log_after_erasure(config, progress) as (log, offline_log, store):
        head = ExportHeader(
            engram=__version__,
            created_at_ms=SystemClock().now_ms(),
            store_id=log.state.store_id,
            cluster_id=log.state.cluster_id,
            after=options.after,
            session_id=options.session_id,
            user_id=options.user_id,
        )
        tenant, only_deletions = options.tenant or TENANT_DEFAULT, options.only == "deletions"
        if not await _is_known_tenant(store, tenant):
            raise ConfigError(f"tenant {tenant!r} is unknown in {config.data_dir}")
        async with aclosing(stream_export(offline_log, store, head, tenant, only_deletions=only_deletions)) as lines:
            yield lines
