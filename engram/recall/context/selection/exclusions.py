"""What the caller of a context has already, and so does not get again. Pure."""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from engram.projections.primary.rows import MessageRow, SessionRow
from engram.projections.primary.wide_scope import WideScope
from engram.recall.hits.search_types import SearchHit


class Exclusions(NamedTuple):
    """Ids of what is left out of a context. Unknown ids are ignored."""

    sessions: frozenset[str] = frozenset()
    """Their messages are left out; their facts are not."""
    messages: frozenset[tuple[str, str]] = frozenset()
    """Pairs of a session id and a message id."""
    facts: frozenset[str] = frozenset()
    statements: frozenset[str] = frozenset()

    def has_message(self, session_id: str, message_id: str) -> bool:
        """Return whether a message is left out."""
        return session_id in self.sessions or (session_id, message_id) in self.messages

    def narrow_scope(self, scope: Sequence[SessionRow]) -> Sequence[SessionRow]:
        """Return the sessions to search. A wide scope does not list all its sessions, so only its hits can be filtered."""
        if not self.sessions or isinstance(scope, WideScope):
            return scope
        return [row for row in scope if row.session_id not in self.sessions]

    def filter_messages(self, messages: Sequence[MessageRow], session_ids: Mapping[int, str]) -> Sequence[MessageRow]:
        """Return the messages that are not left out; `session_ids` are theirs, by log index."""
        return [row for row in messages if not self.has_message(session_ids[row.log_index], row.message_id)]

    def filter_hits(self, hits: Sequence[SearchHit]) -> Sequence[SearchHit]:
        """Return the hits that are not left out."""
        if not (self.sessions or self.messages):
            return hits
        return [hit for hit in hits if not self.has_message(hit.session.session_id, hit.message.message_id)]


NO_EXCLUSIONS: Final = Exclusions()
