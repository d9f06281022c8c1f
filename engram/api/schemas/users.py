"""Users, as they go over the wire."""

from typing import Annotated

from msgspec import Meta, Struct

from engram.api.http.common_schemas import Id
from engram.api.schemas.resources import Count, NonBlankText


class UserFact(Struct, kw_only=True):
    """A fact to keep about a user."""

    fact: NonBlankText
    id: Id | None = None
    replaces: (
        Annotated[Id, Meta(description="id of the fact that is taken out in the same step; may be that of `id`")] | None
    ) = None


class ListedUser(Struct, kw_only=True):
    """A user in a list."""

    user_id: Id


class UserList(Struct, kw_only=True):
    """A page of users, in no particular order."""

    users: list[ListedUser]
    next_cursor: str | None


class UserCounts(Struct, kw_only=True):
    """How much is kept of a user."""

    sessions: Annotated[int, Meta(ge=0, description="conversations")]
    messages: Count
    facts: Annotated[int, Meta(ge=0, description="those of the user, and those of the sessions")]
    documents: Annotated[int, Meta(ge=0, description="in namespaces that belong to the user")]


class UserView(Struct, kw_only=True):
    """A user."""

    user_id: Id
    created_at: Annotated[str, Meta(description="when the first of what is kept was written")]
    updated_at: str
    counts: UserCounts


class UserGone(Struct, kw_only=True):
    """What was forgotten with a user."""

    sessions: Annotated[list[str], Meta(description="ids of the sessions that were ended; 10 000 at most")]
    session_count: Annotated[int, Meta(ge=0, description="how many sessions were ended")]
    namespaces: Annotated[
        list[list[str]],
        Meta(description="namespaces of documents that were deleted, each by its labels; 10 000 at most"),
    ]
    keys: Annotated[list[Id], Meta(description="ids of the keys that were revoked: they were for this user only")]
