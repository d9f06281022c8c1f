"""Notes: list what a model has noted about a user, correct it, and forget it."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Annotated, Final, NamedTuple, cast

import msgspec
from msgspec import Meta

from engram.api.handlers.deletions import reply_nothing_deleted, reply_when_erased
from engram.api.http.cursors import decode_cursor, encode_cursor
from engram.api.http.parameters import TextParam
from engram.api.http.responses import DELETED_HEADER, Reply, json_reply
from engram.api.http.times import format_time
from engram.api.memory.notes import NoteChanges
from engram.api.query_params import AsOfQuery, CursorParam, LimitParam
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import ADD_DATA_PROBLEMS, READ_PROBLEMS, WRITE_PROBLEMS, Route
from engram.api.schemas.learning import NoteCorrection, NoteList, NoteView, ReplacedNote
from engram.errors import InvalidError, NotFoundError
from engram.learning.notes import NO_NOTES, NoteKind, NoteSet, StoredNote
from engram.limits import check_id, check_text

_correction_decoder = msgspec.json.Decoder(NoteCorrection)


class NotesQuery(AsOfQuery, frozen=True, kw_only=True):
    """Which notes to list."""

    kind: Annotated[NoteKind, Meta(description="Only of this kind.")] | None = None
    query: (
        Annotated[TextParam, Meta(description="Only those that have all these words in their text or quote.")] | None
    ) = None
    history: Annotated[bool, Meta(description="Also those that were replaced.")] = False
    limit: LimitParam = 50
    cursor: CursorParam | None = None


class NoteScope(NamedTuple):
    """The notes that a path names: all of `notes`, or those of one session among them."""

    notes: NoteSet
    session_id: str | None = None

    def includes(self, stored: StoredNote) -> bool:
        """Return whether the path names a note."""
        return self.session_id in {None, stored.session.session_id}

    def find(self, note_id: str) -> StoredNote | None:
        """Return a note; None if the path names none with this id."""
        stored = self.notes.by_id.get(note_id)
        return stored if stored is not None and self.includes(stored) else None


async def list_user_notes(context: QueryContext[NotesQuery]) -> Reply:
    """List what a model has noted about a user, in all sessions."""
    return _reply_with_page(context, await load_user_scope(context))


async def list_session_notes(context: QueryContext[NotesQuery]) -> Reply:
    """List what a model has noted from the messages of a session."""
    return _reply_with_page(context, await load_session_scope(context))


async def correct_user_note(context: RequestContext) -> Reply:
    """Correct a note about a user: its text, its kind, or what it replaces."""
    changes = await _read_changes(context)
    return await _correct(context, await load_user_scope(context), changes)


async def correct_session_note(context: RequestContext) -> Reply:
    """Correct a note of a session: its text, its kind, or what it replaces."""
    changes = await _read_changes(context)
    return await _correct(context, await load_session_scope(context), changes)


async def forget_user_note(context: RequestContext) -> Reply:
    """Forget a note about a user. Its message stays, and a note that it replaced is current again."""
    await context.wait_for_acknowledged_writes()
    return await _forget(context, await load_user_scope(context))


async def forget_session_note(context: RequestContext) -> Reply:
    """Forget a note of a session. Its message stays, and a note that it replaced is current again."""
    await context.wait_for_acknowledged_writes()
    return await _forget(context, await load_session_scope(context))


async def load_user_scope(context: RequestContext) -> NoteScope:
    """Return the notes of the user in the path."""
    return NoteScope(await context.memory.notes.of_user(context.path_params[0]))


async def load_session_scope(context: RequestContext) -> NoteScope:
    """Return the notes of the session in the path."""
    session = await context.memory.session(context.path_params[0])
    return NoteScope(
        NO_NOTES if session is None else await context.memory.notes.around_session(session), context.path_params[0]
    )


def view_notes(notes: NoteSet, shown: Iterable[StoredNote]) -> list[NoteView]:
    """Return some of `notes` as clients see them."""
    replaced: defaultdict[str, list[ReplacedNote]] = defaultdict(list)
    for note_id, later in notes.replaced_by.items():
        replaced[later.note_id].append(ReplacedNote(id=note_id, text=notes.by_id[note_id].note.text))
    return [
        NoteView(
            id=stored.note_id,
            text=stored.note.text,
            kind=stored.note.kind,
            quote=stored.note.quote,
            cues=list(stored.note.cues),
            session_id=stored.session.session_id,
            message_id=stored.message.message_id,
            timestamp=format_time(stored.message.when_ms),
            index=stored.record.log_index,
            replaces=replaced[stored.note_id],
            replaced_by=None if notes.is_current(stored) else notes.replaced_by[stored.note_id].note_id,
            by=stored.note.by,
            model=stored.note.model,
            trusted=stored.note.trusted,
        )
        for stored in shown
    ]


def _reply_with_page(context: QueryContext[NotesQuery], scope: NoteScope) -> Reply:
    query = context.query
    list_key = ("notes", context.path_params[0], scope.session_id, query.kind, query.query, query.history)
    before = None if query.cursor is None else decode_cursor(query.cursor, list_key)
    words = set((query.query or "").casefold().split())
    matching = [
        stored
        for stored in scope.notes.notes
        if scope.includes(stored)
        and (before is None or stored.record.slot < before)
        and query.kind in {None, stored.note.kind}
        and (query.history or scope.notes.is_current(stored))
        and all(word in f"{stored.note.text} {stored.note.quote}".casefold() for word in words)
    ]
    page = sorted(matching, key=lambda stored: stored.record.slot, reverse=True)[: query.limit]
    next_cursor = encode_cursor(page[-1].record.slot, list_key) if len(matching) > len(page) else None
    return json_reply(NoteList(notes=view_notes(scope.notes, page), next_cursor=next_cursor))


async def _read_changes(context: RequestContext) -> NoteChanges:
    changes = cast(NoteChanges, msgspec.to_builtins(await context.read_body(_correction_decoder)))
    if not changes:
        raise InvalidError("the body changes nothing; it takes text, kind or replaces")
    if "text" in changes:
        changes["text"] = " ".join(check_text("text", changes["text"]).split())
    if "replaces" in changes:
        given = cast("str | list[str] | None", changes["replaces"])
        replaced_ids = [given] if isinstance(given, str) else given or []
        changes["replaces"] = [check_id("replaces", each) for each in dict.fromkeys(replaced_ids)]
    await context.wait_for_acknowledged_writes()
    return changes


async def _correct(context: RequestContext, scope: NoteScope, changes: NoteChanges) -> Reply:
    note_id = context.path_params[1]
    stored = scope.find(note_id)
    if stored is None:
        raise NotFoundError("note", note_id)
    receipt = await context.memory.notes.correct(scope.notes, stored, changes)
    notes = await context.memory.notes.around_session(stored.session)
    if note_id not in notes.by_id:
        raise NotFoundError("note", note_id)
    return json_reply(view_notes(notes, [notes.by_id[note_id]])[0], log_index=receipt.log_index)


async def _forget(context: RequestContext, scope: NoteScope) -> Reply:
    stored = scope.find(context.path_params[1])
    return (
        await reply_nothing_deleted(context)
        if stored is None
        else await reply_when_erased(context, await context.memory.notes.forget(stored))
    )


_LIST_PROBLEMS: Final = ("invalid_cursor", *READ_PROBLEMS)
_CORRECT_PROBLEMS: Final = ("note_not_found", "note_changed", *ADD_DATA_PROBLEMS)
_EXAMPLE: Final = {"text": "The user lives in Porto."}

ROUTES: Sequence[Route] = (
    Route("GET", "/users/{user_id}/notes", list_user_notes, needs="read", tag="learning", response=NoteList, problems=_LIST_PROBLEMS),
    Route(
        "PATCH", "/users/{user_id}/notes/{note_id}", correct_user_note, needs="write", tag="learning", request=[NoteCorrection],
        response=NoteView, also_reads=True, also_needs="read", problems=_CORRECT_PROBLEMS, example=_EXAMPLE,
    ),
    Route(
        "DELETE", "/users/{user_id}/notes/{note_id}", forget_user_note, needs="forget", tag="learning",
        response_headers=[DELETED_HEADER], problems=WRITE_PROBLEMS,
    ),
    Route(
        "GET", "/sessions/{session_id}/notes", list_session_notes, needs="read", tag="learning", response=NoteList,
        problems=_LIST_PROBLEMS,
    ),
    Route(
        "PATCH", "/sessions/{session_id}/notes/{note_id}", correct_session_note, needs="write", tag="learning",
        request=[NoteCorrection], response=NoteView, also_reads=True, also_needs="read", owner_in_query=True, problems=_CORRECT_PROBLEMS, example=_EXAMPLE,
    ),
    Route(
        "DELETE", "/sessions/{session_id}/notes/{note_id}", forget_session_note, needs="forget", tag="learning",
        response_headers=[DELETED_HEADER], problems=WRITE_PROBLEMS,
    ),
)  # fmt: skip
