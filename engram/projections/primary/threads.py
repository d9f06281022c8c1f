"""Reads the thread that a message continues by its `reply_to`."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from engram.chat_formats.links import hash_link, read_link
from engram.disk.database import Connection
from engram.projections.primary import queries
from engram.projections.primary.post_reader import HasMark
from engram.projections.primary.private_exchanges import drop_private_exchanges
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import speaker_role

ANCESTORS_MAX: Final = 2
"""Besides the parent: "Shall I book it?" needs the request before it."""

_SIBLINGS: Final = """
SELECT ordinal FROM messages INDEXED BY messages_by_link CROSS JOIN contents USING (slot)
WHERE session_key = ? AND link_hash = ? AND ordinal > ? AND ordinal < ? AND tokens > 0 AND role IN ('user', 'assistant')
  AND json_extract(original, '$.reply_to') = ?
ORDER BY ordinal DESC LIMIT 1
"""


class Thread(NamedTuple):
    """The messages without which a linked one may mean nothing."""

    parent: MessageRow
    ancestors: Sequence[MessageRow] = ()
    """What the parent answers, and so on; oldest first."""
    sibling: MessageRow | None = None
    """The latest other reply to the parent. Where an app links all of a thread to its first message, this is the one that is answered."""
    is_private: bool = False
    """Whether the parent is part of a private exchange. The others never are."""

    @property
    def messages(self) -> list[MessageRow]:
        """All of them, oldest first."""
        return [*self.ancestors, self.parent, *([self.sibling] if self.sibling else [])]


def read_thread(connection: Connection, horizon: int, message: MessageRow, has_mark: HasMark) -> Thread | None:
    """Return the thread of a message; None if its link leads nowhere. What `has_mark` accepts counts as private, too."""

    def is_public(other: MessageRow) -> bool:
        return bool(drop_private_exchanges(connection, other.session_key, [other], has_mark))

    with queries.snapshot(connection):
        parent = read_parent(connection, horizon, message)
        if parent is None:
            return None
        chain = [parent]
        while len(chain) <= ANCESTORS_MAX and (ancestor := read_parent(connection, horizon, chain[0])):
            chain.insert(0, ancestor)
        siblings = list(filter(is_public, _read_last_sibling(connection, message, parent)))
        ancestors = [each for each in chain[:-1] if each.text and is_public(each)]
        return Thread(parent, ancestors, siblings[0] if siblings else None, is_private=not is_public(parent))


def read_parent(connection: Connection, horizon: int, message: MessageRow) -> MessageRow | None:
    """Return the earlier message that a message links to, if there is one."""
    link = read_link(message.original)
    parent = None if link is None else queries.message(connection, horizon, message.session_key, link)
    return parent if parent is not None and parent.ordinal < message.ordinal else None


def _read_last_sibling(connection: Connection, message: MessageRow, parent: MessageRow) -> list[MessageRow]:
    values = (message.session_key, hash_link(parent.message_id), parent.ordinal, message.ordinal, parent.message_id)
    found = connection.execute(_SIBLINGS, values)
    siblings = queries.messages_at(connection, [(message.session_key, ordinal) for (ordinal,) in found.fetchall()])
    return [each for each in siblings if speaker_role(each) != "tool"]
