"""The chat loop by a user's id: the routes of a session, for the default session that the clients' `user.add` writes to."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Annotated

import msgspec
from msgspec import Meta

from engram.api.default_sessions import build_owned_id, build_plain_id
from engram.api.handlers import context as contexts
from engram.api.handlers import messages
from engram.api.http.parameters import IdParam
from engram.api.http.responses import Reply
from engram.api.owner_check import OwnerQuery
from engram.api.query_params import AsOfQuery
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import Handler, Route
from engram.api.schemas.resources import SessionIfNew
from engram.errors import InvalidError

AgentParam = Annotated[
    IdParam,
    Meta(description="Each agent has its own default session. Default: the agent that the key is limited to, if any."),
]


class AgentQuery(messages.NewMessagesQuery, frozen=True, kw_only=True):
    """Which default session of a user gets the messages."""

    agent_id: AgentParam | None = None


class UserMessagesQuery(messages.MessagesQuery, frozen=True, kw_only=True):
    """Which messages of which default session to list."""

    agent_id: AgentParam | None = None


class UserPromptQuery(AsOfQuery, frozen=True, kw_only=True):
    """The moment of a prompt, and its default session."""

    agent_id: AgentParam | None = None


async def add_user_messages(context: QueryContext[AgentQuery]) -> Reply:
    """Append a message, or a batch, to a user's default session, as `POST /sessions/{session_id}/messages` does.

    The first message creates the user and the session. `GET /sessions?user_id=` has the session's id, for the other routes.
    """
    owner = await _select_default_session(context, context.query.agent_id)
    body = await messages.read_message_body(context)
    if body.session is not None:
        raise InvalidError("the body has session, but the path and agent_id name the owner here; nothing was written")
    session = SessionIfNew(**msgspec.structs.asdict(owner))
    return await messages.store_messages(context, body._replace(session=session))


async def list_user_messages(context: QueryContext[UserMessagesQuery]) -> Reply:
    """List the messages of a user's default session, as `GET /sessions/{session_id}/messages` does."""
    await _select_default_session(context, context.query.agent_id)
    return await messages.list_messages(context)


async def rewind_user(context: QueryContext[AgentQuery]) -> Reply:
    """Cut a user's default session back to a message, as `POST /sessions/{session_id}/rewind` does."""
    await _select_default_session(context, context.query.agent_id)
    return await messages.rewind(context)


async def build_user_prompt(context: QueryContext[UserPromptQuery]) -> Reply:
    """Return the `arguments` for a model from a user's default session, as `POST /sessions/{session_id}/prompt` does."""
    await _select_default_session(context, context.query.agent_id)
    return await contexts.build_prompt(context)


async def _select_default_session(context: RequestContext, agent_id: str | None) -> OwnerQuery:
    """Replace the user in the request's path by that user's default session, which need not exist; return its owner."""
    [user_id] = context.path_params
    plain_id = build_plain_id(user_id)
    session_id = await context.memory.resolve_default_session(
        plain_id if agent_id is None else build_owned_id(plain_id, agent_id)
    )
    context.path_params, context.expected_owner = [session_id], OwnerQuery(user_id=user_id, agent_id=agent_id)
    await context.check_session_owner(session_id)
    return context.expected_owner


def _build_user_route(route: Route, handler: Handler) -> Route:
    return replace(route, path=route.path.replace("/sessions/{session_id}", "/users/{user_id}"), handler=handler)


ROUTES: Sequence[Route] = (
    _build_user_route(messages.ADD_ROUTE, add_user_messages),
    _build_user_route(messages.LIST_ROUTE, list_user_messages),
    _build_user_route(messages.REWIND_ROUTE, rewind_user),
    _build_user_route(contexts.PROMPT_ROUTE, build_user_prompt),
)
