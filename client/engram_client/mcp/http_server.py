"""Serves MCP over Streamable HTTP, at an address with a key: every account on the machine can reach the port.

The key is part of the path, because some hosts can be given nothing but a URL. It outlasts a restart, because hosts keep that URL
in their configuration.
"""

import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from mcp.server.mcpserver import MCPServer
from mcp.server.transport_security import TransportSecuritySettings
from starlette.requests import Request
from starlette.responses import PlainTextResponse

from engram_client.errors import InvalidError
from engram_hooks.files import ensure_folder, write_atomically
from engram_hooks.folder_key import make_key

LOOPBACK: Final = ("127.0.0.1", "localhost", "[::1]")

KEY_CHARACTERS_MIN: Final = 32

REFUSAL: Final = "this address lacks the key, or has a wrong one; use the address that engram-mcp prints at its start\n"


async def serve_http(server: MCPServer, host: str, port: int, allowed_hosts: Sequence[str]) -> None:
    """Print the address, and serve there.

    Raises:
        InvalidError: The port's key cannot be read or stored.
    """
    path = f"/mcp/{_ensure_key(port)}"
    server.custom_route("/mcp{rest:path}", ["GET", "POST", "DELETE"])(_refuse)
    sys.stderr.write(f"engram-mcp serves http://{f'[{host}]' if ':' in host else host}:{port}{path}\n")
    await server.run_streamable_http_async(
        host=host,
        port=port,
        streamable_http_path=path,
        stateless_http=True,
        json_response=True,
        transport_security=_build_host_allowlist(allowed_hosts),
    )


async def _refuse(_request: Request) -> PlainTextResponse:
    return PlainTextResponse(REFUSAL, status_code=403)  # at 401, hosts begin a login with OAuth


def _ensure_key(port: int) -> str:
    """Each port has its own, so that the address of one memory does not open another."""
    try:
        path = ensure_folder() / f"mcp-key-{port}"
        with suppress(FileNotFoundError):
            return _read_key(path)
        key = make_key()
        write_atomically(path, f"{key}\n".encode())
    except OSError as error:
        raise InvalidError(f"the key for --http cannot be kept: {error}; set XDG_DATA_HOME to another folder") from None
    return key


def _read_key(path: Path) -> str:
    key = path.read_bytes().strip()
    if len(key) < KEY_CHARACTERS_MIN or not key.isalnum():
        raise InvalidError(
            f"{path} has no key of {KEY_CHARACTERS_MIN} or more letters and digits; delete the file to get a new one"
        )
    return key.decode()


def _build_host_allowlist(names: Sequence[str]) -> TransportSecuritySettings:
    """Accept only these host names, with any port, against DNS rebinding: else any website could send requests through the browser."""
    hosts = [each for name in (*LOOPBACK, *names) for each in (name, f"{name}:*")]
    return TransportSecuritySettings(
        allowed_hosts=hosts,
        allowed_origins=[f"{scheme}://{host}" for scheme in ("http", "https") for host in hosts],
    )
