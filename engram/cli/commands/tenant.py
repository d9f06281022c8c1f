"""`engram tenant`: the tenants of a running node, and their limits."""

from typing import TextIO
from urllib.parse import quote

import aiohttp
import msgspec
from msgspec import UNSET, UnsetType
from msgspec.structs import asdict
from rich import box
from rich.console import Console
from rich.table import Table

from engram.api.handlers.tenants import TenantList, TenantView
from engram.cli.commands.cluster import ANSWER_S, WIDE, Remote, own_url
from engram.cli.node_client import CONNECT_S, open_client
from engram.cli.progress import ShownProgress
from engram.settings.config import Config

LIMITS = ("messages", "bytes", "sessions", "keys", "requests_per_s")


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


async def run(config: Config, wanted: TenantOptions, out: TextIO, progress: ShownProgress) -> int:
    """Run the action in the options.

    Raises:
        ConfigError: The settings do not give the node's address.
        ClusterError: The node is unreachable, or rejects the request.
    """
    url = wanted.url or own_url(config)
    async with open_client(url, aiohttp.ClientTimeout(total=ANSWER_S, connect=CONNECT_S)) as client:
        remote = Remote(client, url)
        path = f"/tenants/{quote(wanted.name, safe='')}"
        match wanted.action:
            case "set":
                tenant = await remote.ask("PUT", path, TenantView)
                changes = {name: value for name in LIMITS if (value := getattr(wanted, name)) is not UNSET}
                if changes:
                    tenant = await remote.ask("PUT", path, TenantView, asdict(tenant.limits) | changes)
                progress.say(f"tenant {tenant.name} may have {_limits(tenant)}")
            case "delete":
                tenant = await remote.ask("DELETE", path, TenantView)
                progress.say(
                    f"tenant {tenant.name} is closed, and its {tenant.sessions} sessions are being deleted: "
                    "`engram tenant list` shows it until nothing is left"
                )
            case "list":
                await _list(remote, out)
            case other:
                raise AssertionError(other)
    return 0


def _limits(tenant: TenantView) -> str:
    said = [
        f"{limit:,} {name.replace('_', ' ')}" for name in LIMITS if (limit := getattr(tenant.limits, name)) is not None
    ]
    return ", ".join(said) or "as much as it likes"


async def _list(remote: Remote, out: TextIO) -> None:
    table = Table("tenant", "sessions", "messages", "bytes", "keys", "may have", box=box.SIMPLE_HEAD)
    path: str | None = "/tenants?limit=200"
    while path is not None:
        page = await remote.ask("GET", path, TenantList)
        for tenant in page.tenants:
            numbers = (f"{each:,}" for each in (tenant.sessions, tenant.messages, tenant.bytes, tenant.keys))
            table.add_row(tenant.name, *numbers, "is being deleted" if tenant.deleted else _limits(tenant))
        path = page.next_cursor and f"/tenants?limit=200&cursor={page.next_cursor}"
    console = Console(file=out, highlight=False, markup=False)
    console.print(table, width=console.width if out.isatty() else WIDE)
