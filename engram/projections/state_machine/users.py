"""Forgetting a user: deletes every session that the user has at this position of the log, and none that is created later.

Keys that are restricted to the user are revoked. The log keeps them with a digest instead of the user's id, so that the same event
still finds them in a redacted log.
"""

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from engram.events import Event, KeyMade, UserForgotten, digest_as_id, is_user, owner_hash, user_digest
from engram.projections.state_machine.erasures import Erasure, ErasureKind
from engram.projections.state_machine.rules import Needs, Rules
from engram.projections.state_machine.state import BatchState, Outcome, SessionState, Subject, Tombstone, Verdict
from engram.session_ids import MARK

KEY_NAME: Final = "key of a forgotten user"
"""Replaces the name of such a key, which may be the user's name."""


class _Forgotten(Rules[UserForgotten]):
    """A user was forgotten."""

    def need(self, event: UserForgotten, needs: Needs) -> None:
        needs.user_hashes.add(event.user_hash)

    def arrives(self, life: SessionState | None, event: UserForgotten, buried_ms: int) -> Outcome:  # noqa: ARG002
        return Outcome.UNKNOWN  # the import itself decides which sessions this deletes

    def fold(self, view: BatchState, event: UserForgotten) -> Verdict:
        """Delete all sessions of the user, each with its own erasure and tombstone."""
        lives = [life for life in view.lives.values() if is_owned(life, event)]
        for life in lives:
            del view.lives[life.tenant, life.session_id]
            # The key of the session distinguishes the erasures of this entry.
            view.erasures.append(
                Erasure(view.log_index, ErasureKind.SESSION, "", life.key, life.tenant, life.session_id, life.key)
            )
            if life.loaded is not None:
                view.ended.append(life)
        names = [Subject(life.tenant, life.session_id) for life in lives]
        buried: list[Subject | int] = [grave_of_user(event), *names, *event.graves]
        view.graves += [Tombstone(each, event.at_ms, event.clock_back) for each in buried]
        view.erase_reach(event)
        view.erase(event, ErasureKind.DELETIONS, event.user_digest.hex(), None, event.made_before_ms or 0)
        has_keys = _end_keys(view, event)
        return Verdict(Outcome.ACCEPTED, view.log_index) if lives or has_keys else Verdict(Outcome.UNKNOWN, 0)


def is_owned(life: SessionState, event: UserForgotten) -> bool:
    """Return whether `event` deletes the session."""
    return (
        life.tenant == event.tenant
        and life.user_id is not None
        and user_digest(life.tenant, life.user_id) == event.user_digest
        and (event.made_before_ms is None or life.created_at_ms < event.made_before_ms)
    )


def grave_of(subject: Subject) -> int:
    """Return the hash under which a tombstone is stored."""
    return owner_hash(subject.tenant, f"{subject.session_id}\0{subject.thing}")


def grave_of_user(event: UserForgotten) -> Subject:
    """Return the subject of a forgotten user's tombstone."""
    return Subject(event.tenant, "", event.user_digest.hex())


def _end_keys(view: BatchState, event: UserForgotten) -> bool:
    """Revoke the keys that are restricted to the user, and remove the user's id from them; return whether there were any."""
    keys = [
        key
        for key in view.keys.known.values()
        if key.tenant == event.tenant
        and key.user_id is not None
        and is_user(key.user_id, key.tenant, event.user_digest)
    ]
    for key in keys:
        revoked_index = key.revoked_index or view.log_index
        user_id = digest_as_id(event.user_digest)
        view.keys.change(key._replace(user_id=user_id, name=KEY_NAME, revoked_index=revoked_index))
        view.erasures.append(Erasure(view.log_index, ErasureKind.KEY, key.key_id, 0, event.tenant, "", key.made_index))
    return bool(keys)


def without_user(event: Event, key_id: str) -> Event:
    """Return the event that created the key `key_id` without its user id and name; other events unchanged.

    With an empty `key_id`, return any event without its writer's `reach`: it has had its effect, and need not be checked again.
    """
    if not key_id:
        return msgspec.structs.replace(event, reach=None)
    if (
        not isinstance(event, KeyMade)
        or event.key_id != key_id
        or event.user_id is None
        or event.user_id.startswith(MARK)
    ):
        return event
    user_id = digest_as_id(user_digest(event.tenant, event.user_id))
    return msgspec.structs.replace(event, user_id=user_id, name=KEY_NAME)


RULES: Mapping[type[Event], Rules[Any]] = {UserForgotten: _Forgotten()}
