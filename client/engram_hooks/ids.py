"""Ids that a node accepts. Pure."""

import os
import zlib
from typing import Final

ID_CHARACTERS_MAX: Final = 200


def to_id(name: str) -> str:
    """Return `name` if a node accepts it as an id, else its printable end with a checksum of all of it."""
    if len(name) <= ID_CHARACTERS_MAX and name.isprintable():
        return name
    printable = "".join(filter(str.isprintable, name))
    return f"{printable[9 - ID_CHARACTERS_MAX :]}-{checksum(name)}"


def checksum(text: str) -> str:
    """Return eight characters that tell `text` from others."""
    return f"{zlib.crc32(text.encode(errors='backslashreplace')):08x}"


def build_session_id(host: str, host_session_id: str) -> str:
    """Return the id of the session for a conversation of `host`."""
    return to_id(f"{host}-{host_session_id}")


def build_tools_session_id(user_id: str, repository: str) -> str:
    """Return the id of the session to which `engram-mcp --repository` writes."""
    import hashlib  # noqa: PLC0415 - it loads OpenSSL, and no prompt needs it

    return f"mcp-{hashlib.sha256(os.fsencode(f'{user_id} {repository}')).hexdigest()[:12]}"
