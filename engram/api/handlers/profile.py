"""The handler that lists the lines of a user's profile."""

from collections.abc import Sequence
from typing import Annotated

from msgspec import Meta, Struct

from engram.api.handlers.context import parse_owner, parse_project
from engram.api.handlers.look_ups import PROMPT_TOKENS
from engram.api.http.parameters import IdParam
from engram.api.http.responses import Reply, json_reply
from engram.api.query_params import AsOfQuery
from engram.api.request_context import QueryContext
from engram.api.route import READ_PROBLEMS, Route
from engram.events import Role
from engram.recall.context.layout.render import format_timestamp
from engram.recall.context.request import ContextRequest


class ProfileQuery(AsOfQuery, frozen=True, kw_only=True):
    """The chat whose profile is listed."""

    agent_id: Annotated[IdParam, Meta(description="The agent of that chat: only sessions with it count.")] | None = None
    project: Annotated[IdParam, Meta(description="The project of that chat. Default: none.")] | None = None


class ProfileLine(Struct, frozen=True, kw_only=True):
    """A quotation from a message."""

    text: Annotated[str, Meta(description="the sentences that a prompt shows, which may not be all of the message")]
    timestamp: Annotated[str, Meta(description="the time of the message")]
    session_id: Annotated[str, Meta(description="the session of the message")]
    message_id: Annotated[str, Meta(description="edit that message to correct the line, or set its `recall` to false")]
    role: Annotated[Role, Meta(description="`assistant` for a question that the user's next line answers")]
    name: Annotated[str, Meta(description="the speaker, if the message names one")] | None


class ProfileLines(Struct, frozen=True, kw_only=True):
    """A user's profile."""

    lines: Annotated[list[ProfileLine], Meta(description="the oldest first")]


async def list_profile(context: QueryContext[ProfileQuery]) -> Reply:
    """List the user's own lasting sentences with which a new chat would begin, and the later messages that may change them.

    They are chosen without a chat model, so some are not lasting: show them as quotations, not as facts. The list is empty for an
    unknown user, and for one who has notes, which replace the profile.
    """
    query = context.query
    request = ContextRequest(
        parse_owner(context.path_params[0], query.agent_id),
        PROMPT_TOKENS,
        now_ms=await context.memory.now_ms(),
        scope="user",
        recall="broad",
        project=parse_project(query.project),
    )
    lines = [
        ProfileLine(
            text=hit.message.text,
            timestamp=format_timestamp(hit.message.when_ms),
            session_id=hit.session.session_id,
            message_id=hit.message.message_id,
            role=hit.message.role,
            name=hit.message.name,
        )
        for hit in await context.memory.profile(request)
    ]
    return json_reply(ProfileLines(lines=lines))


ROUTES: Sequence[Route] = (
    Route(
        "GET", "/users/{user_id}/profile", list_profile, needs="read", tag="users", response=ProfileLines,
        problems=READ_PROBLEMS,
    ),
)  # fmt: skip
