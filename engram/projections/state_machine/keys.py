"""The fold of keys and tenants, and the authorization of entries that were written with a key.

A write carries the id of its key, and has an effect only if that key is valid at that position in the log. So a revocation also
stops writes in flight, whichever node leads. Only this one key is checked: changes of others do not matter. A write by a token also
carries the sessions that the token is restricted to.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Any, get_args

from engram.errors import InvalidError
from engram.events import (
    TENANT_DEFAULT,
    AccessEvent,
    Event,
    KeyMade,
    KeyRevoked,
    KeysUsed,
    OwnerChanged,
    RequestAnswered,
    SessionCreated,
    SessionRestriction,
    TenantDeleted,
    TenantSet,
    UserForgotten,
    creates_session,
    is_same_user,
    matches_user_digest,
)
from engram.projections.state_machine.key_state import ApiKey, Tenant
from engram.projections.state_machine.rules import EventRules
from engram.projections.state_machine.state import BatchState, Outcome, SessionState, Verdict

FORBIDDEN = Verdict(Outcome.FORBIDDEN, 0)
_CONFLICT = Verdict(Outcome.CONFLICT, 0)


def is_forbidden(batch: BatchState, session: SessionState | None, events: Sequence[Event]) -> bool:
    """Return whether an entry's key is not valid at that position, or its key or token gives no access to the session.

    Nothing new can be written to a deleted tenant, with or without a key.
    """
    first = events[0]
    tenant = batch.keys.tenants.get(first.tenant)
    if tenant is not None and tenant.deleted_index and any(map(_creates_session_or_key, events)):
        return True
    reaches = [] if first.reach is None else [first.reach]
    if first.by is not None:
        key = batch.keys.by_id.get(first.by)
        if key is None or not key.is_valid_at(first.at_ms) or not key.allows_tenant(first.tenant):
            return True
        reaches.append(key.reach)
    if isinstance(first, UserForgotten):
        return not all(_covers_all_user_sessions(reach, first) for reach in reaches)
    if isinstance(first, OwnerChanged):
        return any(reach.is_limited for reach in reaches)
    if not first.session_id or not any(reach.is_limited for reach in reaches):
        return False
    owner = (session.user_id, session.agent_id) if session is not None else _new_session_owner(events)
    return owner is not None and not all(_allows(reach, first, *owner) for reach in reaches)


def _allows(reach: SessionRestriction, event: Event, user_id: str | None, agent_id: str | None) -> bool:
    """The sessions of a merged user live on, although the user's id is erased from the keys that wrote them."""
    is_own = is_same_user(event.tenant, reach.user_id, user_id)
    return reach.allows(event.session_id, reach.user_id if is_own else user_id, agent_id)


def _creates_session_or_key(event: Event) -> bool:
    return creates_session(event) or isinstance(event, KeyMade)


def _covers_all_user_sessions(reach: SessionRestriction, event: UserForgotten) -> bool:
    """Return whether a key or token gives access to all sessions of the user whom `event` forgets."""
    if not reach.is_limited:
        return True
    is_own = reach.user_id is not None and matches_user_digest(reach.user_id, event.tenant, event.user_digest)
    return is_own and reach.agent_id is reach.session_prefix is None


def _new_session_owner(events: Sequence[Event]) -> tuple[str | None, str | None] | None:
    """Return the user and the agent of the session that an entry creates; None if it creates none."""
    for event in events:
        if isinstance(event, SessionCreated):
            return event.user_id, event.agent_id
        if creates_session(event):
            return None, None
    return None


def referenced_key_ids(events: Sequence[Event]) -> Collection[str]:
    """Return the ids of the keys that an entry was written with, or is about."""
    writer_key_id = events[0].by
    ids = [] if writer_key_id is None else [writer_key_id]
    for event in events if not events[0].session_id else ():
        match event:
            case KeyMade() | KeyRevoked():
                ids.append(event.key_id)
            case KeysUsed():
                ids.extend(event.key_ids)
            case _:
                pass
    return ids


class _AccessEventRules(EventRules[AccessEvent]):
    """An event about a key or a tenant."""

    def check_limits(self, event: AccessEvent) -> None:
        raise InvalidError(f"{type(event).__name__} cannot be imported: keys and tenants must be created on the target")

    def import_outcome(self, session: SessionState | None, event: AccessEvent, deleted_at_ms: int) -> Outcome:  # noqa: ARG002
        return Outcome.UNKNOWN  # never imported: keys and tenants are created where they are used

    def fold(self, batch: BatchState, event: AccessEvent) -> Verdict:
        match event:
            case KeyMade():
                return _create_key(batch, event)
            case KeyRevoked():
                return _revoke_key(batch, event)
            case KeysUsed():
                return _record_key_use(batch, event)
            case TenantSet():
                return _set_tenant(batch, event)
            case TenantDeleted():
                return _delete_tenant(batch, event)
            case RequestAnswered():
                return Verdict(Outcome.DUPLICATE, batch.log_index)


def _set_tenant(batch: BatchState, event: TenantSet) -> Verdict:
    """Create a tenant, or change its limits; an event without limits leaves them unchanged.

    A deleted tenant can be created again once it has no sessions left.
    """
    existing = batch.keys.tenants.get(event.tenant)
    if existing is not None and existing.deleted_index:
        if batch.count_tenant_sessions(event.tenant):
            return _CONFLICT
        existing = None
    tenant = existing or Tenant(event.tenant, batch.log_index, event.at_ms)
    if event.limits is not None:
        tenant = tenant._replace(limits=event.limits)
    if tenant != existing:
        batch.keys.put_tenant(tenant)
    return Verdict(Outcome.ACCEPTED, batch.log_index)


def _delete_tenant(batch: BatchState, event: TenantDeleted) -> Verdict:
    """Mark a tenant as deleted, and revoke its keys."""
    existing = batch.keys.tenants.get(event.tenant)
    if existing is None or event.tenant == TENANT_DEFAULT:
        return Verdict(Outcome.UNKNOWN, 0)
    if existing.deleted_index:
        return Verdict(Outcome.DUPLICATE, existing.deleted_index)
    batch.keys.put_tenant(existing._replace(deleted_index=batch.log_index))
    for key in list(batch.keys.by_id.values()):
        if key.tenant == event.tenant and not key.revoked_index:
            batch.keys.put_key(key._replace(revoked_index=batch.log_index))
    return Verdict(Outcome.ACCEPTED, batch.log_index)


def _create_key(batch: BatchState, event: KeyMade) -> Verdict:
    """Create a key. Ids are random, so a known id with the same public key is a repetition."""
    existing = batch.keys.by_id.get(event.key_id)
    if existing is not None:
        return Verdict(Outcome.DUPLICATE, existing.made_index) if existing.public_key == event.public_key else _CONFLICT
    batch.keys.put_key(
        ApiKey(
            key_id=event.key_id, tenant=event.tenant, name=event.name, public_key=event.public_key, rights=tuple(event.rights),
            user_id=event.user_id, agent_id=event.agent_id, session_prefix=event.session_prefix, expires_at_ms=event.expires_at_ms, made_index=batch.log_index, made_at_ms=event.at_ms,
        )
    )  # fmt: skip
    return Verdict(Outcome.ACCEPTED, batch.log_index)


def _revoke_key(batch: BatchState, event: KeyRevoked) -> Verdict:
    """Revoke a key, at once or later. Its validity is never extended."""
    existing = batch.keys.by_id.get(event.key_id)
    if existing is None or existing.tenant != event.tenant:
        return Verdict(Outcome.UNKNOWN, 0)
    if existing.revoked_index:
        return Verdict(Outcome.DUPLICATE, existing.revoked_index)
    if event.ends_at_ms is None:
        batch.keys.put_key(existing._replace(revoked_index=batch.log_index))
    else:
        ends_at_ms = (
            event.ends_at_ms if existing.expires_at_ms is None else min(event.ends_at_ms, existing.expires_at_ms)
        )
        batch.keys.put_key(existing._replace(expires_at_ms=ends_at_ms))
    return Verdict(Outcome.ACCEPTED, batch.log_index)


def _record_key_use(batch: BatchState, event: KeysUsed) -> Verdict:
    """Record when keys were last used."""
    for key_id in event.key_ids:
        existing = batch.keys.by_id.get(key_id)
        if existing is not None and existing.tenant == event.tenant:
            batch.keys.put_key(existing._replace(used_at_ms=max(existing.used_at_ms, event.at_ms)))
    return Verdict(Outcome.ACCEPTED, batch.log_index)


RULES: Mapping[type[Event], EventRules[Any]] = dict.fromkeys(get_args(AccessEvent), _AccessEventRules())
