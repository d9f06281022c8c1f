"""Compares the chat that an app shows with its session. The rules are in `memory.chat_comparison`."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from hashlib import blake2b
from typing import Any, Final

import msgspec

from engram.api.http.bodies import MESSAGES_BYTES_MAX, decode_json
from engram.api.http.responses import Reply, json_reply
from engram.api.memory.chat_comparison import Plan, SentChat, StoredChat, compare_chats
from engram.api.memory.stored_chats import COMPARED_CHARACTERS_MAX, MessageMarks, Place, describe_line
from engram.api.query_params import ReadQuery
from engram.api.request_context import QueryContext
from engram.api.route import READ_PROBLEMS, Route
from engram.api.schemas.comparison import (
    COMPARED_MESSAGES_MAX,
    ChatComparison,
    MissingMessage,
    PlannedRewind,
    ShownChat,
)
from engram.api.schemas.views import view_message
from engram.chat_formats.links import read_link
from engram.errors import InvalidError
from engram.limits import check_id
from engram.projections.primary.rows import MessageRow, SessionRow

RECENT_MESSAGES: Final = 20
"""Mostly the session ends where the app's new turn begins, and these tell."""

_PIECE_SUFFIX: Final = "#999"

_decoder: Final = msgspec.json.Decoder(ShownChat)


async def compare_chat(context: QueryContext[ReadQuery]) -> Reply:
    """Say what a session lacks of the chat that an app shows. The adapters for frameworks call this before each turn.

    It writes nothing. Add the `missing` messages, or with `rewind`, give them to a rewind as its replacement. Messages that may have
    been erased are never missing. For a key that may not erase, an edit that the app has not named is added after the old turns.
    """
    [session_id] = context.path_params
    body = decode_json(await context.read_json_bytes(MESSAGES_BYTES_MAX), _decoder)
    session = await context.memory.session(session_id)
    began_ms = None if body.age_ms is None else context.began_ms - body.age_ms
    if began_ms is not None:
        await context.memory.refuse_deleted_since(session_id, context.expected_owner.user_id, began_ms)
    lines = [describe_line(m.role, m.text, m.call_ids)._replace(id=m.id, digest=m.digest) for m in body.messages]
    sent = SentChat(lines, not body.has_earlier, body.intent)
    ids = {line.id for line in lines if line.id is not None and _can_be_stored(line.id)}
    stored, places = await context.memory.stored_chats.read(session_id, ids, RECENT_MESSAGES, began_ms)
    plan = await _compare(stored, sent)
    # After a long rewind, the recent lines may all be tombstones, which decide nothing.
    has_message = any(line.kind != "other" and not line.is_erased for line in stored.lines)
    if not (stored.is_whole or (plan.is_final and has_message)):
        stored, places = await context.memory.stored_chats.read(session_id, ids, COMPARED_MESSAGES_MAX, began_ms)
        plan = await _compare(stored, sent)
    if plan.cut is not None and not plan.erases and not context.access.has_right("forget"):
        plan = _add_last_turn(sent)
    cut = None if plan.cut is None else places[plan.cut]
    replaced = session and cut and cut.line.kind == "question" and await context.memory.message(session, cut.message_id)
    latest = await context.memory.messages(session, after=None, limit=body.latest, descending=True) if session else ()
    missing = _describe_missing(body, plan, ids.difference(stored.used_ids), session_id, session)
    _refine_first_missing(missing, body, places, replaced or None)
    return json_reply(
        ChatComparison(
            needs_earlier=body.has_earlier and not plan.is_final,
            missing=missing,
            rewind=cut and PlannedRewind(to=cut.message_id, keep=not plan.erases),
            warning=_describe_difference(plan, stored),
            last_id=next((each.message_id for each in reversed(places[: plan.cut]) if _is_spoken(each)), None),
            latest=list(map(view_message, reversed(latest))),
        )
    )


async def _compare(stored: StoredChat, sent: SentChat) -> Plan:
    if len(stored.lines) * len(sent.lines) > 4 * RECENT_MESSAGES**2:
        return await asyncio.to_thread(compare_chats, stored, sent)
    return compare_chats(stored, sent)


def _add_last_turn(sent: SentChat) -> Plan:
    start = max(position for position, line in enumerate(sent.lines) if line.kind == "question")
    return Plan(range(start, len(sent.lines)), continues_chat=False, is_final=True)


def _can_be_stored(message_id: str) -> bool:
    with suppress(InvalidError):
        return bool(message_id and check_id("id", message_id + _PIECE_SUFFIX))
    return False


def _is_spoken(place: Place) -> bool:
    return not (place.is_system or place.line.is_erased)


def _describe_missing(
    body: ShownChat, plan: Plan, free_ids: set[str], session_id: str, session: SessionRow | None
) -> list[MissingMessage]:
    """An id that follows from the session's length stores a request once that arrives twice at once."""
    missing = []
    for number, position in enumerate(plan.missing):
        message = body.messages[position]
        marks = MessageMarks(is_late=body.age_ms is not None)
        if message.role == "user":
            marks.continues_chat = plan.continues_chat
            marks.digest = message.digest
        if message.id in free_ids:
            free_ids.remove(message_id := message.id)
        else:
            seed = f"{session_id}\0{session.next_ordinal if session else 0}\0{number}"
            message_id = blake2b(seed.encode(), digest_size=16).hexdigest()
            marks.source_id = message.id
        missing.append(MissingMessage(position=position, fields={"id": message_id}, data=msgspec.to_builtins(marks)))
    return missing


def _refine_first_missing(
    missing: Sequence[MissingMessage], body: ShownChat, places: Sequence[Place], replaced: MessageRow | None
) -> None:
    """Give an edited question the speaker and the link of the old one, and take the words before a look-up out of an answer."""
    for first in [each for each in missing if body.messages[each.position].role != "system"][:1]:
        message = body.messages[first.position]
        if message.role == "user" and replaced is not None:
            first.fields |= _list_inherited_fields(replaced)
        elif message.role == "assistant" and not message.call_ids and len(message.text) < COMPARED_CHARACTERS_MAX:
            text = _drop_words_before_calls(message.text, places)
            first.fields |= {"content": text} if text and text != message.text else {}


def _list_inherited_fields(question: MessageRow) -> Mapping[str, Any]:
    fields = {"name": question.name, "metadata": question.metadata, "reply_to": read_link(question.original)}
    return {name: value for name, value in fields.items() if value}


def _drop_words_before_calls(answer: str, places: Sequence[Place]) -> str:
    """A framework that sees no look-ups takes "Let me check" for the beginning of the answer."""
    start = max((position for position, each in enumerate(places) if each.line.kind == "question"), default=0)
    for words in (each.line.words for each in places[start:] if each.line.kind == "call" and each.line.words):
        if "".join(answer.split()).startswith(words):
            last = [position for position, character in enumerate(answer) if not character.isspace()][len(words) - 1]
            answer = answer[last + 1 :].lstrip()
    return answer


def _describe_difference(plan: Plan, stored: StoredChat) -> str | None:
    if plan.left_out:
        return f"{plan.left_out} earlier messages are not stored, since they may have been erased or replaced"
    if plan.continues_chat is False and any(line.kind == "answer" for line in stored.lines):
        return "the session has turns that the app's messages lack, and the model gets those, too"
    return None


ROUTES: Sequence[Route] = (
    Route(
        "POST", "/sessions/{session_id}/compare", compare_chat, needs="read", tag="messages", request=[ShownChat],
        response=ChatComparison, on_any_node=True, problems=["deleted_meanwhile", *READ_PROBLEMS],
        example={"messages": [{"role": "user", "text": "I moved to Oslo last week.", "id": "m-1"}]},
    ),
)  # fmt: skip
