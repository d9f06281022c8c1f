"""`engram key`: the keys of a running node, and tokens. Standard output gets only the new key or token, for scripts."""

from datetime import timedelta
from pathlib import Path
from typing import TextIO
from urllib.parse import quote

import msgspec
from rich import box
from rich.console import Console
from rich.table import Table

from engram.api.auth.key_format import parse_key
from engram.api.auth.tokens import TokenClaims, sign_token
from engram.api.handlers.keys import KeyList, KeyMadeView, KeyView
from engram.api.http.times import format_time
from engram.cli.commands.cluster import NON_TTY_WIDTH, RESPONSE_TIMEOUT_S, local_node_url
from engram.cli.files import create_atomically
from engram.cli.node_client import current_api_key, open_client
from engram.cli.progress import ProgressReporter
from engram.errors import ConfigError
from engram.import_export.encryption import generate_key_pair
from engram.settings.config import Config
from engram.util.clock import DAY_MS, SystemClock


class KeyOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options of `engram key`."""

    action: str
    url: str | None = None
    name: str = ""
    rights: list[str] = []
    user_id: str | None = None
    agent_id: str | None = None
    prefix: str | None = None
    shared: list[str] | None = None
    days: int | None = None
    key_id: str = ""
    overlap_s: int = 0
    hours: int = 0


async def run(config: Config, options: KeyOptions, out: TextIO, progress: ProgressReporter) -> int:
    """Run the action in the options.

    Raises:
        ConfigError: The settings do not give the node's address, or there is no key to sign a token with.
        RemoteError: The node is unreachable, or rejects the request.
    """
    if options.action == "token":
        _print_token(options, out, progress)
        return 0
    url = options.url or local_node_url(config)
    async with open_client(url, RESPONSE_TIMEOUT_S) as cluster:
        path = f"/keys/{quote(options.key_id, safe='')}"
        match options.action:
            case "make":
                _print_new_key(
                    await cluster.request_json("POST", "/keys", KeyMadeView, _build_create_body(options)), out, progress
                )
            case "rotate":
                new_key = await cluster.request_json(
                    "POST", f"{path}/rotate", KeyMadeView, {"overlap_s": options.overlap_s}
                )
                _print_new_key(new_key, out, progress)
                progress.report(f"key {options.key_id} ends in {timedelta(seconds=options.overlap_s)}")
            case "revoke":
                await cluster.request_bytes("DELETE", path)
                progress.report(f"key {options.key_id} is revoked, and every node knows it")
            case "list":
                _print_key_table((await cluster.request_json("GET", "/keys", KeyList)).keys, out)
            case other:
                raise AssertionError(other)
    return 0


def _print_token(options: KeyOptions, out: TextIO, progress: ProgressReporter) -> None:
    """Print a token. No node has to check it now: a token never has more rights than its key."""
    signer = parse_key(current_api_key() or "")
    if signer is None:
        raise ConfigError("a token is signed with a key (egk_...): name its file with --key-file, or set ENGRAM_KEY")
    if options.shared and options.user_id is None:
        raise ConfigError("--shared needs --user: the member whose prompts may read that memory")
    restrictions = {
        "rights": options.rights,
        "user_id": options.user_id,
        "agent_id": options.agent_id,
        "session_prefix": options.prefix,
        "shared": options.shared,
    }
    expires_s = SystemClock().now_ms() // 1000 + 3600 * options.hours
    claims = {"exp": expires_s, **{name: value for name, value in restrictions.items() if value}}
    out.write(f"{sign_token(signer, msgspec.convert(claims, TokenClaims))}\n")
    out.flush()
    progress.report(f"valid until {format_time(1000 * expires_s)}, or until the key {signer.key_id} ends")


def _build_create_body(options: KeyOptions) -> dict[str, object]:
    expires_ms = None if options.days is None else SystemClock().now_ms() + options.days * DAY_MS
    return {
        "name": options.name,
        "rights": options.rights,
        "user_id": options.user_id,
        "agent_id": options.agent_id,
        "session_prefix": options.prefix,
        "expires_at": None if expires_ms is None else format_time(expires_ms),
    }


def _print_new_key(new_key: KeyMadeView, out: TextIO, progress: ProgressReporter) -> None:
    out.write(f"{new_key.key}\n")
    out.flush()
    progress.report(
        f"key {new_key.id} of tenant {new_key.tenant} may {_describe_permissions(new_key)}; it is not shown again"
    )


def _describe_permissions(key: KeyView) -> str:
    limits = {"user": key.user_id, "agent": key.agent_id, "sessions": key.session_prefix and f"{key.session_prefix}*"}
    only = [f"{name} {value}" for name, value in limits.items() if value]
    return ", ".join(key.rights) + (f" of {', '.join(only)}" if only else "")


def _print_key_table(keys: list[KeyView], out: TextIO) -> None:
    table = Table("id", "name", "may", "until", "last used", box=box.SIMPLE_HEAD)
    for key in keys:
        until = "revoked" if key.revoked else key.expires_at or ""
        table.add_row(key.id, key.name, _describe_permissions(key), until, key.last_used or "never")
    console = Console(file=out, highlight=False, markup=False)
    console.print(table, width=console.width if out.isatty() else NON_TTY_WIDTH)


async def generate_backup_key_pair(path: Path, out: TextIO, progress: ProgressReporter) -> int:
    """Make the keys of encrypted backups: the private one in a new file, the public one printed to `out`.

    Raises:
        ConfigError: The file exists already, or cannot be created.
        StorageError: The disk failed.
    """
    private, public = generate_key_pair()
    async with create_atomically(path) as file:
        await file.write(f"# public key: {public}\n{private}\n".encode())
    out.write(f"{public}\n")
    out.flush()
    progress.report(
        f"{path} is the only way to decrypt backups for this key: keep a copy of it, and do not store it on a node"
    )
    return 0
