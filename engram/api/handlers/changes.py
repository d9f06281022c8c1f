"""Changes of what is stored: sessions are updated, messages are edited, and one user takes over another."""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Final

import msgspec
from msgspec import UNSET

from engram.api.handlers.deletions import LARGE_ERASURE_WAIT_FACTOR
from engram.api.handlers.messages import prepare_drafts, require_message
from engram.api.handlers.sessions import require_session
from engram.api.http.bodies import MESSAGES_BYTES_MAX, decode_json
from engram.api.http.responses import Reply, json_reply
from engram.api.http.versions import ETAG, IF_MATCH, build_etag_headers, parse_if_match
from engram.api.memory.changes import is_same_metadata, merge_metadata
from engram.api.request_context import RequestContext
from engram.api.route import ADD_DATA_PROBLEMS, Route
from engram.api.schemas.messages import MessageChange, MessageView
from engram.api.schemas.resources import SessionChange, SessionView
from engram.api.schemas.users import Merge, MergeDone
from engram.api.schemas.views import view_message, view_session
from engram.chat_formats.compare import check_depth
from engram.chat_formats.editing import replace_content
from engram.commands import EditDraft, MessageDraft
from engram.errors import ConflictError, InvalidError
from engram.limits import check_id
from engram.projections.primary.rows import MessageRow, SessionRow

_session_decoder: Final = msgspec.json.Decoder(SessionChange)
_message_decoder: Final = msgspec.json.Decoder(MessageChange)
_merge_decoder: Final = msgspec.json.Decoder(Merge)


async def update_session(context: RequestContext) -> Reply:
    """Change the title and other metadata of a session, its project, whether it is recalled, or its owner.

    The new version is in `ETag`. With `If-Match`, a session that has another version is 412 `session_updated`; new messages do not
    change its version. Earlier titles stay in the session's history until the session is deleted.
    """
    [session_id] = context.path_params
    expected = parse_if_match(context.request.headers, "session")
    change = await context.read_body(_session_decoder)
    if change.user_id is not UNSET and change != SessionChange(user_id=change.user_id):
        raise InvalidError("user_id stands beside other fields; change the owner with a request of its own")
    async with _lock_session(context, session_id) as earlier_version:
        if (version := earlier_version) is None:
            await context.check_session_owner(session_id)
            session = await require_session(context, session_id)
            _check_version(f"session {session_id!r}", session.version, expected, "session_updated")
            if change.user_id is UNSET:
                version = await context.memory.changes.change_session(session, change)
            else:
                user_id = check_id("user_id", change.user_id)
                if branches := await context.memory.set_aside.find(session_id):
                    await context.memory.preparing.merges.change_owner(branches, user_id)
                version = await context.memory.merges.change_owner(session, user_id)
            context.attempt.detail = version  # for its receipt, if nothing was written
    if _returns_resource(context):
        return _reply_with_version(version, view_session(await require_session(context, session_id)))
    return _reply_with_version(version)


async def update_message(context: RequestContext) -> Reply:
    """Give a message new words, labels or marks. It keeps its id, its place, its time, its speaker and its link.

    The response is sent when the old content is erased from disk, with the summary, notes and statements that were derived from the
    message. Marks also apply to its replies.

    The new version is in `ETag`. With `If-Match`, a message that has another version is 412 `message_changed`. Whatever is appended
    under the message's id afterwards counts as a duplicate, and is erased.
    """
    [session_id, message_id] = context.path_params
    expected = parse_if_match(context.request.headers, "message")
    change = decode_json(await context.read_json_bytes(MESSAGES_BYTES_MAX), _message_decoder)
    async with _lock_session(context, session_id) as earlier_version:
        if (version := earlier_version) is None:
            await context.check_session_owner(session_id)
            session = await require_session(context, session_id)
            message = await require_message(context, session_id, message_id)
            _check_version(f"message {message_id!r}", message.version, expected, "message_changed")
            draft = await _build_edit(context, session, message, change)
            version = await context.memory.changes.edit_message(
                session, message, draft, sets_recall=change.recall is not UNSET
            )
            context.attempt.detail = version  # for its receipt, if nothing was written
    await context.wait_erased(version)
    if _returns_resource(context):
        return _reply_with_version(version, view_message(await require_message(context, session_id, message_id)))
    return _reply_with_version(version)


async def merge_user(context: RequestContext) -> Reply:
    """Let a user take over the sessions, documents, facts, statements and files of another, such as a guest who has signed up.

    Sessions and messages keep their ids. If both users have different things under one file name or id, the other user's gets a number.
    The other user is gone afterwards, and that user's keys are revoked: a later write under that id begins a new user. An unknown user
    has nothing to take over, so a merge can be repeated. It needs a key with `write` and `forget` that reaches all users.
    """
    [user_id] = context.path_params
    body = await context.read_body(_merge_decoder)
    await context.wait_for_acknowledged_writes()
    merged = await context.memory.merges.merge(check_id("from", body.from_user_id), user_id)
    await context.wait_erased(merged.log_index, wait_factor=LARGE_ERASURE_WAIT_FACTOR)
    done = MergeDone(sessions=merged.session_count, renamed_files=list(merged.renamed_files), keys=list(merged.key_ids))
    return json_reply(done, log_index=merged.log_index)


@asynccontextmanager
async def _lock_session(context: RequestContext, session_id: str) -> AsyncIterator[int | None]:
    """Keep other writes from a session, with all earlier ones applied. Yield the version that an earlier attempt has resulted in, if any."""
    async with context.memory.lock_session(session_id):
        await context.wait_for_acknowledged_writes()
        earlier = await context.attempt.find_earlier()
        yield (earlier[0].detail or earlier[0].log_index) if earlier else None


def _check_version(subject: str, version: int, expected: int | None, code: str) -> None:
    if expected not in {None, version}:
        raise ConflictError(f"{subject} has the version {version}, not {expected}: read it again", code=code)


async def _build_edit(
    context: RequestContext, session: SessionRow, message: MessageRow, change: MessageChange
) -> EditDraft:
    private = message.is_marked_private if change.private is UNSET else change.private
    draft = EditDraft(
        message.message_id, message.version, private, message.recall if change.recall is UNSET else change.recall
    )
    if (content := _change_content(message, change)) is None:
        return draft
    [content], [vectors] = await prepare_drafts(context, [content])
    if change.private is UNSET and not private:
        private = await context.memory.private_marks.repeats_private(session, message, content)
    return draft._replace(content=content, vectors=vectors, private=private)


def _change_content(message: MessageRow, change: MessageChange) -> MessageDraft | None:
    """Return the whole content after a change; None if it stays as it is."""
    text, original, data = message.text, message.original, message.data
    if change.content is not UNSET and change.content != text:
        _, text, original = replace_content(message, change.content)
    if change.data is not UNSET:
        check_depth("data", change.data)
        data = None if change.data is None else msgspec.json.encode(change.data).decode()
    metadata = merge_metadata(message.metadata, change.metadata)
    if (text, original, data) == (message.text, message.original, message.data) and is_same_metadata(
        metadata, message.metadata
    ):
        return None
    return MessageDraft(message.message_id, message.role, text, message.name, None, metadata, 0, data, original)


def _returns_resource(context: RequestContext) -> bool:
    return context.wants_representation() and context.access.has_right("read")


def _reply_with_version(version: int, view: msgspec.Struct | None = None) -> Reply:
    headers = build_etag_headers(version)
    return (
        Reply(log_index=version, headers=headers)
        if view is None
        else json_reply(view, log_index=version, headers=headers)
    )


ROUTES: Sequence[Route] = (
    Route(
        "PATCH", "/sessions/{session_id}", update_session, needs="write", tag="sessions", request=[SessionChange],
        representation=SessionView, request_headers=[IF_MATCH, "Prefer"], response_headers=[ETAG], owner_in_query=True,
        problems=["session_updated", "session_not_found", *ADD_DATA_PROBLEMS], example={"metadata": {"title": "Trip to Oslo"}},
    ),
    Route(
        "PATCH", "/sessions/{session_id}/messages/{message_id}", update_message, needs="forget", also_needs="write", tag="messages", request=[MessageChange],
        representation=MessageView, request_headers=[IF_MATCH, "Prefer"], response_headers=[ETAG],
        problems=["message_changed", "session_not_found", "message_not_found", *ADD_DATA_PROBLEMS], example={"content": "I moved to Bergen."},
    ),
    Route(
        "POST", "/users/{user_id}/merge", merge_user, needs="forget", also_needs="write", tag="users", request=[Merge], response=MergeDone,
        problems=ADD_DATA_PROBLEMS, example={"from": "guest-17"},
    ),
)  # fmt: skip
