"""The short forms in which the table `messages` stores a message's id and the name of its embedding model."""

import re
from collections.abc import Iterable, Mapping
from typing import Final

from engram.disk.database import Connection
from engram.projections.state_machine.state import ENTRY_BITS

MESSAGE_ID_SQL: Final = """iif(typeof(stored_id) = 'text', stored_id, lower(
    hex(substr(stored_id, 1, 4)) || '-' || hex(substr(stored_id, 5, 2)) || '-' || hex(substr(stored_id, 7, 2)) || '-'
    || hex(substr(stored_id, 9, 2)) || '-' || hex(substr(stored_id, 11))
  ))"""
"""Reverses `encode_message_id`."""

SAID_INDEX_SQL: Final = f"coalesce(said_index, slot >> {ENTRY_BITS})"
"""The entry that appended a message."""

VERSION_SQL: Final = f"coalesce(m.edited_index, m.slot >> {ENTRY_BITS})"
"""The version of a message `m`."""

MODEL_SQL: Final = "(SELECT name FROM models WHERE id = model_id)"
"""The name of the model of a row of `messages`; NULL without vectors."""

_UUID: Final = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}")


def encode_message_id(message_id: str) -> str | bytes:
    """Return the `stored_id` of a message, by which it is indexed: 16 bytes for a UUID in lower case, else the id itself."""
    return bytes.fromhex(message_id.replace("-", "")) if _UUID.fullmatch(message_id) else message_id


def register_models(connection: Connection, names: Iterable[str | None]) -> Mapping[str | None, int | None]:
    """Return the `model_id` of each name; new ones get one, in the caller's transaction."""
    ids: dict[str | None, int | None] = {None: None}
    for name in names:
        if name not in ids:
            row = connection.execute("SELECT id FROM models WHERE name = ?", (name,)).fetchone()
            ids[name] = row[0] if row else connection.execute("INSERT INTO models (name) VALUES (?)", (name,)).lastrowid
    return ids
