"""Forgetting a user: deletes every session that the user has at this position of the log, and none that is created later.

Keys that are restricted to the user are revoked. The log keeps them with a digest instead of the user's id, so that the same event
still finds them in a redacted log.
"""

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from engram.events import Event, KeyMade, UserForgotten, forgotten_user_id, matches_user_digest, owner_hash, user_digest
from engram.projections.state_machine.erasures import Erasure, ErasureKind
from engram.projections.state_machine.rules import EventRules, SessionNeeds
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
        """Delete all sessions of the user, each with its own erasure and tombstone."""
        sessions = [session for session in batch.sessions.values() if belongs_to_forgotten_user(session, event)]
        for session in sessions:
            del batch.sessions[session.tenant, session.session_id]
            # The key of the session distinguishes the erasures of this entry.
            batch.erasures.append(
                Erasure(
                    log_index=batch.log_index,
                    kind=ErasureKind.SESSION,
                    subject="",
                    session_key=session.key,
                    tenant=session.tenant,
                    session_id=session.session_id,
                    source_index=session.key,
                )
            )
            if session.loaded_counters is not None:
                batch.deleted_sessions.append(session)
        if len(event.graves) > len(sessions):
            # After a rebuild from an erased log, the long-term store may still have sessions whose ids nothing else has.
            batch.request_erasure(event, ErasureKind.SESSION, "", None)
        session_subjects = [TombstoneSubject(session.tenant, session.session_id) for session in sessions]
        user_subject = user_tombstone_subject(event.tenant, event.user_digest)
        subjects: list[TombstoneSubject | int] = [user_subject, *session_subjects, *event.graves]
        batch.tombstones += [Tombstone(subject, event.at_ms, event.clock_back) for subject in subjects]
        batch.request_writer_user_erasure(event)
        batch.request_erasure(event, ErasureKind.DELETIONS, event.user_digest.hex(), None, event.made_before_ms or 0)
        has_keys = _revoke_user_keys(batch, event)
        return Verdict(Outcome.ACCEPTED, batch.log_index) if sessions or has_keys else Verdict(Outcome.UNKNOWN, 0)


def belongs_to_forgotten_user(session: SessionState, event: UserForgotten) -> bool:
    """Return whether `event` deletes the session."""
    return (
        session.tenant == event.tenant
        and session.user_id is not None
        and user_digest(session.tenant, session.user_id) == event.user_digest
        and (event.made_before_ms is None or session.created_at_ms < event.made_before_ms)
    )


def hash_tombstone_subject(subject: TombstoneSubject) -> int:
    """Return the hash under which a tombstone is stored."""
    return owner_hash(subject.tenant, f"{subject.session_id}\0{subject.item}")


def user_tombstone_subject(tenant: str, digest: bytes) -> TombstoneSubject:
    """Return the subject of a forgotten user's tombstone."""
    return TombstoneSubject(tenant, "", digest.hex())


def _revoke_user_keys(batch: BatchState, event: UserForgotten) -> bool:
    """Revoke the keys that are restricted to the user, and remove the user's id from them; return whether there were any."""
    keys = [
        key
        for key in batch.keys.by_id.values()
        if key.tenant == event.tenant
        and key.user_id is not None
        and matches_user_digest(key.user_id, key.tenant, event.user_digest)
    ]
    for key in keys:
        revoked_index = key.revoked_index or batch.log_index
        user_id = forgotten_user_id(event.user_digest)
        batch.keys.put_key(key._replace(user_id=user_id, name=ANONYMIZED_KEY_NAME, revoked_index=revoked_index))
        batch.erasures.append(
            Erasure(
                log_index=batch.log_index,
                kind=ErasureKind.KEY,
                subject=key.key_id,
                session_key=0,
                tenant=event.tenant,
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
