"""The command `engram-mcp`."""

import argparse
import asyncio
import os
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, get_args

from engram_client.errors import EngramError, InvalidError, UnavailableError
from engram_client.local import LocalNode
from engram_client.mcp.storage import MemoryStorage
from engram_client.mcp.tools import MemoryTools
from engram_client.owner_queries import RecallMode
from engram_client.version import __version__
from engram_hooks.files import HookError
from engram_hooks.ids import build_tools_session_id
from engram_hooks.local_node import find_obstacle
from engram_hooks.names import list_names
from engram_hooks.node import wait_for_node
from engram_hooks.scope import find_repository, get_user, is_turned_off

try:
    from engram_client.mcp.http_server import serve_http
    from engram_client.mcp.server import build_server
except ModuleNotFoundError as error:
    raise SystemExit(
        f"engram-mcp needs the package {(error.name or 'mcp').partition('.')[0]}. Install the client with its extra `mcp`: "
        "pip install 'engram-py[mcp]', or uv tool install 'engram-py[mcp]'"
    ) from None

PORT_MAX: Final = 65_535

EPILOG: Final = """\
environment:
  ENGRAM_URL      URL of the node, or several separated by commas; default: http://127.0.0.1:3000
  ENGRAM_KEY      sent to it as a bearer token
  ENGRAM_CA_FILE  the authorities to trust over TLS; default: those of this machine
  ENGRAM_USER     the user who owns the memories; default: me
  ENGRAM_SESSION  the session that is written to; default: mcp
"""


def main(arguments: Sequence[str] | None = None) -> int:
    """Serve until the host closes standard input, or until Ctrl-C."""
    options = _build_parser().parse_args(arguments)
    with suppress(KeyboardInterrupt):
        try:
            asyncio.run(_serve(options))
        except (EngramError, HookError) as error:
            sys.stderr.write(f"engram-mcp: {error}\n")
            return 1
    return 0


def _build_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="engram-mcp",
        description="Give a model memory over the Model Context Protocol: on standard input and output, or over HTTP.",
        epilog=EPILOG,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--version", action="version", version=f"engram-mcp {__version__}")
    source = parser.add_mutually_exclusive_group()
    source.add_argument(
        "--repository",
        action="store_true",
        help="use the memory that engram-hooks keeps for the git repository of the current folder",
    )
    source.add_argument(
        "--local",
        type=Path,
        metavar="FOLDER",
        help="use the node that serves this folder, and start it if none does; needs engram-server; ENGRAM_URL is ignored",
    )
    # Over HTTP, everybody who has the address could read the folder.
    access = parser.add_mutually_exclusive_group()
    access.add_argument(
        "--files",
        type=_parse_folder,
        metavar="FOLDER",
        help="offer the tool add_file, which stores files below this folder in the memory, except hidden ones",
    )
    access.add_argument(
        "--http",
        type=_parse_address,
        nargs="?",
        const=("127.0.0.1", 3001),
        metavar="HOST:PORT",
        help="serve Streamable HTTP, and print the address, which has a key; without a value on 127.0.0.1:3001",
    )
    parser.add_argument(
        "--allow-host",
        action="append",
        default=[],
        metavar="NAME",
        help="with --http: a host name to accept in addition to the loopback names; may be repeated",
    )
    parser.add_argument("--recall", choices=get_args(RecallMode), help="strict adds no guesses; default: the node's")
    parser.add_argument("--prefix", default="", help="prefix for the tool names, such as memory_")
    return parser


def _parse_folder(value: str) -> Path:
    folder = Path(os.path.abspath(os.path.expanduser(value)))  # noqa: PTH100, PTH111 - a link keeps its own name
    if not value or not folder.is_dir():  # an unset variable must not mean the current folder
        raise argparse.ArgumentTypeError(f"{value!r} is not a folder")
    return folder


def _parse_address(value: str) -> tuple[str, int]:
    host, _, port = value.rpartition(":")
    if not host or not (port.isascii() and port.isdecimal()) or not 0 < int(port) <= PORT_MAX:
        raise argparse.ArgumentTypeError(
            f"{value!r} is not an address; expected HOST:PORT, with a port from 1 to {PORT_MAX}"
        )
    return host.removeprefix("[").removesuffix("]"), int(port)


def _find_hooks_node() -> str:
    try:
        return ",".join(wait_for_node().console_urls)
    except HookError as error:
        raise UnavailableError(str(error)) from None


def _open_storage(options: argparse.Namespace) -> MemoryStorage:
    if options.repository:
        repository, user = None if is_turned_off() else find_repository("."), get_user()
        if repository is None:
            raise InvalidError("memory is turned off here, by ENGRAM_HOOKS or `git config engram.off`")
        if not os.environ.get("ENGRAM_URL") and (obstacle := find_obstacle()):
            # Only a warning: hooks that are installed elsewhere may start the node.
            sys.stderr.write(f"engram-mcp: {obstacle}\n")
        others = {name: build_tools_session_id(user, name) for name in list_names(repository)[1:]}
        return MemoryStorage(
            build_tools_session_id(user, repository),
            user,
            agent_id=repository,
            other_agents=others,
            find_url=_find_hooks_node,
            redact=True,
        )
    if options.local is not None:
        LocalNode(
            options.local, {}
        )  # starts nothing, but fails now if engram-server is missing: hosts show that to the user
    return MemoryStorage(
        os.environ.get("ENGRAM_SESSION") or "mcp",
        os.environ.get("ENGRAM_USER") or "me",
        folder=options.local,
    )


async def _serve(options: argparse.Namespace) -> None:
    async with _open_storage(options) as storage:
        tools = MemoryTools(storage, recall=options.recall)
        server = build_server(tools, prefix=options.prefix, files_folder=options.files)
        if options.http is None:
            await server.run_stdio_async()
            return
        host, port = options.http
        await serve_http(server, host, port, options.allow_host)


if __name__ == "__main__":
    sys.exit(main())
