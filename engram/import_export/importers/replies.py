"""Finds the message that an imported message answers, and links to the id that this parent gets in engram.

That is usually its id in the source, but not where the id is reused, too long, or the number 0.
"""

from functools import lru_cache
from typing import Final

import msgspec

from engram.chat_formats.links import LINK_FIELD
from engram.import_export.importers.addresses import ANSWERED_MESSAGE_FIELDS
from engram.import_export.importers.conversation import ForeignMessage
from engram.import_export.importers.session_resolver import SessionResolver, TargetSession
from engram.import_export.importers.speakers import normalize

_LINK_FIELDS: Final = ("replyto", "replytomsgid", *ANSWERED_MESSAGE_FIELDS)
"""Normalized names, the preferred one first."""

_IDS_REMEMBERED: Final = 100_000
"""Beyond this many messages, those of the other sessions are dropped; about 15 MB."""


@lru_cache(maxsize=1024)  # every message has the same few fields
def find_link_fields(names: tuple[str, ...]) -> tuple[str, ...]:
    """Return the names of the fields or columns that may have the id of the answered message, the preferred one first."""
    links = (name for name in names if normalize(name) in _LINK_FIELDS)
    return tuple(sorted(links, key=lambda name: _LINK_FIELDS.index(normalize(name))))


class ReplyLinker:
    """Links the replies of one import, and counts them."""

    def __init__(self, sessions: SessionResolver) -> None:
        self.links = 0
        self.broken_links = 0
        """Those of `links` that name no earlier message of their session."""
        self._sessions = sessions
        self._ids: dict[str, dict[str, str]] = {}
        """By session: the ids in engram, by those in the source."""
        self._added_count = 0

    def add(self, session: TargetSession, message: ForeignMessage, message_id: str) -> None:
        """Note the id that a message has got. Of several with the same id in the source, later replies mean the latest."""
        if not message.link_id:
            return
        if self._added_count >= _IDS_REMEMBERED:
            self._ids = {session.session_id: self._ids.get(session.session_id, {})}
            self._added_count = 0
        self._ids.setdefault(session.session_id, {})[message.link_id] = message_id
        self._added_count += 1

    def link(self, session: TargetSession, message: ForeignMessage) -> str | None:
        """Return the `original` of a message, with its parent's id in engram. A link that leads nowhere stays as it is."""
        if message.reply_to is None or message.original is None:
            return message.original
        self.links += 1
        parent_id = self._ids.get(session.session_id, {}).get(message.reply_to)
        if parent_id is None:
            self.broken_links += not self._sessions.has_message(session, message.reply_to)
            return message.original
        if parent_id == message.reply_to:
            return message.original
        # Raw values keep the other fields byte for byte.
        fields = msgspec.json.decode(message.original, type=dict[str, msgspec.Raw])
        return msgspec.json.encode({**fields, LINK_FIELD: parent_id}).decode()
