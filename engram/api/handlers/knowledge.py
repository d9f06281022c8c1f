"""Knowledge: record and forget statements, and list those that are or were valid, with their sources."""

from collections.abc import Sequence
from itertools import islice
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from engram.api.handlers.deletions import NOTHING_DELETED, reply_when_erased
from engram.api.http.cursors import read_cursor, write_cursor
from engram.api.http.parameters import Time, Words
from engram.api.http.responses import DELETED, Reply, json_reply
from engram.api.http.times import parse_time
from engram.api.memory.knowledge import Stated, StatementDraft
from engram.api.query_params import Cursor, PastQuery
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import ADD_PROBLEMS, READ_PROBLEMS, WRITE_PROBLEMS, Route
from engram.api.schemas.knowledge import (
    EdgeView,
    EntityView,
    KnowledgeView,
    NewStatement,
    NewStatements,
    NewUserStatements,
    StatementDone,
    StatementsDone,
    UserKnowledgeView,
)
from engram.api.schemas.resources import SessionIfNew
from engram.api.schemas.views import view_edge, view_entities
from engram.errors import InvalidError
from engram.knowledge.normalization import name_key, relation_key, replaces_by_default, subject_of
from engram.knowledge.statements import SourcedStatement, Statement, history
from engram.limits import check_id, check_text
from engram.session_ids import is_home

EDGES_MAX: Final = 10_000
"""Edges on a page: high, because older clients do not follow cursors."""

_new_statements = msgspec.json.Decoder(NewStatements)
_new_user_statements = msgspec.json.Decoder(NewUserStatements)


class KnowledgeQuery(PastQuery, frozen=True, kw_only=True):
    """Which statements to list."""

    valid_at: Annotated[Time, Meta(description="What was true then; else what is true now.")] | None = None
    history: Annotated[bool, Meta(description="Also statements that are no longer or not yet valid.")] = False
    subject: Annotated[Words, Meta(description="Only of this name; `user` is the user.")] | None = None
    relation: Annotated[Words, Meta(description="Only with this relation.")] | None = None
    limit: Annotated[int, Meta(ge=1, le=EDGES_MAX, description="Edges on a page.")] = EDGES_MAX
    cursor: Cursor | None = None


async def state_knowledge(call: RequestContext) -> Reply:
    """Record statements in a session. Those that they replace stay readable as history."""
    wanted = await call.body(_new_statements)
    return await _state(call, call.segments[0], wanted.session, wanted.statements)


async def state_user_knowledge(call: RequestContext) -> Reply:
    """Record statements about a user, or for them, that apply in all of the user's sessions."""
    wanted = await call.body(_new_user_statements)
    user_id = call.segments[0]
    return await _state(call, call.memory.users.home(user_id), SessionIfNew(user_id=user_id), wanted.statements)


async def get_knowledge(call: QueryContext[KnowledgeQuery]) -> Reply:
    """Return the knowledge of a session: the statements that are valid now, or all that ever were."""
    session_id = call.segments[0]
    page = await _page(call, session_id)
    return json_reply(
        KnowledgeView(session_id=session_id, entities=page.entities, edges=page.edges, next_cursor=page.next_cursor)
    )


async def get_user_knowledge(call: QueryContext[KnowledgeQuery]) -> Reply:
    """Return the knowledge about a user that applies in all sessions."""
    user_id = call.segments[0]
    page = await _page(call, call.memory.users.home(user_id))
    return json_reply(
        UserKnowledgeView(user_id=user_id, entities=page.entities, edges=page.edges, next_cursor=page.next_cursor)
    )


async def forget_statement(call: RequestContext) -> Reply:
    """Forget a statement that was never true; the one before it holds again."""
    session_id, statement_id = call.segments
    return await _forget(call, session_id, statement_id)


async def forget_user_statement(call: RequestContext) -> Reply:
    """Forget a statement about a user that was never true; the one before it holds again."""
    user_id, statement_id = call.segments
    return await _forget(call, call.memory.users.home(user_id), statement_id)


async def _state(
    call: RequestContext, session_id: str, owner: SessionIfNew | None, statements: Sequence[NewStatement]
) -> Reply:
    next_id = call.ids_of_key(session_id, "statement")
    drafts: dict[str, StatementDraft] = {}
    for place, wanted in enumerate(statements):
        statement_id = next_id() if wanted.id is None else check_id(f"statements[{place}].id", wanted.id)
        if statement_id in drafts:
            raise InvalidError(f"id {statement_id!r} is given twice in one request", code="invalid_id")
        drafts[statement_id] = _draft(f"statements[{place}]", statement_id, wanted, is_in_home=is_home(session_id))
    await call.see_acknowledged()
    stated = await call.memory.knowledge.state(session_id, owner, list(drafts.values()))
    if not call.access.may("read"):
        stated = [each._replace(ended=(), beside=()) for each in stated]
    views = list(map(_view_done, stated, statements))
    return json_reply(StatementsDone(statements=views), log_index=max(each.log_index for each in stated))


def _draft(place: str, statement_id: str, wanted: NewStatement, *, is_in_home: bool) -> StatementDraft:
    """Return a statement as it is recorded; `field_path` names it in errors.

    Raises:
        InvalidError: A value is blank, or values contradict one another.
    """
    check_text(f"{place}.object", wanted.object)
    check_id(f"{place}.relation", check_text(f"{place}.relation", wanted.relation))
    if not relation_key(wanted.relation):
        raise InvalidError(f"{place}.relation is {wanted.relation!r}; it takes a word, such as 'lives_in'")
    subject = wanted.subject or ""
    if subject:
        check_text(f"{place}.subject", subject)
    valid_from_ms, valid_to_ms = (
        None if text is None else parse_time(f"{place}.{name}", text)
        for name, text in (("valid_from", wanted.valid_from), ("valid_to", wanted.valid_to))
    )
    if valid_from_ms is not None and valid_to_ms is not None and valid_to_ms < valid_from_ms:
        raise InvalidError(f"{place}.valid_to is {wanted.valid_to}, before valid_from, which is {wanted.valid_from}")
    if is_in_home and (wanted.session_id is None) != (wanted.message_id is None):
        raise InvalidError(f"{place} names a message by session_id and message_id: it takes both or none")
    if not is_in_home and wanted.session_id is not None:
        raise InvalidError(f"{place}.session_id is for statements about a user; here a message is one of this session")
    statement = Statement(
        subject=subject_of(subject),
        relation=wanted.relation,
        object=wanted.object,
        replaces=replaces_by_default(wanted.relation) if wanted.replaces is None else wanted.replaces,
        valid_from_ms=valid_from_ms,
        valid_to_ms=valid_to_ms,
        session_id=wanted.session_id,
        message_id=wanted.message_id if is_in_home else None,
    )
    return StatementDraft(statement_id, statement, None if is_in_home else wanted.message_id)


async def _forget(call: RequestContext, session_id: str, statement_id: str) -> Reply:
    await call.see_acknowledged()
    if await call.memory.session(session_id) is None:
        return NOTHING_DELETED
    return await reply_when_erased(call, await call.memory.knowledge.forget(session_id, statement_id))


class _Page(msgspec.Struct):
    """One page of entities and edges."""

    entities: list[EntityView]
    edges: list[EdgeView]
    next_cursor: str | None


async def _page(call: QueryContext[KnowledgeQuery], session_id: str) -> _Page:
    query = call.query
    session = await call.memory.session(session_id)
    said = () if session is None else await call.memory.knowledge.said(session)
    at_ms = await call.memory.now_ms() if query.valid_at is None else parse_time("valid_at", query.valid_at)
    of = ("knowledge", session_id, query.history, query.valid_at, query.subject, query.relation)
    after = -1 if query.cursor is None else read_cursor(query.cursor, of)
    wanted = (
        held
        for held in history(_about(said, query.subject, query.relation))
        if held.slot > after and (query.history or held.holds_at(at_ms))
    )
    found = list(islice(wanted, query.limit + 1))
    shown = found[: query.limit]
    messages = await call.memory.knowledge.messages_of(source for held in shown for source in held.sources)
    return _Page(
        view_entities(shown),
        [view_edge(held, at_ms, messages) for held in shown],
        write_cursor(shown[-1].slot, of) if len(found) > len(shown) else None,
    )


def _about(said: Sequence[SourcedStatement], subject: str | None, relation: str | None) -> Sequence[SourcedStatement]:
    """Return the statements with a subject and a relation; None: any."""
    named = None if subject is None else name_key(subject_of(subject))
    related = None if relation is None else relation_key(relation)
    return [
        each
        for each in said
        if named in {None, name_key(each.statement.subject)}
        and related in {None, relation_key(each.statement.relation)}
    ]


def _view_done(stated: Stated, request: NewStatement) -> StatementDone:
    is_ambiguous = bool(stated.beside) and request.replaces is None and not replaces_by_default(request.relation)
    warning = (
        f"{request.relation!r} has several values now; set `replaces` to true if the new one ends the others,"
        " or to false if all are true"
    )
    return StatementDone(
        id=stated.statement_id,
        index=stated.log_index,
        status=stated.status,
        ended=list(stated.ended),
        beside=list(stated.beside),
        warning=warning if is_ambiguous else None,
    )


_STATE_PROBLEMS: Final = (
    "message_not_found", "session_conflict", "statement_conflict", "too_many_statements", "nodes_too_old", *ADD_PROBLEMS,
)  # fmt: skip
_EXAMPLE: Final = {"statements": [{"relation": "lives_in", "object": "Porto"}]}

ROUTES: Sequence[Route] = (
    Route(
        "POST", "/sessions/{session_id}/knowledge", state_knowledge, needs="write", tag="knowledge", request=[NewStatements],
        answer=StatementsDone, request_headers=["Idempotency-Key"], problems=_STATE_PROBLEMS, example=_EXAMPLE,
    ),
    Route(
        "GET", "/sessions/{session_id}/knowledge", get_knowledge, needs="read", tag="knowledge", answer=KnowledgeView,
        problems=["invalid_cursor", *READ_PROBLEMS],
    ),
    Route(
        "DELETE", "/sessions/{session_id}/knowledge/statements/{statement_id}", forget_statement, needs="forget", tag="knowledge",
        answer_headers=[DELETED], problems=["nodes_too_old", *WRITE_PROBLEMS],
    ),
    Route(
        "POST", "/users/{user_id}/knowledge", state_user_knowledge, needs="write", tag="knowledge", request=[NewUserStatements],
        answer=StatementsDone, request_headers=["Idempotency-Key"], problems=["session_not_found", "user_not_found", *_STATE_PROBLEMS], example=_EXAMPLE,
    ),
    Route(
        "GET", "/users/{user_id}/knowledge", get_user_knowledge, needs="read", tag="knowledge", answer=UserKnowledgeView,
        problems=["invalid_cursor", "user_not_found", *READ_PROBLEMS],
    ),
    Route(
        "DELETE", "/users/{user_id}/knowledge/statements/{statement_id}", forget_user_statement, needs="forget", tag="knowledge",
        answer_headers=[DELETED], problems=["user_not_found", "nodes_too_old", *WRITE_PROBLEMS],
    ),
)  # fmt: skip
