"""Users, as they go over the wire."""

from typing import Annotated

from msgspec import Meta, Struct, field

from engram.api.http.common_schemas import Id, NextCursor
from engram.api.schemas.resources import Count, NonBlankText


class UserFact(Struct, kw_only=True):
    """A fact to keep about a user."""

    fact: NonBlankText
    id: Annotated[Id, Meta(description="makes the write idempotent; default: a generated id")] | None = None
    replaces: (
        Annotated[
            Id,
            Meta(
                description="id of a fact to erase in the same step, which the new fact may reuse; also needs the right "
                "`forget`. An unknown id is 404 `fact_not_found`, unless the new fact exists already"
            ),
        ]
        | None
    ) = None


class RenamedFile(Struct, kw_only=True):
    """A file that a merge has renamed."""

    old_name: Annotated[str, Meta(description="its name before")]
    name: Annotated[str, Meta(description="its name now")]
    project: Annotated[str, Meta(description="the project that it belongs to")] | None


class Merge(Struct, kw_only=True, forbid_unknown_fields=True):
    """The user whose memory is taken over."""

    from_user_id: Annotated[Id, Meta(description="that user, such as a guest who has signed up")] = field(name="from")


class MergeDone(Struct, kw_only=True):
    """What a user has taken over."""

    sessions: Annotated[Count, Meta(description="the number of sessions that were moved")]
    renamed_files: Annotated[
        list[RenamedFile],
        Meta(description="the files that got another name, since the user had a different file under theirs"),
    ]
    keys: Annotated[list[Id], Meta(description="ids of the keys that were revoked: they were for the other user only")]


class ListedUser(Struct, kw_only=True):
    """A user in a list."""

    user_id: Id


class UserList(Struct, kw_only=True):
    """A page of users, in no particular order."""

    users: Annotated[list[ListedUser], Meta(description="the users on this page")]
    next_cursor: NextCursor


class UserCounts(Struct, kw_only=True):
    """How much is kept of a user."""

    sessions: Annotated[int, Meta(ge=0, description="the number of sessions")]
    messages: Annotated[Count, Meta(description="the messages in all sessions")]
    facts: Annotated[int, Meta(ge=0, description="the facts of the user and of the user's sessions")]
    documents: Annotated[int, Meta(ge=0, description="the documents in the user's namespaces")]
    files: Annotated[int, Meta(ge=0, description="the user's files")] = 0


class UserView(Struct, kw_only=True):
    """A user."""

    user_id: Id
    created_at: Annotated[str, Meta(description="when the oldest stored data was written")]
    updated_at: Annotated[str, Meta(description="when the user's data last changed")]
    counts: Annotated[UserCounts, Meta(description="how much is stored")]


class UserGone(Struct, kw_only=True):
    """What was forgotten with a user."""

    sessions: Annotated[list[str], Meta(description="ids of the deleted sessions; 10 000 at most")]
    session_count: Annotated[int, Meta(ge=0, description="how many sessions were deleted")]
    namespaces: Annotated[
        list[list[str]],
        Meta(description="namespaces of documents that were deleted, each by its labels; 10 000 at most"),
    ]
    keys: Annotated[list[Id], Meta(description="ids of the keys that were revoked: they were for this user only")]
