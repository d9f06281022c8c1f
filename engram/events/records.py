"""Events of records: JSON values under keys. They change in place, or are derived from a message and forgotten with it."""

from collections.abc import Sequence
from functools import cached_property
from hashlib import blake2b
from typing import Final

import msgspec

from engram.events.access import TENANT_DEFAULT, RequestTag, SessionRestriction

NOTES_COLLECTION: Final = "notes"
"""What a model has noted about a user; each record is derived from a message."""

STATEMENTS_COLLECTION: Final = "knowledge"

LEARNED_COLLECTION: Final = "learned"
"""One record for each message that a model has read, derived from that message."""

FILES_COLLECTION: Final = "files"
"""One record for each file of a user or an agent, under its name."""

FILE_PARTS_COLLECTION: Final = "file_parts"
"""The texts of those files."""

IMPORTED_VERSION: Final = "imported"
"""The `version` in such a record if the message was not read but imported: a model reads it only on request."""


def record_name(collection: str, key: str) -> str:
    """Return the name that the log has for a record after its deletion: a hash, since the key may contain private text."""
    return blake2b(f"{collection}\0{key}".encode("utf-8", "surrogatepass"), digest_size=16).hexdigest()


class RecordPut(msgspec.Struct, frozen=True, kw_only=True, tag=True, omit_defaults=True, dict=True):
    """A record got a value, which replaces the one that it had."""

    session_id: str
    at_ms: int
    tenant: str = TENANT_DEFAULT
    collection: str = ""
    """Empty: a document of a client."""
    key: str
    value: str
    """A JSON object, compact. Empty: an old version that retention has emptied."""
    paths: Sequence[str] | None = None
    """The parts of the value that a search looks at; None: every text in it."""
    message_id: str | None = None
    """The message that it was derived from: the same in all versions of a record."""
    source_index: int = 0
    """The version of that message; 0: the same entry."""
    expires_at_ms: int | None = None
    expected_index: int | None = None
    """Log index of the version that it replaces; 0: there must be none. If the current version differs, the entry has no effect."""
    clock_back: bool = False
    by: str | None = None
    reach: SessionRestriction | None = None
    changed_at_ms: int | None = None
    """Set if the put only moves `expires_at_ms`: when the value, which it repeats, was last changed."""
    other_message_ids: tuple[str, ...] = ()
    """Further messages of the session that it was derived from, and is forgotten with: the same in all versions of a record."""
    request: RequestTag | None = None
    other_source_index: int = 0
    """The latest version among the further messages when they were read; 0: any."""

    @cached_property
    def name(self) -> str:
        """The name of the record."""
        return record_name(self.collection, self.key)


class RecordDeleted(msgspec.Struct, frozen=True, kw_only=True, tag=True, omit_defaults=True):
    """A record was forgotten, with all its versions."""

    session_id: str
    at_ms: int
    tenant: str = TENANT_DEFAULT
    name: str
    expected_index: int | None = None
    """Log index of the expected version: an expired record is not deleted if a client has changed it since."""
    clock_back: bool = False
    by: str | None = None
    reach: SessionRestriction | None = None
    request: RequestTag | None = None
