"""What the node's chat model does: notes about users, their settings, and answers from memory."""

from collections.abc import Collection, Mapping, Sequence
from datetime import datetime
from typing import Final, NamedTuple

from msgspec import UNSET, UnsetType

from engram_client.asynchronous.pagination import AsyncPages
from engram_client.asynchronous.transport import AsyncTransport
from engram_client.errors import InvalidError
from engram_client.http import routes
from engram_client.http.call import ApiCall, AsOf, Route, encode_json, format_time, make_json_reader, make_page_reader
from engram_client.http.responses import was_deleted
from engram_client.wire import AnswerView, LearningProgress, LearningStatus, NoteList, NoteView

LEARN_MARGIN_S: Final = 15.0
"""Added to `wait` for the read timeout of `learn`."""

ANSWER_TIMEOUT_S: Final = 180.0
"""Read timeout of `answer`: a local model can take minutes."""

_read_answer = make_json_reader(AnswerView)
_read_note = make_json_reader(NoteView)
_read_progress = make_json_reader(LearningProgress)
_read_status = make_json_reader(LearningStatus)

_read_notes_page = make_page_reader(NoteList, lambda page: page.notes)


class NoteRoutes(NamedTuple):
    """The routes for the notes of a user, or for those of a session."""

    list: Route
    correct: Route
    forget: Route


USER_NOTE_ROUTES: Final = NoteRoutes(routes.LIST_USER_NOTES, routes.CORRECT_USER_NOTE, routes.FORGET_USER_NOTE)
SESSION_NOTE_ROUTES: Final = NoteRoutes(
    routes.LIST_SESSION_NOTES, routes.CORRECT_SESSION_NOTE, routes.FORGET_SESSION_NOTE
)


class AsyncNotes:
    """What a model has noted from the messages of a user or of a session. No method calls the model."""

    def __init__(
        self, transport: AsyncTransport, note_routes: NoteRoutes, path_id: str, owner: Mapping[str, str]
    ) -> None:
        """`path_id`: of the user or the session. `owner`: the ids that the session must have."""
        self._transport = transport
        self._routes = note_routes
        self._path_id = path_id
        self._owner = owner

    def list(
        self, *, kind: str | None = None, query: str | None = None, history: bool = False, as_of: AsOf = None
    ) -> AsyncPages[NoteView]:
        """Return the current notes, the last one recorded first; with `history` also those that were replaced.

        `query` has words that must all be in a note's text or quote.
        """
        call = ApiCall(
            route=self._routes.list,
            read_response=_read_notes_page,
            path_params=[self._path_id],
            query={"kind": kind, "query": query, "history": history or None, "as_of": as_of},
            owner=self._owner,
        )
        return AsyncPages(self._transport, call, empty_if_no_session=True)

    async def correct(
        self,
        note_id: str | NoteView,
        *,
        text: str | None = None,
        kind: str | None = None,
        replaces: str | Sequence[str] | UnsetType | None = UNSET,
    ) -> NoteView:
        """Change a note and return it; what is not given stays. `replaces` is the id of an earlier note, a list of them, or None.

        Raises:
            InvalidError: Nothing is given, or a value is out of range.
            NotFoundError: There is no such note.
            ConflictError: It was changed meanwhile (`note_changed`).
        """
        changes = _without_none({"text": text, "kind": kind}) | ({} if replaces is UNSET else {"replaces": replaces})
        call = ApiCall(
            route=self._routes.correct,
            read_response=_read_note,
            path_params=self._path_params(note_id),
            body=encode_json(changes),
            owner=self._owner,
        )
        return await self._transport.request(call)

    async def forget(self, note_id: str | NoteView) -> bool:
        """Erase a note, and return whether it was there. Its message stays, and a note that it replaced is current again."""
        call = ApiCall(
            route=self._routes.forget,
            read_response=was_deleted,
            path_params=self._path_params(note_id),
            owner=self._owner,
        )
        return await self._transport.delete(call)

    def _path_params(self, note: str | NoteView) -> tuple[str, str]:
        return self._path_id, note.id if isinstance(note, NoteView) else note


class AsyncLearning:
    """The state and the settings of learning for the tenant."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def status(self) -> LearningStatus:
        """Return the model, which is None if the node has none, the settings, today's tokens, and what was skipped or dropped.

        Raises:
            NotFoundError: The node is of a version without learning.
        """
        return await self._transport.request(ApiCall(route=routes.GET_LEARNING, read_response=_read_status))

    async def configure(
        self,
        *,
        enabled: bool | None = None,
        instructions: str | None = None,
        excluded_kinds: Collection[str] | None = None,
        events: bool | None = None,
    ) -> LearningStatus:
        """Change the settings that are given, and return the new state. Existing notes stay.

        Raises:
            InvalidError: A kind is unknown, or the instructions are too long.
        """
        if isinstance(excluded_kinds, str):
            raise InvalidError(f"excluded_kinds is {excluded_kinds!r:.200}; it takes a list, such as ['health']")
        kinds = None if excluded_kinds is None else list(excluded_kinds)
        changes = {"enabled": enabled, "instructions": instructions, "excluded_kinds": kinds, "events": events}
        body = encode_json(_without_none(changes))
        return await self._transport.request(
            ApiCall(route=routes.CHANGE_LEARNING, read_response=_read_status, body=body)
        )


def build_learn_call(
    route: Route,
    path_id: str,
    owner: Mapping[str, str],
    *,
    wait: int,
    again: bool,
    after: int | None,
    skipped: bool,
    until: int | None,
) -> ApiCall[LearningProgress]:
    """Return the call that has unread messages read. A retry is free: the node reads a message once.

    Raises:
        InvalidError: `wait` is not a whole number of at least 0.
    """
    if type(wait) is not int or wait < 0:
        raise InvalidError(f"wait is {wait!r:.200}; it takes whole seconds, at least 0")
    return ApiCall(
        route=route,
        read_response=_read_progress,
        path_params=[path_id],
        query={"wait": wait, "again": again or None, "after": after, "skipped": skipped or None, "until": until},
        owner=owner,
        read_timeout_s=wait + LEARN_MARGIN_S,
    )


def build_answer_call(
    route: Route, path_id: str, owner: Mapping[str, str], fields: Mapping[str, object], now: datetime | None
) -> ApiCall[AnswerView]:
    """Return the call that asks a question. It is not repeated once a node may have taken it: each attempt costs tokens."""
    return ApiCall(
        route=route,
        read_response=_read_answer,
        path_params=[path_id],
        body=encode_json({**fields, "now": None if now is None else format_time(now, "now")}),
        owner=owner,
        is_repeatable=False,
        read_timeout_s=ANSWER_TIMEOUT_S,
    )


def _without_none(fields: Mapping[str, object]) -> dict[str, object]:
    return {name: value for name, value in fields.items() if value is not None}
