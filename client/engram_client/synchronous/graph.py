# Made from asynchronous/graph.py by tools/client_twin.py: change it there.
"""The knowledge graph of one session, and that of all shared sessions."""

from collections.abc import Mapping
from datetime import datetime
from typing import Final, NamedTuple

from engram_client import routes
from engram_client.call import Call, Route, Value, reader
from engram_client.errors import NotFoundError
from engram_client.owner_queries import Owner
from engram_client.synchronous.transport import Exchange
from engram_client.wire import (
    ConflictList,
    ConflictView,
    EdgeView,
    EntityPage,
    EntitySources,
    KnowledgeExport,
    PathView,
    RelatedView,
    SharedKnowledgeView,
)

_conflicts = reader(ConflictList)
_entity = reader(EntityPage)
_export = reader(KnowledgeExport)
_path = reader(PathView)
_shared = reader(SharedKnowledgeView)
_sources = reader(EntitySources)


class Ways(NamedTuple):
    """The routes of a graph."""

    entity: Route
    path: Route
    export: Route


IN_SESSION: Final = Ways(routes.GET_ENTITY, routes.GET_PATH, routes.EXPORT_KNOWLEDGE)
SHARED: Final = Ways(routes.GET_SHARED_ENTITY, routes.GET_SHARED_PATH, routes.EXPORT_SHARED_KNOWLEDGE)


class Graph:
    """Entities and the statements about them, now or `at` a time: `session.graph`."""

    def __init__(self, exchange: Exchange, ways: Ways = SHARED, *inside: str, owner: Owner | None = None) -> None:
        self._exchange = exchange
        self._ways = ways
        self._inside = inside
        self._owner = owner or {}

    def related(self, name: str, *, at: datetime | None = None) -> list[RelatedView]:
        """Return the statements with an entity as their subject, then those with it as their object."""
        call = Call(
            route=self._ways.entity, read=_entity, inside=[*self._inside, name], query=_then(at), owner=self._owner
        )
        try:
            return (self._exchange.ask(call)).related
        except NotFoundError as error:
            if error.code == "entity_not_found":
                return []
            raise

    def path(
        self, start: str, end: str, *, is_directed: bool = True, at: datetime | None = None
    ) -> list[EdgeView] | None:
        """Return the shortest path between two entities, of at most 6 statements; None if there is none."""
        query = {"from": start, "to": end, "direction": None if is_directed else "any", **_then(at)}
        call = Call(route=self._ways.path, read=_path, inside=self._inside, query=query, owner=self._owner)
        return (self._exchange.ask(call)).path

    def export(self, *, at: datetime | None = None) -> KnowledgeExport:
        """Return all entities and statements."""
        call = Call(route=self._ways.export, read=_export, inside=self._inside, query=_then(at), owner=self._owner)
        return self._exchange.ask(call)


class SharedGraph(Graph):
    """The combined knowledge of the sessions whose visibility is `Shared`: `engram.shared`."""

    def view(self, *, at: datetime | None = None) -> SharedKnowledgeView:
        """Return the whole shared graph."""
        return self._exchange.ask(Call(route=routes.GET_SHARED_KNOWLEDGE, read=_shared, query=_then(at)))

    def sources(self, name: str) -> list[str]:
        """Return the ids of the sessions that mention an entity."""
        call = Call(route=routes.GET_ENTITY_SOURCES, read=_sources, inside=[name])
        return (self._exchange.ask(call)).sources

    def conflicts(self) -> list[ConflictView]:
        """Return the statements on which different users disagree."""
        return (self._exchange.ask(Call(route=routes.GET_CONFLICTS, read=_conflicts))).conflicts


def _then(at: datetime | None) -> Mapping[str, Value]:
    return {"valid_at": at}
