"""The turns that a client could not store. It keeps them in memory, and sends them when the node is back. Pure."""

import logging
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from threading import Lock
from typing import Any, Final

TURNS_MAX: Final = 1_000
BYTES_MAX: Final = 64 * 1024 * 1024

_OTHER_USERS_TURNS_MAX: Final = 3
"""A call sends all of its own user's turns, and so many of the others."""

_logger = logging.getLogger("engram_client")


@dataclass(eq=False, kw_only=True)
class UnstoredTurn:
    """A chat as the app showed it after a turn."""

    session: Any
    user_id: str | None
    messages: Sequence[Sequence[Mapping[str, Any]]]
    size_bytes: int
    ended_s: float


class UnstoredTurns:
    """Oldest first. Threads may share it: a turn that is sent twice is stored once."""

    def __init__(self) -> None:
        self._turns: list[UnstoredTurn] = []
        self._lock = Lock()

    def __contains__(self, turn: UnstoredTurn) -> bool:
        return turn in self._turns

    def add(self, turn: UnstoredTurn) -> None:
        """Keep a turn. Beyond the limits, the oldest ones are dropped."""
        with self._lock:
            turns = self._turns = [*self._turns, turn]
            while len(turns) > TURNS_MAX or sum(each.size_bytes for each in turns) > BYTES_MAX:
                report_dropped(turns.pop(0), f"a client keeps {TURNS_MAX} turns and {BYTES_MAX} bytes at most")

    def remove(self, turn: UnstoredTurn | None) -> None:
        """Stop keeping a turn."""
        with self._lock:
            self._turns = [each for each in self._turns if each is not turn]

    def list_due(self, session_id: str, user_id: str | None) -> list[UnstoredTurn]:
        """Return the turns to send before one of this session."""
        turns = self._turns
        own = [each for each in turns if each.session.session_id == session_id or (user_id and each.user_id == user_id)]
        return [*own, *[each for each in turns if each not in own][:_OTHER_USERS_TURNS_MAX]]

    def drop_all(self) -> None:
        """Report each turn as lost."""
        turns, self._turns = self._turns, []
        for turn in turns:
            report_dropped(turn, "its client was closed")


def report_dropped(turn: UnstoredTurn, reason: object) -> None:
    """Log that a turn will not be stored."""
    _logger.warning("a turn of session %r from an outage is not stored: %s", turn.session.session_id, reason)
