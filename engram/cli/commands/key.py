"""`engram key`: the keys of a running node, and tokens. Standard output gets only the new key or token, for scripts."""

from datetime import timedelta
from pathlib import Path
from typing import TextIO
from urllib.parse import quote

import aiohttp
import msgspec
from rich import box
from rich.console import Console
from rich.table import Table

from engram.api.auth.authenticator import DAY_MS
from engram.api.auth.credentials import signer_of
from engram.api.auth.tokens import TokenClaims, sign
from engram.api.handlers.keys import KeyList, KeyMadeView, KeyView
from engram.api.http.times import format_time
from engram.cli.commands.cluster import ANSWER_S, WIDE, Remote, own_url
from engram.cli.files import new_file
from engram.cli.node_client import CONNECT_S, open_client, own_key
from engram.cli.progress import ShownProgress
from engram.errors import ConfigError
from engram.import_export.encryption import new_pair
from engram.settings.config import Config
from engram.util.clock import SystemClock


class KeyOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options of `engram key`."""

    action: str
    url: str | None = None
    name: str = ""
    rights: list[str] = []
    user_id: str | None = None
    agent_id: str | None = None
    prefix: str | None = None
    days: int | None = None
    key_id: str = ""
    overlap_s: int = 0
    hours: int = 0


async def run(config: Config, wanted: KeyOptions, out: TextIO, progress: ShownProgress) -> int:
    """Run the action in the options.

    Raises:
        ConfigError: The settings do not give the node's address, or there is no key to sign a token with.
        ClusterError: The node is unreachable, or rejects the request.
    """
    if wanted.action == "token":
        _sign(wanted, out, progress)
        return 0
    url = wanted.url or own_url(config)
    async with open_client(url, aiohttp.ClientTimeout(total=ANSWER_S, connect=CONNECT_S)) as client:
        remote = Remote(client, url)
        path = f"/keys/{quote(wanted.key_id, safe='')}"
        match wanted.action:
            case "make":
                _print(await remote.ask("POST", "/keys", KeyMadeView, _body(wanted)), out, progress)
            case "rotate":
                made = await remote.ask("POST", f"{path}/rotate", KeyMadeView, {"overlap_s": wanted.overlap_s})
                _print(made, out, progress)
                progress.say(f"key {wanted.key_id} ends in {timedelta(seconds=wanted.overlap_s)}")
            case "revoke":
                await remote.send("DELETE", path)
                progress.say(f"key {wanted.key_id} is revoked, and every node knows it")
            case "list":
                _list((await remote.ask("GET", "/keys", KeyList)).keys, out)
            case other:
                raise AssertionError(other)
    return 0


def _sign(wanted: KeyOptions, out: TextIO, progress: ShownProgress) -> None:
    """Print a token. No node has to check it now: a token never has more rights than its key."""
    signer = signer_of(own_key() or "")
    if signer is None:
        raise ConfigError("a token is signed with a key (egk_...): name its file with --key-file, or set ENGRAM_KEY")
    given = {
        "rights": wanted.rights,
        "user_id": wanted.user_id,
        "agent_id": wanted.agent_id,
        "session_prefix": wanted.prefix,
    }
    ends_s = SystemClock().now_ms() // 1000 + 3600 * wanted.hours
    claims = {"exp": ends_s, **{name: value for name, value in given.items() if value}}
    out.write(f"{sign(signer, msgspec.convert(claims, TokenClaims))}\n")
    out.flush()
    progress.say(f"valid until {format_time(1000 * ends_s)}, or until the key {signer.key_id} ends")


def _body(wanted: KeyOptions) -> dict[str, object]:
    ends_ms = None if wanted.days is None else SystemClock().now_ms() + wanted.days * DAY_MS
    return {
        "name": wanted.name,
        "rights": wanted.rights,
        "user_id": wanted.user_id,
        "agent_id": wanted.agent_id,
        "session_prefix": wanted.prefix,
        "expires_at": None if ends_ms is None else format_time(ends_ms),
    }


def _print(made: KeyMadeView, out: TextIO, progress: ShownProgress) -> None:
    out.write(f"{made.key}\n")
    out.flush()
    progress.say(f"key {made.id} of tenant {made.tenant} may {_what(made)}; it is not shown again")


def _what(key: KeyView) -> str:
    limits = {"user": key.user_id, "agent": key.agent_id, "sessions": key.session_prefix and f"{key.session_prefix}*"}
    only = [f"{name} {value}" for name, value in limits.items() if value]
    return ", ".join(key.rights) + (f" of {', '.join(only)}" if only else "")


def _list(keys: list[KeyView], out: TextIO) -> None:
    table = Table("id", "name", "may", "until", "last used", box=box.SIMPLE_HEAD)
    for key in keys:
        until = "revoked" if key.revoked else key.expires_at or ""
        table.add_row(key.id, key.name, _what(key), until, key.last_used or "never")
    console = Console(file=out, highlight=False, markup=False)
    console.print(table, width=console.width if out.isatty() else WIDE)


async def pair(path: Path, out: TextIO, progress: ShownProgress) -> int:
    """Make the keys of encrypted backups: the private one in a new file, the public one printed to `out`.

    Raises:
        ConfigError: The file exists already, or cannot be created.
        StorageError: The disk failed.
    """
    private, public = new_pair()
    async with new_file(path) as file:
        await file.write(f"# public key: {public}\n{private}\n".encode())
    out.write(f"{public}\n")
    out.flush()
    progress.say(
        f"{path} is the only way to decrypt backups for this key: keep a copy of it, and do not store it on a node"
    )
    return 0
