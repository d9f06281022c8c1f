"""Generates ids where the caller gives none, before the first attempt: so a write that is retried takes effect once."""

import os
import re
from hashlib import sha256
from typing import Final

from engram_client.clock import unix_ms

_UUID_PATTERN: Final = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")


def new_id() -> str:
    """Return a UUID of version 7 (RFC 9562): one that was made a millisecond later is greater."""
    value = unix_ms() << 80 | int.from_bytes(os.urandom(10))
    value = value & ~(0xF << 76) | 7 << 76
    value = value & ~(0x3 << 62) | 2 << 62
    text = f"{value:032x}"
    return f"{text[:8]}-{text[8:12]}-{text[12:16]}-{text[16:20]}-{text[20:]}"


class DefaultSessionId(str):
    """The id of a default session. A request with it in its path asks the node for the default session of the key's own agent."""

    __slots__ = ()


def default_session_id(user_id: str, agent_id: str | None = None) -> DefaultSessionId:
    """Return the id of the session that `user.add` writes to, or of the one that an agent has for the user.

    It is a hash, because the ids of erased sessions are kept. Stored data, the node and the TypeScript client depend on this formula.
    """
    agent_part = "" if agent_id is None else f".default-{_hash(f'engram default agent:{agent_id}')[:16]}"
    return DefaultSessionId(f"user-{_hash(f'engram default session:{user_id}')[:32]}{agent_part}")


def _hash(text: str) -> str:
    return sha256(text.encode(errors="replace")).hexdigest()


def is_generated_id(text: str) -> bool:
    """Return whether a text has the form of an id from `new_id`."""
    return _UUID_PATTERN.fullmatch(text) is not None
