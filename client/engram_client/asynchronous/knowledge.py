"""Knowledge: statements that are true now or were true earlier, and their sources."""

import warnings
from collections.abc import Callable, Iterable, Mapping
from datetime import datetime
from typing import Final, NamedTuple

import httpx2
import msgspec

from engram_client.asynchronous.pagination import AsyncPages
from engram_client.asynchronous.transport import AsyncTransport
from engram_client.errors import InvalidError
from engram_client.http import routes
from engram_client.http.call import (
    ApiCall,
    AsOf,
    Page,
    Route,
    encode_json,
    format_time,
    make_json_reader,
    make_page_reader,
)
from engram_client.http.responses import was_deleted
from engram_client.identifiers import new_id
from engram_client.owner_queries import Owner
from engram_client.wire import (
    EdgeView,
    KnowledgeView,
    NewStatement,
    StatementDone,
    StatementsDone,
    UserKnowledgeView,
)

BATCH_STATEMENTS_MAX: Final = 100
"""Statements that a node accepts in one request."""

EDGES_PAGE_SIZE: Final = 10_000
"""The largest page that a node returns. Large pages are cheaper, because the node computes all edges for each page."""

_read_statement_results = make_json_reader(StatementsDone)


class KnowledgeRoutes(NamedTuple):
    """The routes of the knowledge of a session, or of a user."""

    state: Route
    read: Route
    forget: Route
    read_page: Callable[[httpx2.Response], Page[EdgeView]]


SESSION_KNOWLEDGE_ROUTES: Final = KnowledgeRoutes(
    routes.STATE_KNOWLEDGE,
    routes.GET_KNOWLEDGE,
    routes.FORGET_STATEMENT,
    make_page_reader(KnowledgeView, lambda page: page.edges),
)
USER_KNOWLEDGE_ROUTES: Final = KnowledgeRoutes(
    routes.STATE_USER_KNOWLEDGE, routes.GET_USER_KNOWLEDGE, routes.FORGET_USER_STATEMENT,
    make_page_reader(UserKnowledgeView, lambda page: page.edges),
)  # fmt: skip


class AsyncKnowledge:
    """The knowledge of a session, or of a user across all sessions: `session.knowledge`, `user.knowledge`."""

    def __init__(
        self,
        transport: AsyncTransport,
        knowledge_routes: KnowledgeRoutes,
        scope_id: str,
        owner_fields: Mapping[str, object] | None = None,
        owner: Owner | None = None,
    ) -> None:
        """`owner_fields`: the request fields that set the owner of a session, which a write may create; `owner`: the owner's ids."""
        self._transport = transport
        self._routes = knowledge_routes
        self._scope_id = scope_id
        self._owner_fields = owner_fields or {}
        self._owner = owner or {}

    async def state(
        self,
        relation: str,
        object: str,  # noqa: A002 - as the API calls it
        *,
        subject: str = "",
        replaces: bool | None = None,
        since: datetime | None = None,
        until: datetime | None = None,
        message_id: str | None = None,
        session_id: str | None = None,
        id: str | None = None,  # noqa: A002 - as the API calls it
    ) -> StatementDone:
        """Record a statement about the user, or about `subject`: `state("lives_in", "Porto")`. The result lists the values that it ended.

        `replaces`: the relation has one object at a time, so earlier ones stop being true. If omitted, this depends on the relation,
        and a warning is issued when several objects remain true.
        `message_id` is the source message; for a statement about a user, pass its `session_id` too.

        Raises:
            ConflictError: The statement `id` comes from another message.
            NotFoundError: There is no such message.
        """
        statement = NewStatement(
            relation=relation,
            object=object,
            subject=subject,
            replaces=replaces,
            valid_from=None if since is None else format_time(since, "since"),
            valid_to=None if until is None else format_time(until, "until"),
            message_id=message_id,
            session_id=session_id,
            id=id,
        )
        return _emit_warnings(await self._send_statements([statement]))[0]

    async def state_all(self, statements: Iterable[NewStatement]) -> list[StatementDone]:
        """Record several statements, in batches of 100; each batch is atomic."""
        return _emit_warnings(await self._send_statements(statements))

    async def _send_statements(self, statements: Iterable[NewStatement]) -> list[StatementDone]:
        with_ids = [_ensure_id(position, each) for position, each in enumerate(statements)]
        results: list[StatementDone] = []
        for start in range(0, len(with_ids), BATCH_STATEMENTS_MAX):
            batch = with_ids[start : start + BATCH_STATEMENTS_MAX]
            call = ApiCall(
                route=self._routes.state,
                read_response=_read_statement_results,
                path_params=[self._scope_id],
                body=encode_json({"statements": batch, **self._owner_fields}),
                written_ids=[str(each.id) for each in batch],
            )
            results += (await self._transport.request(call)).statements
        return results

    async def ask(
        self,
        relation: str | None = None,
        *,
        subject: str | None = None,
        at: datetime | None = None,
        as_of: AsOf = None,
    ) -> list[EdgeView]:
        """Return what is true now, or was `at` a time; with `relation` and `subject` only about these. The user is `user`."""
        return await self._fetch_edges(relation, subject, at, as_of, history=False)

    async def history(
        self, relation: str | None = None, *, subject: str | None = None, as_of: AsOf = None
    ) -> list[EdgeView]:
        """Return current and ended statements, with their validity periods and sources."""
        return await self._fetch_edges(relation, subject, None, as_of, history=True)

    async def forget(self, statement_id: str | StatementDone | EdgeView) -> bool:
        """Erase a statement that was never true, and return whether it existed; what it replaced becomes true again.

        Accepts the id, the result of `state`, or an edge, in which case all source statements of the edge are erased.
        """
        statement = statement_id
        if isinstance(statement, EdgeView):
            ids = [source.statement_id for source in statement.sources if source.statement_id is not None]
        else:
            ids = [statement.id if isinstance(statement, StatementDone) else statement]
        calls = [
            ApiCall(
                route=self._routes.forget,
                read_response=was_deleted,
                path_params=[self._scope_id, each],
                owner=self._owner,
            )
            for each in ids
        ]
        results = [await self._transport.delete(call) for call in calls]
        return any(results)

    async def _fetch_edges(
        self, relation: str | None, subject: str | None, at: datetime | None, as_of: AsOf, *, history: bool
    ) -> list[EdgeView]:
        query = {"relation": relation, "subject": subject, "valid_at": at, "as_of": as_of, "history": history or None}
        call = ApiCall(
            route=self._routes.read,
            read_response=self._routes.read_page,
            path_params=[self._scope_id],
            query=query,
            owner=self._owner,
        )
        pages = AsyncPages(self._transport, call)
        page = await pages.page(limit=EDGES_PAGE_SIZE)
        edges = [*page.items]
        while page.next_cursor is not None:
            page = await pages.page(page.next_cursor, limit=EDGES_PAGE_SIZE)
            edges += page.items
        return edges


def _emit_warnings(results: list[StatementDone]) -> list[StatementDone]:
    """Issue the node's warnings, attributed to the line that called `state`, and return the results."""
    for warning in dict.fromkeys(result.warning for result in results if result.warning):
        warnings.warn(warning, stacklevel=3)
    return results


def _ensure_id(position: int, statement: object) -> NewStatement:
    """Return a statement that has an id, so that a retry counts once."""
    if not isinstance(statement, NewStatement):
        raise InvalidError(f"statements[{position}] is a {type(statement).__name__}; it takes a NewStatement")
    return statement if statement.id is not None else msgspec.structs.replace(statement, id=new_id())
