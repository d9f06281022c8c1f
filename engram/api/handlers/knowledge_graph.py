"""Knowledge as a graph: the relations of an entity, paths between entities, and the combined knowledge of shared sessions."""

from collections.abc import Sequence
from typing import Annotated, Final, Literal

from msgspec import Meta, field

from engram.api.http.parameters import TextParam, TimeParam
from engram.api.http.responses import Reply, json_reply
from engram.api.http.times import format_time, parse_time
from engram.api.memory.knowledge import SharedKnowledge
from engram.api.query_params import AsOfQuery, ReadQuery
from engram.api.request_context import QueryContext
from engram.api.route import READ_PROBLEMS, Route
from engram.api.schemas.knowledge import (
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
from engram.api.schemas.views import view_edge, view_entities
from engram.errors import InvalidError, NotFoundError
from engram.knowledge.conflicts import find_conflicts
from engram.knowledge.graph import find_edges, find_shortest_path, list_entities, subject_display_name, to_dot
from engram.knowledge.normalization import normalize_name
from engram.knowledge.statements import SourcedStatement, ValidityPeriod, compute_validity_periods

DOT_MEDIA_TYPE: Final = "text/vnd.graphviz"

ValidAtParam = Annotated[TimeParam, Meta(description="Returns what was true at this time; default: now.")]
GraphFormat = Literal["json", "dot"]
PathDirection = Literal["out", "any"]
FromParam = Annotated[TextParam, Meta(description="The entity at which the path begins.", extra={"required": True})]
ToParam = Annotated[TextParam, Meta(description="The entity at which the path ends.", extra={"required": True})]
DirectionParam = Annotated[PathDirection, Meta(description="`out`: only from subjects to objects; `any`: both ways.")]
FormatParam = Annotated[GraphFormat, Meta(description="`dot`: for Graphviz.")]


class GraphQuery(AsOfQuery, frozen=True, kw_only=True):
    """The time at which statements must be valid."""

    valid_at: ValidAtParam | None = None


class PathQuery(GraphQuery, frozen=True, kw_only=True):
    """The ends and the direction of a path."""

    start: FromParam | None = field(name="from", default=None)
    to: ToParam | None = None
    direction: DirectionParam = "out"


class GraphExportQuery(GraphQuery, frozen=True, kw_only=True):
    """The format of an export."""

    format: FormatParam = "json"


class SharedGraphQuery(ReadQuery, frozen=True, kw_only=True):
    """The time at which shared statements must be valid."""

    valid_at: ValidAtParam | None = None


class SharedPathQuery(SharedGraphQuery, frozen=True, kw_only=True):
    """The ends and the direction of a path through shared knowledge."""

    start: FromParam | None = field(name="from", default=None)
    to: ToParam | None = None
    direction: DirectionParam = "out"


class SharedExportQuery(SharedGraphQuery, frozen=True, kw_only=True):
    """The format of an export of shared knowledge."""

    format: FormatParam = "json"


async def get_entity(context: QueryContext[GraphQuery]) -> Reply:
    """Return the relations of an entity in a session: outgoing ones first, then incoming ones."""
    session_id, name = context.path_params
    at_ms = await _valid_at_ms(context)
    periods = _periods_valid_at(await _load_statements(context, session_id), at_ms)
    page = _build_entity_page(periods, name, at_ms)
    if not page.related:
        raise NotFoundError("entity", name)
    return json_reply(page)


async def get_path(context: QueryContext[PathQuery]) -> Reply:
    """Return the shortest path from one entity to another."""
    statements = await _load_statements(context, context.path_params[0])
    return json_reply(await _find_path(context, statements))


async def export_knowledge(context: QueryContext[GraphExportQuery]) -> Reply:
    """Export the valid statements of a session, as JSON or as a Graphviz graph."""
    session_id = context.path_params[0]
    return await _export_graph(context, session_id, await _load_statements(context, session_id))


async def get_shared_knowledge(context: QueryContext[SharedGraphQuery]) -> Reply:
    """Return the combined knowledge of all `Shared` sessions.

    In the shared knowledge a user's name is the `user_id`.
    """
    shared = await context.memory.knowledge.load_shared()
    at_ms = await _valid_at_ms(context)
    periods = _periods_valid_at(shared.statements, at_ms)
    edges = await _view_edges(context, periods, at_ms)
    return json_reply(
        SharedKnowledgeView(entities=view_entities(periods), edges=edges, sessions_left_out=shared.sessions_left_out)
    )


async def get_shared_entity(context: QueryContext[SharedGraphQuery]) -> Reply:
    """Return the relations of an entity in the shared sessions.

    An unknown name has an empty list.
    """
    at_ms = await _valid_at_ms(context)
    periods = _periods_valid_at((await context.memory.knowledge.load_shared()).statements, at_ms)
    return json_reply(_build_entity_page(periods, context.path_params[0], at_ms))


async def get_entity_sources(context: QueryContext[SharedGraphQuery]) -> Reply:
    """Return the shared sessions that mention an entity."""
    name = context.path_params[0]
    periods = _periods_valid_at((await context.memory.knowledge.load_shared()).statements, await _valid_at_ms(context))
    sources = {source.session_id for step in find_edges(periods, name) for source in step.period.sources}
    return json_reply(EntitySources(entity_name=name, sources=sorted(sources)))


async def get_shared_path(context: QueryContext[SharedPathQuery]) -> Reply:
    """Return the shortest path from one entity to another in the shared knowledge."""
    return json_reply(await _find_path(context, (await context.memory.knowledge.load_shared()).statements))


async def export_shared_knowledge(context: QueryContext[SharedExportQuery]) -> Reply:
    """Export the shared knowledge, as JSON or as a Graphviz graph."""
    return await _export_graph(context, "global", (await context.memory.knowledge.load_shared()).statements)


async def get_conflicts(context: QueryContext[SharedGraphQuery]) -> Reply:
    """Return the statements on which users of shared sessions disagree."""
    shared = await context.memory.knowledge.load_shared()
    at_ms = await _valid_at_ms(context)
    return json_reply(ConflictList(conflicts=await _view_conflicts(context, shared, at_ms)))


async def _view_conflicts(
    context: QueryContext[SharedGraphQuery], shared: SharedKnowledge, at_ms: int
) -> list[ConflictView]:
    return [
        ConflictView(
            from_name=subject_display_name(conflict.subject),
            relationship_type=conflict.relation,
            targets=[period.object for period in conflict.periods],
            statements=await _view_edges(context, conflict.periods, at_ms),
        )
        for conflict in find_conflicts(shared.statements, shared.speakers, at_ms)
    ]


async def _load_statements(context: QueryContext[GraphQuery], session_id: str) -> Sequence[SourcedStatement]:
    session = await context.memory.session(session_id)
    return () if session is None else await context.memory.knowledge.load_statements(session)


async def _valid_at_ms(context: QueryContext[GraphQuery] | QueryContext[SharedGraphQuery]) -> int:
    at = context.query.valid_at
    return await context.memory.now_ms() if at is None else parse_time("valid_at", at)


def _periods_valid_at(statements: Sequence[SourcedStatement], at_ms: int) -> list[ValidityPeriod]:
    return [period for period in compute_validity_periods(statements) if period.holds_at(at_ms)]


async def _view_edges(
    context: QueryContext[GraphQuery] | QueryContext[SharedGraphQuery], periods: Sequence[ValidityPeriod], at_ms: int
) -> list[EdgeView]:
    messages = await context.memory.knowledge.load_source_messages(
        source for period in periods for source in period.sources
    )
    return [view_edge(period, at_ms, messages) for period in periods]


def _build_entity_page(periods: Sequence[ValidityPeriod], name: str, at_ms: int) -> EntityPage:
    entities_by_key = {normalize_name(entity.name): entity for entity in list_entities(periods)}
    return EntityPage(
        entity_name=name,
        related=[
            RelatedView(
                name=step.neighbour,
                entity_type=entities_by_key[normalize_name(step.neighbour)].type,
                relationship_type=step.period.relation,
                direction=step.direction,
                valid_from=format_time(step.period.from_ms),
                valid_to=None if step.period.to_ms is None else format_time(step.period.to_ms),
                current=step.period.holds_at(at_ms),
            )
            for step in find_edges(periods, name)
        ],
    )


async def _find_path(
    context: QueryContext[PathQuery] | QueryContext[SharedPathQuery], statements: Sequence[SourcedStatement]
) -> PathView:
    start, end, at_ms = context.query.start, context.query.to, await _valid_at_ms(context)
    if start is None or end is None:
        raise InvalidError(f"{'from' if start is None else 'to'} is missing: a path needs both from and to")
    steps = find_shortest_path(
        _periods_valid_at(statements, at_ms), start, end, is_directed=context.query.direction == "out"
    )
    return PathView(from_name=start, to=end, path=None if steps is None else await _view_edges(context, steps, at_ms))


async def _export_graph(
    context: QueryContext[GraphExportQuery] | QueryContext[SharedExportQuery],
    session_id: str,
    statements: Sequence[SourcedStatement],
) -> Reply:
    at_ms = await _valid_at_ms(context)
    periods = _periods_valid_at(statements, at_ms)
    if context.query.format == "dot":
        return Reply(to_dot(periods).encode(), DOT_MEDIA_TYPE)
    return json_reply(
        KnowledgeExport(
            session_id=session_id, entities=view_entities(periods), edges=await _view_edges(context, periods, at_ms)
        )
    )


ROUTES: Sequence[Route] = (
    Route(
        "GET", "/sessions/{session_id}/knowledge/entities/{name}", get_entity, needs="read", tag="knowledge", response=EntityPage,
        problems=["entity_not_found", *READ_PROBLEMS],
    ),
    Route(
        "GET", "/sessions/{session_id}/knowledge/path", get_path, needs="read", tag="knowledge", response=PathView,
        problems=READ_PROBLEMS,
    ),
    Route(
        "GET", "/sessions/{session_id}/knowledge/export", export_knowledge, needs="read", tag="knowledge", response=KnowledgeExport,
        alternate_type=DOT_MEDIA_TYPE, problems=READ_PROBLEMS,
    ),
    Route(
        "GET", "/knowledge/global", get_shared_knowledge, needs="read", tag="knowledge", response=SharedKnowledgeView,
        problems=READ_PROBLEMS,
    ),
    Route(
        "GET", "/knowledge/global/entities/{name}", get_shared_entity, needs="read", tag="knowledge", response=EntityPage,
        problems=READ_PROBLEMS,
    ),
    Route(
        "GET", "/knowledge/global/entities/{name}/sources", get_entity_sources, needs="read", tag="knowledge", response=EntitySources,
        problems=READ_PROBLEMS,
    ),
    Route(
        "GET", "/knowledge/global/path", get_shared_path, needs="read", tag="knowledge", response=PathView, problems=READ_PROBLEMS,
    ),
    Route(
        "GET", "/knowledge/global/export", export_shared_knowledge, needs="read", tag="knowledge", response=KnowledgeExport,
        alternate_type=DOT_MEDIA_TYPE, problems=READ_PROBLEMS,
    ),
    Route(
        "GET", "/knowledge/global/conflicts", get_conflicts, needs="read", tag="knowledge", response=ConflictList, problems=READ_PROBLEMS,
    ),
)  # fmt: skip
