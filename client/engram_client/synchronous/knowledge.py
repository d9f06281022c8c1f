# Made from asynchronous/knowledge.py by tools/client_twin.py: change it there.
"""Knowledge: statements that are true now or were true earlier, and their sources."""

import warnings
from collections.abc import Callable, Iterable, Mapping
from datetime import datetime
from typing import Final, NamedTuple

import httpx2
import msgspec

from engram_client import routes
from engram_client.call import AsOf, Call, Page, Route, encode, page_reader, reader, when
from engram_client.errors import InvalidError
from engram_client.identifiers import new_id
from engram_client.owner_queries import Owner
from engram_client.responses import was_deleted
from engram_client.synchronous.pagination import Pages
from engram_client.synchronous.transport import Exchange
from engram_client.wire import (
    EdgeView,
    KnowledgeView,
    NewStatement,
    StatementDone,
    StatementsDone,
    UserKnowledgeView,
)

PART_STATEMENTS: Final = 100
"""Statements that a node accepts in one request."""

PAGE_EDGES: Final = 10_000
"""The largest page that a node returns. Large pages are cheaper, because the node computes all edges for each page."""

_done = reader(StatementsDone)


class Place(NamedTuple):
    """The routes of the knowledge of a session, or of a user."""

    state: Route
    read: Route
    forget: Route
    page: Callable[[httpx2.Response], Page[EdgeView]]


OF_SESSION: Final = Place(
    routes.STATE_KNOWLEDGE,
    routes.GET_KNOWLEDGE,
    routes.FORGET_STATEMENT,
    page_reader(KnowledgeView, lambda page: page.edges),
)
OF_USER: Final = Place(
    routes.STATE_USER_KNOWLEDGE, routes.GET_USER_KNOWLEDGE, routes.FORGET_USER_STATEMENT,
    page_reader(UserKnowledgeView, lambda page: page.edges),
)  # fmt: skip


class Knowledge:
    """The knowledge of a session, or of a user across all sessions: `session.knowledge`, `user.knowledge`."""

    def __init__(
        self,
        exchange: Exchange,
        place: Place,
        inside: str,
        claim: Mapping[str, object] | None = None,
        owner: Owner | None = None,
    ) -> None:
        """`owner_fields`: the request fields that set the owner of a session, which a write may create; `owner`: the owner's ids."""
        self._exchange = exchange
        self._place = place
        self._inside = inside
        self._claim = claim or {}
        self._owner = owner or {}

    def state(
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
            valid_from=None if since is None else when(since, "since"),
            valid_to=None if until is None else when(until, "until"),
            message_id=message_id,
            session_id=session_id,
            id=id,
        )
        return _warn(self._state([statement]))[0]

    def state_all(self, statements: Iterable[NewStatement]) -> list[StatementDone]:
        """Record several statements, in batches of 100; each batch is atomic."""
        return _warn(self._state(statements))

    def _state(self, statements: Iterable[NewStatement]) -> list[StatementDone]:
        wanted = [_with_id(place, each) for place, each in enumerate(statements)]
        done: list[StatementDone] = []
        for start in range(0, len(wanted), PART_STATEMENTS):
            part = wanted[start : start + PART_STATEMENTS]
            call = Call(
                route=self._place.state,
                read=_done,
                inside=[self._inside],
                body=encode({"statements": part, **self._claim}),
                written=[str(each.id) for each in part],
            )
            done += (self._exchange.ask(call)).statements
        return done

    def ask(
        self,
        relation: str | None = None,
        *,
        subject: str | None = None,
        at: datetime | None = None,
        as_of: AsOf = None,
    ) -> list[EdgeView]:
        """Return what is true now, or was `at` a time; with `relation` and `subject` only about these. The user is `user`."""
        return self._read(relation, subject, at, as_of, history=False)

    def history(self, relation: str | None = None, *, subject: str | None = None, as_of: AsOf = None) -> list[EdgeView]:
        """Return current and ended statements, with their validity periods and sources."""
        return self._read(relation, subject, None, as_of, history=True)

    def forget(self, statement_id: str | StatementDone | EdgeView) -> bool:
        """Erase a statement that was never true, and return whether it existed; what it replaced becomes true again.

        Accepts the id, the result of `state`, or an edge, in which case all source statements of the edge are erased.
        """
        statement = statement_id
        if isinstance(statement, EdgeView):
            ids = [source.statement_id for source in statement.sources if source.statement_id is not None]
        else:
            ids = [statement.id if isinstance(statement, StatementDone) else statement]
        calls = [
            Call(route=self._place.forget, read=was_deleted, inside=[self._inside, each], owner=self._owner)
            for each in ids
        ]
        results = [self._exchange.delete(call) for call in calls]
        return any(results)

    def _read(
        self, relation: str | None, subject: str | None, at: datetime | None, as_of: AsOf, *, history: bool
    ) -> list[EdgeView]:
        query = {"relation": relation, "subject": subject, "valid_at": at, "as_of": as_of, "history": history or None}
        call = Call(
            route=self._place.read, read=self._place.page, inside=[self._inside], query=query, owner=self._owner
        )
        pages = Pages(self._exchange, call)
        page = pages.page(limit=PAGE_EDGES)
        edges = [*page.items]
        while page.next_cursor is not None:
            page = pages.page(page.next_cursor, limit=PAGE_EDGES)
            edges += page.items
        return edges


def _warn(results: list[StatementDone]) -> list[StatementDone]:
    """Issue the node's warnings, attributed to the line that called `state`, and return the results."""
    for warning in dict.fromkeys(result.warning for result in results if result.warning):
        warnings.warn(warning, stacklevel=3)
    return results


def _with_id(place: int, statement: object) -> NewStatement:
    """Return a statement that has an id, so that a retry counts once."""
    if not isinstance(statement, NewStatement):
        raise InvalidError(f"statements[{place}] is a {type(statement).__name__}; it takes a NewStatement")
    return statement if statement.id is not None else msgspec.structs.replace(statement, id=new_id())
