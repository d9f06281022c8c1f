"""Chooses the ids of imported messages. The node skips a message whose id its session has, so different messages need different ids."""

from typing import Final, NamedTuple

from engram.import_export.importers.conversation import ForeignMessage, id_or_hash
from engram.import_export.importers.session_resolver import SessionResolver, TargetSession

_IDS_REMEMBERED: Final = 100_000
"""Messages among which a reused id is noticed; about 20 MB."""

_SAME_TIME_MS: Final = 24 * 3600 * 1000
"""One message may have times that are less far apart: in another time zone, or without its time of day."""


class _Holder(NamedTuple):
    """The message that has an id."""

    text_hash: int
    at_ms: int | None


class MessageIdChooser:
    """Chooses the ids of one import."""

    def __init__(self, sessions: SessionResolver, now_ms: int) -> None:
        self._sessions = sessions
        self._now_ms = now_ms
        self._holders: dict[int, _Holder] = {}
        """The recent messages, by hashes of their sessions and ids."""

    def choose(self, session: TargetSession, message: ForeignMessage) -> str:
        """Return the id of a message, or another if the session has that for a different one."""
        if len(self._holders) >= _IDS_REMEMBERED:
            self._holders.clear()
        own = _Holder(hash((message.role, message.identifying_text)), message.at_ms)
        first = self._holders.setdefault(hash((session.session_id, message.message_id)), own)
        if message.source_id:
            return self._choose_for_row(session, message)
        return message.message_id if first.text_hash == own.text_hash else _derive_id(message.message_id, message)

    def _choose_for_row(self, session: TargetSession, message: ForeignMessage) -> str:
        stored = self._find_stored(session, message.source_id)
        holder = stored or self._holders.get(hash((session.session_id, message.source_id)))
        if holder is not None and self._is_same(holder, message):
            return message.source_id
        former_id = _derive_id(message.source_id, message)  # earlier versions took it for the rows of CSV, too
        if stored is not None and (stored := self._find_stored(session, former_id)) and self._is_same(stored, message):
            return former_id
        return message.content_id

    def _find_stored(self, session: TargetSession, message_id: str) -> _Holder | None:
        stored = self._sessions.find_message(session, message_id)
        return stored and _Holder(hash((stored.role, stored.text)), stored.at_ms)

    def _is_same(self, holder: _Holder, message: ForeignMessage) -> bool:
        if holder.text_hash not in {hash((message.role, text)) for text in (message.text, message.identifying_text)}:
            return False
        if message.message_id != message.source_id:  # an earlier row of its own file has the id
            return holder.at_ms == message.at_ms
        if holder.at_ms is None or message.at_ms is None or message.at_ms > self._now_ms:
            return True
        return abs(holder.at_ms - message.at_ms) < _SAME_TIME_MS


def _derive_id(message_id: str, message: ForeignMessage) -> str:
    return id_or_hash("", message_id, message.role, message.identifying_text)
