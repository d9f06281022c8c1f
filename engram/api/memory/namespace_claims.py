"""Which new namespaces a key for one user or agent may create.

The first write owns a namespace, names are predictable, and searches go by prefix. Without these rules Ann's key could put text where
searches for Bob find it, or take the namespace that Carl's documents will be written to.

So her key gets 403 for a new namespace that is above or below another user's, has another user's id before her own, or
could be meant for a future user. The same holds for agents.
"""

from collections.abc import Sequence
from typing import Final

from engram.disk.database import Connection
from engram.projections.primary import owners
from engram.session_ids import namespace_session_id, parse_namespace_labels

SIBLINGS_MAX: Final = 64
"""Namespaces that are looked at to tell whether a level of the tree is named after owners."""


def find_claim_conflict(
    connection: Connection, *, tenant: str, labels: Sequence[str], kind: owners.OwnerKind, owner: str
) -> str | None:
    """Return why `owner` may not create a namespace, as the end of a sentence; None if it may."""
    start, ancestor_owner = _nearest_owner(connection, tenant, labels, kind)
    if ancestor_owner not in {None, owner}:
        return f"it is below a namespace of another {kind}"
    for depth in range(start, len(labels)):
        label = labels[depth]
        if label == owner:
            return None
        if owners.owner_exists(connection, tenant, label, kind):
            return f"{label!r} is the id of another {kind}"
        is_new_branch = not owners.find_owners_by_prefix(
            connection, tenant, namespace_session_id(labels[: depth + 1]), kind, limit=1
        )
        siblings = owners.find_owners_by_prefix(
            connection, tenant, namespace_session_id(labels[:depth]), kind, limit=SIBLINGS_MAX
        )
        if is_new_branch and any(
            (parse_namespace_labels(name) or ())[depth : depth + 1] == (sibling_owner,)
            for name, sibling_owner in siblings
        ):
            return f"namespaces have the id of their {kind} in place of {label!r}"
    if owners.find_owners_by_prefix(connection, tenant, namespace_session_id(labels), kind, limit=1, other_than=owner):
        return f"it is above a namespace of another {kind}"
    return None


def _nearest_owner(
    connection: Connection, tenant: str, labels: Sequence[str], kind: owners.OwnerKind
) -> tuple[int, str | None]:
    """Return the number of labels and the owner of the nearest namespace above that has one; else 0 and None."""
    for depth in range(len(labels) - 1, 0, -1):
        owner = owners.find_session_owner(connection, tenant, namespace_session_id(labels[:depth]), kind)
        if owner is not None:
            return depth, owner
    return 0, None
