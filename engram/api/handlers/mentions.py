"""Forgetting a subject in two steps: list what mentions it, then erase that list."""

import asyncio
import re
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final, cast

import msgspec

from engram.api.handlers.deletions import LARGE_ERASURE_WAIT_FACTOR
from engram.api.http.open_streams import ENDLESS_STREAM_KEY
from engram.api.http.responses import Reply, json_reply
from engram.api.http.times import format_time
from engram.api.http.validation_errors import quote_text
from engram.api.memory.mentions import MentionScope
from engram.api.query_params import ReadQuery
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import READ_PROBLEMS, WRITE_PROBLEMS, Route
from engram.api.schemas.mentions import (
    EXPLANATIONS,
    MentionList,
    MentionQuery,
    MentionRefs,
    MentionsGone,
    MentionView,
)
from engram.errors import InvalidError
from engram.events import record_name
from engram.recall.mentions.items import ItemKind, ItemRef
from engram.recall.mentions.selection import MENTIONS_MAX, NOT_ERASABLE, Mention
from engram.recall.mentions.subject import Subject
from engram.session_ids import is_client_session, parse_namespace_labels

EXCERPT_CHARACTERS: Final = 300

_REF: Final = re.compile(
    r"(\w{8})\.(message|summary|fact|note|statement|document|file)\.(\d{1,15})\.(\d{1,15}|\w{32})\.(\d{1,15})\.(\d{1,15})",
    re.ASCII,
)

_query_decoder = msgspec.json.Decoder(MentionQuery)
_refs_decoder = msgspec.json.Decoder(MentionRefs)


async def find_user_mentions(context: QueryContext[ReadQuery]) -> Reply:
    """List everything of a user that mentions a subject, with the replies that repeat it. This erases nothing.

    It reads all kinds of memory and their old versions, as far as the key sees them. More than 20 000 `mentions` are 413
    `answer_too_large`; `optional` is cut to what is left of that limit. For an unknown user the list is empty.

    With `speaker`, it lists what one member has said in a team's memory instead.
    """
    return await _find(context, MentionScope("user", context.path_params[0]))


async def find_session_mentions(context: QueryContext[ReadQuery]) -> Reply:
    """List everything in one session that mentions a subject, as for a user."""
    return await _find(context, MentionScope("session", context.path_params[0]))


async def forget_user_mentions(context: RequestContext) -> Reply:
    """Erase items of a user's list of mentions. The response is sent when they are erased from disk.

    An item that was changed after the listing stays. Notes, statements and summaries are always erased with their messages. The
    request is not atomic: after an error, send it again.
    """
    return await _forget(context, MentionScope("user", context.path_params[0]))


async def forget_session_mentions(context: RequestContext) -> Reply:
    """Erase items of a session's list of mentions, as for a user."""
    return await _forget(context, MentionScope("session", context.path_params[0]))


async def _find(context: RequestContext, scope: MentionScope) -> Reply:
    find = _choose_finder(context, scope, await context.read_body(_query_decoder))
    context.request[ENDLESS_STREAM_KEY] = True  # so a client that closes its side of the connection has gone
    context.release_slots()
    slots = context.node.fair_queue.mention_slots
    if not slots.try_acquire():
        await slots.acquire(context.access.tenant, 0)
    try:
        await context.wait_for_acknowledged_writes()
        mentions = await find()
        return json_reply(await asyncio.to_thread(_view_list, mentions, _hash_scope(context, scope)))
    finally:
        slots.release()


def _choose_finder(
    context: RequestContext, scope: MentionScope, query: MentionQuery
) -> Callable[[], Awaitable[Sequence[Mention]]]:
    if query.subject is not None and query.speaker is not None:
        raise InvalidError("subject and speaker are both given; it takes one or the other")
    if query.speaker is not None:
        return partial(context.memory.mentions.find_turns, scope, query.speaker, context.check_connected)
    if query.subject is None:
        raise InvalidError("subject is missing; it takes a subject or a speaker")
    return partial(context.memory.mentions.find, scope, Subject(query.subject, context.check_connected))


def _view_list(mentions: Sequence[Mention], tag: str) -> MentionList:
    """Optional items that only share a detail with the subject are left out first: a common name is in thousands."""
    optional = [each for each in mentions if each.is_optional]
    left_out_count = max(0, len(mentions) - MENTIONS_MAX)
    if left_out_count:
        optional = sorted(optional, key=lambda each: each.reason == "same_detail")[:-left_out_count]
    return MentionList(
        mentions=[_view_mention(each, tag) for each in mentions if not each.is_optional],
        optional=[_view_mention(each, tag) for each in optional],
        optional_left_out=left_out_count,
    )


async def _forget(context: RequestContext, scope: MentionScope) -> Reply:
    tag = _hash_scope(context, scope)
    refs = [_parse_ref(text, tag, scope) for text in dict.fromkeys((await context.read_body(_refs_decoder)).refs)]
    await context.wait_for_acknowledged_writes()
    counts = await context.memory.mentions.forget(scope, refs)
    log_index = context.applied_index
    await context.wait_erased(log_index, wait_factor=LARGE_ERASURE_WAIT_FACTOR)
    gone = MentionsGone(
        erased=counts["erased"], already_gone=counts["already_gone"], changed=counts["changed"], kept=counts["kept"]
    )
    return json_reply(gone, log_index=log_index)


def _hash_scope(context: RequestContext, scope: MentionScope) -> str:
    """Return what references begin with. Without it, the items of another owner's list would be reported as already gone."""
    return record_name(f"{context.memory.tenant} {scope.kind}", scope.owner_id)[:8]


def _format_ref(ref: ItemRef, tag: str) -> str:
    return ".".join(map(str, (tag, *ref)))


def _parse_ref(text: str, tag: str, scope: MentionScope) -> ItemRef:
    match = _REF.fullmatch(text)
    if match is None or match[1] != tag or (match[2] == "message" and not re.fullmatch(r"\d{1,15}", match[4])):
        raise InvalidError(
            f"refs has {quote_text(text)}; it takes the `ref` of items that were listed for {scope.kind} {scope.owner_id!r}; "
            "nothing was erased"
        )
    return ItemRef(cast(ItemKind, match[2]), int(match[3]), match[4], int(match[5]), int(match[6]))


def _view_mention(mention: Mention, tag: str) -> MentionView:
    item, session = mention.item, mention.item.session
    labels = parse_namespace_labels(session.session_id)
    return MentionView(
        ref=None if mention.reason in NOT_ERASABLE else _format_ref(item.ref, tag),
        kind=item.ref.kind,
        id=item.item_id,
        session_id=session.session_id if is_client_session(session.session_id) else None,
        namespace=None if labels is None else list(labels),
        agent_id=session.agent_id,
        role=item.role,
        text=_extract_excerpt(mention),
        characters=len(item.text),
        at=format_time(item.ref.at_ms),
        reason=mention.reason,
        why=EXPLANATIONS[mention.reason],
        erased_with=[_format_ref(source.ref, tag) for source in mention.erased_with],
    )


def _extract_excerpt(mention: Mention) -> str:
    item, sentence = mention.item, mention.sentence
    text = item.text if item.text and (sentence is None or sentence.text in item.text) else item.whole_text
    if sentence is None or (len(text) <= EXCERPT_CHARACTERS and mention.reason != "old_version"):
        return text if len(text) <= EXCERPT_CHARACTERS else f"{text[:EXCERPT_CHARACTERS]}…"
    start = max(0, sentence.text.lower().find(sentence.words[sentence.position or 0]) - EXCERPT_CHARACTERS // 2)
    return f"… {sentence.text[start : start + EXCERPT_CHARACTERS]} …"


ROUTES: Sequence[Route] = (
    Route(
        "POST", "/users/{user_id}/mentions/search", find_user_mentions, needs="read", tag="users", request=[MentionQuery],
        response=MentionList, on_any_node=True, problems=["user_not_found", "answer_too_large", "overloaded", *READ_PROBLEMS],
        example={"subject": "nut allergy"},
    ),
    Route(
        "POST", "/users/{user_id}/mentions/forget", forget_user_mentions, needs="forget", tag="users", request=[MentionRefs],
        response=MentionsGone, problems=["user_not_found", *WRITE_PROBLEMS], example={"refs": []},
    ),
    Route(
        "POST", "/sessions/{session_id}/mentions/search", find_session_mentions, needs="read", tag="memory", request=[MentionQuery],
        response=MentionList, on_any_node=True, problems=["session_not_found", "answer_too_large", "overloaded", *READ_PROBLEMS],
        example={"subject": "nut allergy"},
    ),
    Route(
        "POST", "/sessions/{session_id}/mentions/forget", forget_session_mentions, needs="forget", tag="memory", request=[MentionRefs],
        response=MentionsGone, problems=["session_not_found", *WRITE_PROBLEMS], example={"refs": []},
    ),
)  # fmt: skip
