"""The handler of a look-up that is made by itself: the tool `search_memory` for a host that builds its own prompts."""

from collections.abc import Sequence
from functools import partial
from typing import Annotated, Final

import msgspec
from msgspec import Meta, Struct

from engram.api.handlers.context import parse_owner, parse_project, parse_shared, resolve_time_zone
from engram.api.handlers.recalls import record_recall
from engram.api.http.parameters import IdParam, TimeParam
from engram.api.http.responses import Reply, json_reply
from engram.api.http.times import parse_time
from engram.api.query_params import AsOfQuery
from engram.api.request_context import QueryContext
from engram.api.route import READ_PROBLEMS, Route
from engram.api.schemas.context import OtherAgentIds, SharedUsers
from engram.api.schemas.resources import INDEX_MAX
from engram.errors import InvalidError
from engram.limits import check_id
from engram.recall.context.request import ContextOwner, ContextRequest, FilesMode, PrivateMode, RequestedRecall
from engram.recall.prompt.look_ups.arguments import ArgumentError, LookUp, parse_look_up
from engram.recall.prompt.look_ups.definition import PARAMETERS
from engram.recall.prompt.look_ups.reader import choose_size
from engram.recall.prompt.look_ups.room import RESULT_TOKENS_MIN
from engram.recall.prompt.look_ups.standalone import LookUpRequest, LookUpResult

PROMPT_TOKENS: Final = 8_000
"""A result has the size that it would have in a prompt with the default budget."""

RESULT_TOKENS_MAX: Final = 32_000


class LookUpBody(Struct, kw_only=True, forbid_unknown_fields=True):
    """The arguments of `search_memory`, and the options of a prompt that apply to it. `null` means left out."""

    query: (
        Annotated[str, Meta(description="One subject. Without it, `exact` and `read`, the result is a list.")] | None
    ) = None
    exact: Annotated[str, Meta(description="A text that must occur, in any case and with any accents.")] | None = None
    speaker: Annotated[str, Meta(description="`user`, `assistant`, `tool`, `file`, `any`, or a name.")] | None = None
    since: Annotated[str, Meta(description="The first day, such as `2026-05-01`; or a month or a year.")] | None = None
    until: Annotated[str, Meta(description="The last day.")] | None = None
    brief: Annotated[bool, Meta(description="Many short lines.")] | None = None
    read: (
        Annotated[str, Meta(description="A message such as `#41:3`, a chat such as `#41:*`, or `a.pdf#2`.")] | None
    ) = None
    offset: Annotated[int, Meta(ge=0, description="The `next_offset` of the previous page.")] | None = None
    agent_id: Annotated[IdParam, Meta(description="Only the sessions with this agent; also its files.")] | None = None
    project: Annotated[IdParam, Meta(description="The project of the chat that asks. Default: none.")] | None = None
    other_agent_ids: OtherAgentIds | None = None
    shared: SharedUsers | None = None
    max_tokens: (
        Annotated[
            int,
            Meta(
                ge=RESULT_TOKENS_MIN,
                le=RESULT_TOKENS_MAX,
                description="Of the result. Default: 1200 for a query, 5333 for a message or a chat, else 1600.",
            ),
        ]
        | None
    ) = None
    limit: (
        Annotated[
            int,
            Meta(
                ge=0,
                le=INDEX_MAX,
                description="The most matches and guesses. Each comes with the messages that it needs.",
            ),
        ]
        | None
    ) = None
    recall: (
        Annotated[
            RequestedRecall,
            Meta(description="`off`: nothing is found. `strict`: no guesses. Default: `ENGRAM_RECALL_MODE`."),
        ]
        | None
    ) = None
    private: Annotated[PrivateMode, Meta(description="Only with `always` are private messages found.")] | None = None
    files: Annotated[FilesMode, Meta(description="`off`: files are not searched.")] | None = None
    profile: Annotated[bool, Meta(description="False: a model's notes on the messages are not used.")] | None = None
    now: Annotated[TimeParam, Meta(description="What `last week` in the query is relative to.")] | None = None
    time_zone: Annotated[str, Meta(description="The user's, as for a prompt.")] | None = None


_body_decoder = msgspec.json.Decoder(LookUpBody)


async def look_up(ctx: QueryContext[AsOfQuery]) -> Reply:
    """Search, list or read a user's messages and files, as a model does with the tool `search_memory`.

    The result begins with the number of matches, and says how to get the rest. It has a prompt's scope and admission,
    and releases no secret and no private message, whatever the query is. It only reads, so any node serves it.
    """
    body = await ctx.read_optional_body(_body_decoder) or LookUpBody()
    arguments = _parse_arguments(body)
    owner = _parse_owner(ctx.path_params[0], body)
    started_s = ctx.node.clock.monotonic_s()
    now_ms = await ctx.memory.now_ms() if body.now is None else parse_time("now", body.now)
    context = ContextRequest(
        owner,
        PROMPT_TOKENS,
        now_ms=now_ms,
        time_zone=await resolve_time_zone(body.time_zone, body.now),
        scope="user",
        include_date=True,
        include_profile=body.profile is not False,
        files=body.files or "relevant",
        recall=body.recall or ctx.node.recall_mode,
        private=body.private or "when_asked",
        shared=parse_shared(body.shared),
        project=parse_project(body.project),
    )
    tokens_max = body.max_tokens or choose_size(arguments, PROMPT_TOKENS)
    result = await ctx.memory.look_up(LookUpRequest(arguments, context, tokens_max, body.limit))
    await record_recall(
        ctx,
        "look_up",
        body,
        session_id=None,
        now_ms=now_ms,
        index=result.index,
        tokens=result.tokens,
        results=len(result.items),
        took_s=ctx.node.clock.monotonic_s() - started_s,
        resolved={"user_id": ctx.path_params[0], "recall": context.recall},
    )
    return json_reply(result, log_index=result.index)


def _parse_arguments(body: LookUpBody) -> LookUp:
    try:
        return parse_look_up({name: getattr(body, name) for name in PARAMETERS})
    except ArgumentError as error:
        raise InvalidError(str(error)) from None


def _parse_owner(user_id: str, body: LookUpBody) -> ContextOwner:
    owner = parse_owner(user_id, body.agent_id)
    if not body.other_agent_ids:
        return owner
    if body.agent_id is None:
        raise InvalidError("other_agent_ids needs agent_id")
    return owner._replace(other_agent_ids=tuple(map(partial(check_id, "other_agent_ids"), body.other_agent_ids)))


ROUTES: Sequence[Route] = (
    Route(
        "POST",
        "/users/{user_id}/look_up",
        look_up,
        needs="read",
        tag="memory",
        request=[LookUpBody],
        response=LookUpResult,
        body_required=False,
        on_any_node=True,
        problems=READ_PROBLEMS,
        example={"exact": "$", "since": "2026-05-01"},
    ),
)
