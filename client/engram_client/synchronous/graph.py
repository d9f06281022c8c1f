# Made from asynchronous/graph.py by tools/generate_sync_client.py: change it there.
"""The knowledge graph of one session, and that of all shared sessions."""

from collections.abc import Mapping
from datetime import datetime
from typing import Final, NamedTuple

from engram_client.errors import NotFoundError
from engram_client.http import routes
from engram_client.http.call import ApiCall, QueryValue, Route, make_json_reader
from engram_client.owner_queries import Owner
from engram_client.synchronous.transport import Transport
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

_read_conflicts = make_json_reader(ConflictList)
_read_entity = make_json_reader(EntityPage)
_read_export = make_json_reader(KnowledgeExport)
_read_path = make_json_reader(PathView)
_read_shared_knowledge = make_json_reader(SharedKnowledgeView)
_read_sources = make_json_reader(EntitySources)


class GraphRoutes(NamedTuple):
    """The routes of a graph."""

    entity: Route
    path: Route
    export: Route


SESSION_GRAPH_ROUTES: Final = GraphRoutes(routes.GET_ENTITY, routes.GET_PATH, routes.EXPORT_KNOWLEDGE)
SHARED_GRAPH_ROUTES: Final = GraphRoutes(
    routes.GET_SHARED_ENTITY, routes.GET_SHARED_PATH, routes.EXPORT_SHARED_KNOWLEDGE
)


class Graph:
    """Entities and the statements about them, now or `at` a time: `session.graph`."""

    def __init__(
        self,
        transport: Transport,
        graph_routes: GraphRoutes = SHARED_GRAPH_ROUTES,
        *path_params: str,
        owner: Owner | None = None,
    ) -> None:
        self._transport = transport
        self._routes = graph_routes
        self._path_params = path_params
        self._owner = owner or {}

    def related(self, name: str, *, at: datetime | None = None) -> list[RelatedView]:
        """Return the statements with an entity as their subject, then those with it as their object."""
        call = ApiCall(
            route=self._routes.entity,
            read_response=_read_entity,
            path_params=[*self._path_params, name],
            query=_valid_at_query(at),
            owner=self._owner,
        )
        try:
            return (self._transport.request(call)).related
        except NotFoundError as error:
            if error.code == "entity_not_found":
                return []
            raise

    def path(
        self, start: str, end: str, *, is_directed: bool = True, at: datetime | None = None
    ) -> list[EdgeView] | None:
        """Return the shortest path between two entities, of at most 6 statements; None if there is none."""
        query = {"from": start, "to": end, "direction": None if is_directed else "any", **_valid_at_query(at)}
        call = ApiCall(
            route=self._routes.path,
            read_response=_read_path,
            path_params=self._path_params,
            query=query,
            owner=self._owner,
        )
        return (self._transport.request(call)).path

    def export(self, *, at: datetime | None = None) -> KnowledgeExport:
        """Return all entities and statements."""
        call = ApiCall(
            route=self._routes.export,
            read_response=_read_export,
            path_params=self._path_params,
            query=_valid_at_query(at),
            owner=self._owner,
        )
        return self._transport.request(call)


class SharedGraph(Graph):
    """The combined knowledge of the sessions whose visibility is `SharedKnowledge`: `engram.shared`."""

    def view(self, *, at: datetime | None = None) -> SharedKnowledgeView:
        """Return the whole shared graph."""
        return self._transport.request(
            ApiCall(route=routes.GET_SHARED_KNOWLEDGE, read_response=_read_shared_knowledge, query=_valid_at_query(at))
        )

    def sources(self, name: str) -> list[str]:
        """Return the ids of the sessions that mention an entity."""
        call = ApiCall(route=routes.GET_ENTITY_SOURCES, read_response=_read_sources, path_params=[name])
        return (self._transport.request(call)).sources

    def conflicts(self) -> list[ConflictView]:
        """Return the statements on which different users disagree."""
        return (self._transport.request(ApiCall(route=routes.GET_CONFLICTS, read_response=_read_conflicts))).conflicts


def _valid_at_query(at: datetime | None) -> Mapping[str, QueryValue]:
    return {"valid_at": at}
