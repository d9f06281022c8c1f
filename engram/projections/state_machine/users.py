"""Forgetting a user: deletes every session that the user has at this position of the log, and none that is created later.

Keys that are restricted to the user are revoked. The log keeps them with a digest instead of the user's id, so that the same event
still finds them in a redacted log.
"""

from collections.abc import Iterable, Mapping, Sequence
from operator import attrgetter
from typing import Any, Final

import msgspec

from engram.events import (
    Event,
    KeyMade,
    OwnerChanged,
    UserForgotten,
    forgotten_user_id,
    matches_user_digest,
    owner_hash,
    user_digest,
)
from engram.projections.state_machine.erasures import Erasure, ErasureKind
from engram.projections.state_machine.rules import EventRules, SessionNeeds
from engram.projections.state_machine.sessions import get_user_digest
from engram.projections.state_machine.state import (
    BatchState,
    Outcome,
    SessionState,
    Tombstone,
    TombstoneSubject,
    Verdict,
)
from engram.session_ids import INTERNAL_ID_MARK

ANONYMIZED_KEY_NAME: Final = "key of a forgotten user"
"""Replaces the name of such a key, which may be the user's name."""


class _UserForgottenRules(EventRules[UserForgotten]):
    """A user was forgotten."""

    def declare_needs(self, event: UserForgotten, needs: SessionNeeds) -> None:
        needs.users.add((event.user_hash, event.user_digest))

    def import_outcome(self, session: SessionState | None, event: UserForgotten, deleted_at_ms: int) -> Outcome:  # noqa: ARG002
        return Outcome.UNKNOWN  # the import itself decides which sessions this deletes

    def fold(self, batch: BatchState, event: UserForgotten) -> Verdict:
        """Delete all sessions of the user."""
        sessions = list_user_sessions(batch.sessions.values(), event)
        delete_user_sessions(batch, event, sessions)
        user_subject = user_tombstone_subject(event.tenant, event.user_digest)
        batch.tombstones.append(Tombstone(user_subject, event.at_ms, event.clock_back))
        batch.request_writer_user_erasure(event)
        batch.request_erasure(event, ErasureKind.DELETIONS, event.user_digest.hex(), None, event.made_before_ms or 0)
        has_keys = end_user(batch, event, event.user_digest)
        return Verdict(Outcome.ACCEPTED, batch.log_index) if sessions or has_keys else Verdict(Outcome.UNKNOWN, 0)


def list_user_sessions(sessions: Iterable[SessionState], event: UserForgotten | OwnerChanged) -> list[SessionState]:
    """Return those of the sessions that belong to the user of `event`, in order of creation."""
    return sorted(
        (
            session
            for session in sessions
            if session.tenant == event.tenant
            and get_user_digest(session) == event.user_digest
            and (event.made_before_ms is None or (session.owned_at_ms or session.created_at_ms) < event.made_before_ms)
        ),
        key=attrgetter("key"),
    )


def delete_user_sessions(
    batch: BatchState, event: UserForgotten | OwnerChanged, sessions: Sequence[SessionState]
) -> None:
    """Delete sessions, each with its own erasure and tombstone."""
    for session in sessions:
        del batch.sessions[session.tenant, session.session_id]
        request_session_erasure(batch, ErasureKind.SESSION, session)
        if session.loaded_counters is not None:
            batch.deleted_sessions.append(session)
    if len(event.graves) > len(sessions):
        # After a rebuild from an erased log, the long-term store may still have sessions whose ids nothing else has.
        batch.request_erasure(event, ErasureKind.SESSION, "", None)
    subjects: list[TombstoneSubject | int] = [TombstoneSubject(each.tenant, each.session_id) for each in sessions]
    batch.tombstones += [Tombstone(subject, event.at_ms, event.clock_back) for subject in (*subjects, *event.graves)]


def request_session_erasure(batch: BatchState, kind: ErasureKind, session: SessionState) -> None:
    """Request an erasure for one of the many sessions that an entry is about. The session's key tells it from the others."""
    batch.erasures.append(
        Erasure(
            log_index=batch.log_index,
            kind=kind,
            subject="",
            session_key=session.key,
            tenant=session.tenant,
            session_id=session.session_id,
            source_index=session.key,
        )
    )


def end_user(batch: BatchState, event: UserForgotten | OwnerChanged, digest: bytes) -> bool:
    """Revoke a user's keys, and have the user's id erased from the entries without a session; return whether there were keys."""
    if not list_user_sessions(batch.sessions.values(), msgspec.structs.replace(event, made_before_ms=None)):
        batch.request_erasure(event, ErasureKind.NEW_OWNER, digest.hex(), None)
    return _revoke_user_keys(batch, event.tenant, digest)


def hash_tombstone_subject(subject: TombstoneSubject) -> int:
    """Return the hash under which a tombstone is stored."""
    return owner_hash(subject.tenant, f"{subject.session_id}\0{subject.item}")


def user_tombstone_subject(tenant: str, digest: bytes) -> TombstoneSubject:
    """Return the subject of a forgotten user's tombstone."""
    return TombstoneSubject(tenant, "", digest.hex())


def _revoke_user_keys(batch: BatchState, tenant: str, digest: bytes) -> bool:
    """Revoke the keys that are restricted to the user, and remove the user's id from them; return whether there were any."""
    keys = [
        key
        for key in batch.keys.by_id.values()
        if key.tenant == tenant and key.user_id is not None and matches_user_digest(key.user_id, key.tenant, digest)
    ]
    for key in keys:
        revoked_index = key.revoked_index or batch.log_index
        user_id = forgotten_user_id(digest)
        batch.keys.put_key(key._replace(user_id=user_id, name=ANONYMIZED_KEY_NAME, revoked_index=revoked_index))
        batch.erasures.append(
            Erasure(
                log_index=batch.log_index,
                kind=ErasureKind.KEY,
                subject=key.key_id,
                session_key=0,
                tenant=tenant,
                session_id="",
                source_index=key.made_index,
            )
        )
    return bool(keys)


def strip_user_id(event: Event, key_id: str) -> Event:
    """Return the event that created the key `key_id` without its user id and name; other events unchanged.

    With an empty `key_id`, return any event without its writer's `reach`: it has had its effect, and need not be checked again.
    """
    if not key_id:
        return msgspec.structs.replace(event, reach=None)
    if (
        not isinstance(event, KeyMade)
        or event.key_id != key_id
        or event.user_id is None
        or event.user_id.startswith(INTERNAL_ID_MARK)
    ):
        return event
    user_id = forgotten_user_id(user_digest(event.tenant, event.user_id))
    return msgspec.structs.replace(event, user_id=user_id, name=ANONYMIZED_KEY_NAME)


RULES: Mapping[type[Event], EventRules[Any]] = {UserForgotten: _UserForgottenRules()}
