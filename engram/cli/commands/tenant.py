"""`engram tenant`: the tenants of a running node, and their limits."""

from typing import TextIO
from urllib.parse import quote

import msgspec
from msgspec import UNSET, UnsetType
from msgspec.structs import asdict
from rich import box
from rich.console import Console
from rich.table import Table

from engram.api.handlers.tenants import TenantList, TenantView
from engram.cli.commands.cluster import NON_TTY_WIDTH, RESPONSE_TIMEOUT_S, local_node_url
from engram.cli.node_client import NodeClient, open_client
from engram.cli.progress import ProgressReporter
from engram.settings.config import Config
from engram.util.wording import format_count

LIMIT_NAMES = ("messages", "bytes", "sessions", "keys", "requests_per_s")


class TenantOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options of `engram tenant`."""

    action: str
    url: str | None
    name: str = ""
    messages: int | UnsetType | None = UNSET
    """None: remove this limit; UNSET: keep it. The same for the other limits."""
    bytes: int | UnsetType | None = UNSET
    sessions: int | UnsetType | None = UNSET
    keys: int | UnsetType | None = UNSET
    requests_per_s: int | UnsetType | None = UNSET


async def run(config: Config, options: TenantOptions, out: TextIO, progress: ProgressReporter) -> int:
    """Run the action in the options.

    Raises:
        ConfigError: The settings do not give the node's address.
        RemoteError: The node is unreachable, or rejects the request.
    """
    url = options.url or local_node_url(config)
    async with open_client(url, RESPONSE_TIMEOUT_S) as cluster:
        path = f"/tenants/{quote(options.name, safe='')}"
        match options.action:
            case "set":
                tenant = await cluster.request_json("PUT", path, TenantView)
                changes = {name: value for name in LIMIT_NAMES if (value := getattr(options, name)) is not UNSET}
                if changes:
                    tenant = await cluster.request_json("PUT", path, TenantView, asdict(tenant.limits) | changes)
                progress.report(f"tenant {tenant.name} may have {_format_limits(tenant)}")
            case "delete":
                tenant = await cluster.request_json("DELETE", path, TenantView)
                progress.report(
                    f"tenant {tenant.name} is closed, and is being deleted with its {format_count(tenant.sessions, 'session')}: "
                    "`engram tenant list` shows it until nothing is left"
                )
            case "list":
                await _print_tenant_table(cluster, out)
            case other:
                raise AssertionError(other)
    return 0


def _format_limits(tenant: TenantView) -> str:
    descriptions = [
        f"{limit:,} {name.replace('_', ' ')}"
        for name in LIMIT_NAMES
        if (limit := getattr(tenant.limits, name)) is not None
    ]
    return ", ".join(descriptions) or "as much as it likes"


async def _print_tenant_table(cluster: NodeClient, out: TextIO) -> None:
    table = Table("tenant", "sessions", "messages", "bytes", "keys", "may have", "old versions", box=box.SIMPLE_HEAD)
    query = {"limit": "200"}
    while True:
        page = await cluster.request_json("GET", "/tenants", TenantList, query=query)
        for tenant in page.tenants:
            numbers = (f"{each:,}" for each in (tenant.sessions, tenant.messages, tenant.bytes, tenant.keys))
            limits = "is being deleted" if tenant.deleted else _format_limits(tenant)
            table.add_row(tenant.name, *numbers, limits, f"{tenant.old_version_bytes:,} bytes")
        if page.next_cursor is None:
            break
        query["cursor"] = page.next_cursor
    console = Console(file=out, highlight=False, markup=False)
    console.print(table, width=console.width if out.isatty() else NON_TTY_WIDTH)
