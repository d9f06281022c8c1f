"""The owner that a read or a delete expects of a session or a namespace.

Session ids are shared by all users of a tenant, so a program can name Ann's session while it means one of Bob.
"""

from functools import cache
from typing import Annotated, Final

import msgspec
from msgspec import Meta, Struct

from engram.api.http.parameters import IdParam
from engram.errors import ConflictError
from engram.projections.primary.rows import SessionRow
from engram.session_ids import describe_session, is_client_session


class OwnerQuery(Struct, frozen=True, kw_only=True):
    """The owner that the request expects. Omitted fields are not compared."""

    user_id: (
        Annotated[IdParam, Meta(description="The expected owner: 409 `session_conflict` if it is another user.")] | None
    ) = None
    agent_id: (
        Annotated[IdParam, Meta(description="The expected owner: 409 `session_conflict` if it is another agent.")]
        | None
    ) = None


ANY_OWNER: Final = OwnerQuery()


@cache
def add_owner_parameters(query: type[Struct]) -> type[Struct]:
    """Return a query that has the parameters of `OwnerQuery`, too; a struct can inherit fields from one base only."""
    fields = [(field.name, field.type, field.default) for field in msgspec.structs.fields(OwnerQuery)]
    return msgspec.defstruct(query.__name__, fields, bases=(query,), frozen=True, kw_only=True)


def find_owner_mismatch(session: SessionRow, expected: OwnerQuery) -> str | None:
    """Return the field in which a session's owner is not the expected one. A namespace without an owner is shared, so it fits."""
    for name in OwnerQuery.__struct_fields__:
        value, actual = getattr(expected, name), getattr(session, name)
        if value not in {None, actual} and (actual is not None or is_client_session(session.session_id)):
            return name
    return None


def check_owner(session: SessionRow, expected: OwnerQuery, *, may_read: bool) -> None:
    """Raise ConflictError if a session has another owner than expected; only with `may_read` the error says which."""
    name = find_owner_mismatch(session, expected)
    if name is not None:
        session_id = session.session_id
        subject = f"session {session_id!r}" if is_client_session(session_id) else describe_session(session_id)
        owner = format_owner(getattr(session, name), may_read=may_read)
        raise ConflictError(
            f"{name} is {getattr(expected, name)!r}, and {subject} has {owner}", code="session_conflict"
        )


def format_owner(owner: str | None, *, may_read: bool) -> str:
    """Return an owner's id for an error message."""
    if owner is None:
        return "none"
    return repr(owner) if may_read else "another"
