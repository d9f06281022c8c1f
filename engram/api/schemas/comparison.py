"""Request and response structs of the comparison of a chat with its session."""

from typing import Annotated, Any, Final, Literal

from msgspec import Meta, Struct

from engram.api.http.common_schemas import Id
from engram.api.schemas.messages import MessageView
from engram.api.schemas.resources import Count
from engram.events import Role

COMPARED_MESSAGES_MAX: Final = 2_000
LATEST_MESSAGES_MAX: Final = 50


class ShownMessage(Struct, kw_only=True, forbid_unknown_fields=True):
    """What is compared of a message that the app shows."""

    role: Annotated[Role, Meta(description="`tool` for every result of a call")]
    text: Annotated[str, Meta(description="its words, of which the first 20 000 characters count")] = ""
    id: Annotated[str | None, Meta(description="the app's id")] = None
    call_ids: Annotated[list[str], Meta(description="the calls that it makes or answers")] = []
    digest: Annotated[
        Annotated[str, Meta(max_length=200)] | None,
        Meta(description="tells two questions apart that differ only in their files, or after those characters"),
    ] = None


class ShownChat(Struct, kw_only=True, forbid_unknown_fields=True):
    """The chat that an app shows, or its end."""

    messages: Annotated[list[ShownMessage], Meta(max_length=COMPARED_MESSAGES_MAX, description="oldest first")]
    has_earlier: Annotated[bool, Meta(description="the app has earlier messages than these")] = False
    intent: Annotated[
        Literal["new", "replace"] | None,
        Meta(description="what the app says of its last question: it is new, or it replaces the one with its id"),
    ] = None
    age_ms: Annotated[
        Count | None, Meta(description="for a turn that a client has kept during an outage: how long ago it was")
    ] = None
    latest: Annotated[
        int, Meta(ge=0, le=LATEST_MESSAGES_MAX, description="how many of the session's last messages to return")
    ] = 0


class MissingMessage(Struct, kw_only=True):
    """A message that the session lacks."""

    position: Annotated[Count, Meta(description="its place in the request's `messages`, from 0")]
    fields: Annotated[dict[str, Any], Meta(description="fields that replace its own; `id` is always among them")]
    data: Annotated[dict[str, Any], Meta(description="keys to add to its `data`, which later comparisons read")]


class PlannedRewind(Struct, kw_only=True):
    """The body of a rewind, whose `replacement` is the missing messages."""

    to: Id
    keep: Annotated[bool, Meta(description="false only for an edit that the app has named")]


class ChatComparison(Struct, kw_only=True):
    """What makes the session follow the app's chat."""

    needs_earlier: Annotated[bool, Meta(description="earlier messages may change this result, so send those, too")]
    missing: Annotated[list[MissingMessage], Meta(description="the messages to add, in their order")]
    rewind: Annotated[PlannedRewind | None, Meta(description="set if they replace the session's end")]
    warning: Annotated[
        str | None, Meta(description="why messages are left out, or the model gets other ones than the app shows")
    ]
    last_id: Annotated[Id | None, Meta(description="the session's last message that is no system message")]
    latest: Annotated[list[MessageView], Meta(description="the session's last messages, oldest first")]
