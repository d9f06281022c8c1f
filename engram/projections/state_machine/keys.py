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
    Reach,
    SessionCreated,
    TenantDeleted,
    TenantSet,
    UserForgotten,
    begins,
    is_user,
)
from engram.projections.state_machine.key_state import Key, Tenant
from engram.projections.state_machine.rules import Rules
from engram.projections.state_machine.state import BatchState, Outcome, SessionState, Verdict

FORBIDDEN = Verdict(Outcome.FORBIDDEN, 0)
_CONFLICT = Verdict(Outcome.CONFLICT, 0)


def is_forbidden(view: BatchState, life: SessionState | None, events: Sequence[Event]) -> bool:
    """Return whether an entry's key is not valid at that position, or its key or token gives no access to the session.

    Nothing new can be written to a deleted tenant, with or without a key.
    """
    first = events[0]
    tenant = view.keys.tenants.get(first.tenant)
    if tenant is not None and tenant.deleted_index and any(map(_is_new, events)):
        return True
    reaches = [] if first.reach is None else [first.reach]
    if first.by is not None:
        key = view.keys.known.get(first.by)
        if key is None or not key.is_good(first.at_ms) or not key.is_for(first.tenant):
            return True
        reaches.append(key.reach)
    if isinstance(first, UserForgotten):
        return not all(_has_all_of(reach, first) for reach in reaches)
    if not first.session_id or not any(reach.is_limited for reach in reaches):
        return False
    owner = (life.user_id, life.agent_id) if life is not None else _owner_to_be(events)
    return owner is not None and not all(reach.has(first.session_id, *owner) for reach in reaches)


def _is_new(event: Event) -> bool:
    return begins(event) or isinstance(event, KeyMade)


def _has_all_of(reach: Reach, event: UserForgotten) -> bool:
    """Return whether a key or token gives access to all sessions of the user whom `event` forgets."""
    if not reach.is_limited:
        return True
    is_of_user = reach.user_id is not None and is_user(reach.user_id, event.tenant, event.user_digest)
    return is_of_user and reach.agent_id is reach.session_prefix is None


def _owner_to_be(events: Sequence[Event]) -> tuple[str | None, str | None] | None:
    """Return the user and the agent of the session that an entry creates; None if it creates none."""
    for event in events:
        if isinstance(event, SessionCreated):
            return event.user_id, event.agent_id
        if begins(event):
            return None, None
    return None


def named(events: Sequence[Event]) -> Collection[str]:
    """Return the ids of the keys that an entry was written with, or is about."""
    by = events[0].by
    ids = [] if by is None else [by]
    for event in events if not events[0].session_id else ():
        match event:
            case KeyMade() | KeyRevoked():
                ids.append(event.key_id)
            case KeysUsed():
                ids.extend(event.key_ids)
            case _:
                pass
    return ids


class _Access(Rules[AccessEvent]):
    """An event about a key or a tenant."""

    def check_limits(self, event: AccessEvent) -> None:
        raise InvalidError(f"{type(event).__name__} cannot be imported: keys and tenants must be created on the target")

    def arrives(self, life: SessionState | None, event: AccessEvent, buried_ms: int) -> Outcome:  # noqa: ARG002
        return Outcome.UNKNOWN  # never imported: keys and tenants are created where they are used

    def fold(self, view: BatchState, event: AccessEvent) -> Verdict:
        match event:
            case KeyMade():
                return _make_key(view, event)
            case KeyRevoked():
                return _end_key(view, event)
            case KeysUsed():
                return _note_use(view, event)
            case TenantSet():
                return _set_tenant(view, event)
            case TenantDeleted():
                return _delete_tenant(view, event)


def _set_tenant(view: BatchState, event: TenantSet) -> Verdict:
    """Create a tenant, or change its limits; an event without limits leaves them unchanged.

    A deleted tenant can be created again once it has no sessions left.
    """
    known = view.keys.tenants.get(event.tenant)
    if known is not None and known.deleted_index:
        if view.sessions_of(event.tenant):
            return _CONFLICT
        known = None
    tenant = known or Tenant(event.tenant, view.log_index, event.at_ms)
    if event.limits is not None:
        tenant = tenant._replace(limits=event.limits)
    if tenant != known:
        view.keys.change_tenant(tenant)
    return Verdict(Outcome.ACCEPTED, view.log_index)


def _delete_tenant(view: BatchState, event: TenantDeleted) -> Verdict:
    """Mark a tenant as deleted, and revoke its keys."""
    known = view.keys.tenants.get(event.tenant)
    if known is None or event.tenant == TENANT_DEFAULT:
        return Verdict(Outcome.UNKNOWN, 0)
    if known.deleted_index:
        return Verdict(Outcome.DUPLICATE, known.deleted_index)
    view.keys.change_tenant(known._replace(deleted_index=view.log_index))
    for key in list(view.keys.known.values()):
        if key.tenant == event.tenant and not key.revoked_index:
            view.keys.change(key._replace(revoked_index=view.log_index))
    return Verdict(Outcome.ACCEPTED, view.log_index)


def _make_key(view: BatchState, event: KeyMade) -> Verdict:
    """Create a key. Ids are random, so a known id with the same public key is a repetition."""
    known = view.keys.known.get(event.key_id)
    if known is not None:
        return Verdict(Outcome.DUPLICATE, known.made_index) if known.public_key == event.public_key else _CONFLICT
    view.keys.change(
        Key(
            event.key_id, event.tenant, event.name, event.public_key, tuple(event.rights),
            event.user_id, event.agent_id, event.session_prefix, event.expires_at_ms, view.log_index, event.at_ms,
        )
    )  # fmt: skip
    return Verdict(Outcome.ACCEPTED, view.log_index)


def _end_key(view: BatchState, event: KeyRevoked) -> Verdict:
    """Revoke a key, at once or later. Its validity is never extended."""
    known = view.keys.known.get(event.key_id)
    if known is None or known.tenant != event.tenant:
        return Verdict(Outcome.UNKNOWN, 0)
    if known.revoked_index:
        return Verdict(Outcome.DUPLICATE, known.revoked_index)
    if event.ends_at_ms is None:
        view.keys.change(known._replace(revoked_index=view.log_index))
    else:
        ends_at_ms = event.ends_at_ms if known.expires_at_ms is None else min(event.ends_at_ms, known.expires_at_ms)
        view.keys.change(known._replace(expires_at_ms=ends_at_ms))
    return Verdict(Outcome.ACCEPTED, view.log_index)


def _note_use(view: BatchState, event: KeysUsed) -> Verdict:
    """Record when keys were last used."""
    for key_id in event.key_ids:
        known = view.keys.known.get(key_id)
        if known is not None and known.tenant == event.tenant:
            view.keys.change(known._replace(used_at_ms=max(known.used_at_ms, event.at_ms)))
    return Verdict(Outcome.ACCEPTED, view.log_index)


RULES: Mapping[type[Event], Rules[Any]] = dict.fromkeys(get_args(AccessEvent), _Access())
