"""The new messages that wait for the model, by tenant and session. In memory only: a new leader finds them again by a scan."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from engram.learning.prompt import BATCH_MESSAGES_MAX
from engram.projections.primary.note_queries import NewMessage

type OwnerKey = tuple[str, int]
"""A tenant, and a user's hash or else a session's key. Batches of one owner are read in turn, as each needs the notes before it."""


@dataclass(slots=True, kw_only=True)
class PendingSession:
    """A session with unread messages."""

    tenant: str
    session_id: str
    session_key: int
    owner: OwnerKey
    last_message_s: float = 0.0
    paused_until_s: float = 0.0
    ordinals: set[int] = field(default_factory=set)


class PendingMessages:
    """A queue of sessions in which tenants take turns."""

    def __init__(self, delay_s: float) -> None:
        """A session is due when it has a full batch, or has had no new message for `delay_s`."""
        self._delay_s = delay_s
        self._by_tenant: dict[str, dict[int, PendingSession]] = {}
        self._counts: dict[str, int] = {}

    def count(self, tenant: str | None = None) -> int:
        """Return the number of messages of a tenant, or of all."""
        return sum(self._counts.values()) if tenant is None else self._counts.get(tenant, 0)

    def tenants(self) -> list[str]:
        """Return the tenants with messages, the one that has waited longest first."""
        return list(self._by_tenant)

    def add(self, messages: Iterable[NewMessage], now_s: float, now_ms: int) -> None:
        """Queue messages that were not seen before. `now_s` is the monotonic clock's time, and `now_ms` the wall clock's.

        The delay counts from when a message was accepted, so a node that runs only briefly still reads those of earlier runs.
        """
        for tenant, session_id, session_key, user_hash, ordinal, accepted_at_ms in messages:
            sessions = self._by_tenant.setdefault(tenant, {})
            if session_key not in sessions:
                owner = (tenant, session_key if user_hash is None else user_hash)
                sessions[session_key] = PendingSession(
                    tenant=tenant, session_id=session_id, session_key=session_key, owner=owner
                )
            sessions[session_key].ordinals.add(ordinal)
            sessions[session_key].last_message_s = now_s - max(0, now_ms - accepted_at_ms) / 1000
            self._counts[tenant] = self._counts.get(tenant, 0) + 1

    def due_sessions(self, tenant: str, now_s: float) -> Iterator[PendingSession]:
        """Yield a tenant's sessions that are due, oldest first."""
        for session in self._by_tenant.get(tenant, {}).values():
            is_ready = len(session.ordinals) >= BATCH_MESSAGES_MAX or now_s - session.last_message_s >= self._delay_s
            if is_ready and now_s >= session.paused_until_s:
                yield session

    def end_turn(self, tenant: str) -> None:
        """Put a tenant behind the others."""
        self._by_tenant[tenant] = self._by_tenant.pop(tenant)

    def remove(self, tenant: str, session_key: int, ordinals: range) -> None:
        """Remove the messages of a session in a range: they were read, or are not to be."""
        sessions = self._by_tenant.get(tenant, {})
        session = sessions.get(session_key)
        if session is None:
            return
        removed = {ordinal for ordinal in session.ordinals if ordinal in ordinals}
        session.ordinals -= removed
        self._counts[tenant] -= len(removed)
        if not session.ordinals:
            del sessions[session_key]
        if not sessions:
            del self._by_tenant[tenant], self._counts[tenant]
