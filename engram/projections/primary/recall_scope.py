"""Decides which sessions a chat may recall. Every way into a prompt asks here: messages, facts, files, notes and teams. Pure."""

from collections.abc import Iterable
from typing import NamedTuple

from engram.projections.primary.rows import SessionRow
from engram.session_ids import is_client_session


class AskingChat(NamedTuple):
    """The chat that a memory is read for."""

    project: str | None = None
    session_key: int | None = None
    """None: it has not begun."""

    @classmethod
    def of_session(cls, session: SessionRow) -> AskingChat:
        """Return the chat of a session."""
        return cls(session.project, session.session_key)

    def may_recall(self, other: SessionRow) -> bool:
        """Return whether it reads a session. Having no project counts as one, but general facts and files are for all."""
        if other.project == self.project:
            return other.recall or other.session_key == self.session_key
        return other.project is None and not is_client_session(other.session_id)

    def select(self, sessions: Iterable[SessionRow]) -> list[SessionRow]:
        """Return those of the sessions that it reads."""
        return list(filter(self.may_recall, sessions))
