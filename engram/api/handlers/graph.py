"""Knowledge as a graph: the relations of an entity, paths between entities, and the combined knowledge of shared sessions."""

from collections.abc import Sequence
from typing import Annotated, Final, Literal

from msgspec import Meta, field

from engram.api.http.parameters import Time, Words
from engram.api.http.responses import Reply, json_reply
from engram.api.http.times import format_time, parse_time
from engram.api.memory.knowledge import Shared
from engram.api.query_params import PastQuery, ReadQuery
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
from engram.knowledge.conflicts import conflicts
from engram.knowledge.graph import dot, entities, name_of, path, related
from engram.knowledge.normalization import name_key
from engram.knowledge.statements import SourcedStatement, ValidityPeriod, history

DOT: Final = "text/vnd.graphviz"

ValidAt = Annotated[Time, Meta(description="What was true then; else what is true now.")]
Format = Literal["json", "dot"]
Way = Literal["out", "any"]
From = Annotated[Words, Meta(description="The entity at which the path begins.", extra={"required": True})]
To = Annotated[Words, Meta(description="The entity at which the path ends.", extra={"required": True})]
ByWay = Annotated[Way, Meta(description="`out`: only from subjects to objects.")]
InFormat = Annotated[Format, Meta(description="`dot`: for Graphviz.")]


class GraphQuery(PastQuery, frozen=True, kw_only=True):
    """The time at which statements must be valid."""

    valid_at: ValidAt | None = None


class PathQuery(GraphQuery, frozen=True, kw_only=True):
    """The ends and the direction of a path."""

    start: From | None = field(name="from", default=None)
    to: To | None = None
    direction: ByWay = "out"


class ExportQuery(GraphQuery, frozen=True, kw_only=True):
    """The format of an export."""

    format: InFormat = "json"


class SharedQuery(ReadQuery, frozen=True, kw_only=True):
    """The time at which shared statements must be valid."""

    valid_at: ValidAt | None = None


class SharedPathQuery(SharedQuery, frozen=True, kw_only=True):
    """The ends and the direction of a path through shared knowledge."""

    start: From | None = field(name="from", default=None)
    to: To | None = None
    direction: ByWay = "out"


class SharedExportQuery(SharedQuery, frozen=True, kw_only=True):
    """The format of an export of shared knowledge."""

    format: InFormat = "json"


async def get_entity(call: QueryContext[GraphQuery]) -> Reply:
    """Return the relations of an entity in a session: outgoing ones first, then incoming ones."""
    session_id, name = call.segments
    at_ms = await _at_ms(call)
    held = _holding(await _said_in(call, session_id), at_ms)
    page = _entity_page(held, name, at_ms)
    if not page.related:
        raise NotFoundError("entity", name)
    return json_reply(page)


async def get_path(call: QueryContext[PathQuery]) -> Reply:
    """Return the shortest path from one entity to another."""
    said = await _said_in(call, call.segments[0])
    return json_reply(await _path(call, said))


async def export_knowledge(call: QueryContext[ExportQuery]) -> Reply:
    """Export the valid statements of a session, as JSON or as a Graphviz graph."""
    session_id = call.segments[0]
    return await _export(call, session_id, await _said_in(call, session_id))


async def get_shared_knowledge(call: QueryContext[SharedQuery]) -> Reply:
    """Return the combined knowledge of all `Shared` sessions."""
    shared = await call.memory.knowledge.shared()
    at_ms = await _at_ms(call)
    held = _holding(shared.said, at_ms)
    edges = await _edges(call, held, at_ms)
    return json_reply(
        SharedKnowledgeView(entities=view_entities(held), edges=edges, sessions_left_out=shared.sessions_left_out)
    )


async def get_shared_entity(call: QueryContext[SharedQuery]) -> Reply:
    """Return the relations of an entity in the shared sessions."""
    at_ms = await _at_ms(call)
    held = _holding((await call.memory.knowledge.shared()).said, at_ms)
    return json_reply(_entity_page(held, call.segments[0], at_ms))


async def get_entity_sources(call: QueryContext[SharedQuery]) -> Reply:
    """Return the shared sessions that mention an entity."""
    name = call.segments[0]
    held = _holding((await call.memory.knowledge.shared()).said, await _at_ms(call))
    sources = {said.session_id for step in related(held, name) for said in step.held.sources}
    return json_reply(EntitySources(entity_name=name, sources=sorted(sources)))


async def get_shared_path(call: QueryContext[SharedPathQuery]) -> Reply:
    """Return the shortest path from one entity to another in the shared knowledge."""
    return json_reply(await _path(call, (await call.memory.knowledge.shared()).said))


async def export_shared_knowledge(call: QueryContext[SharedExportQuery]) -> Reply:
    """Export the shared knowledge, as JSON or as a Graphviz graph."""
    return await _export(call, "global", (await call.memory.knowledge.shared()).said)


async def get_conflicts(call: QueryContext[SharedQuery]) -> Reply:
    """Return the statements on which users of shared sessions disagree."""
    shared = await call.memory.knowledge.shared()
    at_ms = await _at_ms(call)
    return json_reply(ConflictList(conflicts=await _conflicts(call, shared, at_ms)))


async def _conflicts(call: QueryContext[SharedQuery], shared: Shared, at_ms: int) -> list[ConflictView]:
    return [
        ConflictView(
            from_name=name_of(conflict.subject),
            relationship_type=conflict.relation,
            targets=[held.object for held in conflict.held],
            statements=await _edges(call, conflict.held, at_ms),
        )
        for conflict in conflicts(shared.said, shared.speakers, at_ms)
    ]


async def _said_in(call: QueryContext[GraphQuery], session_id: str) -> Sequence[SourcedStatement]:
    session = await call.memory.session(session_id)
    return () if session is None else await call.memory.knowledge.said(session)


async def _at_ms(call: QueryContext[GraphQuery] | QueryContext[SharedQuery]) -> int:
    at = call.query.valid_at
    return await call.memory.now_ms() if at is None else parse_time("valid_at", at)


def _holding(said: Sequence[SourcedStatement], at_ms: int) -> list[ValidityPeriod]:
    return [held for held in history(said) if held.holds_at(at_ms)]


async def _edges(
    call: QueryContext[GraphQuery] | QueryContext[SharedQuery], held: Sequence[ValidityPeriod], at_ms: int
) -> list[EdgeView]:
    messages = await call.memory.knowledge.messages_of(source for each in held for source in each.sources)
    return [view_edge(each, at_ms, messages) for each in held]


def _entity_page(held: Sequence[ValidityPeriod], name: str, at_ms: int) -> EntityPage:
    kinds = {name_key(entity.name): entity for entity in entities(held)}
    return EntityPage(
        entity_name=name,
        related=[
            RelatedView(
                name=step.end,
                entity_type=kinds[name_key(step.end)].type,
                relationship_type=step.held.relation,
                direction=step.direction,
                valid_from=format_time(step.held.from_ms),
                valid_to=None if step.held.to_ms is None else format_time(step.held.to_ms),
                current=step.held.holds_at(at_ms),
            )
            for step in related(held, name)
        ],
    )


async def _path(
    call: QueryContext[PathQuery] | QueryContext[SharedPathQuery], said: Sequence[SourcedStatement]
) -> PathView:
    start, end, at_ms = call.query.start, call.query.to, await _at_ms(call)
    if start is None or end is None:
        raise InvalidError(f"{'from' if start is None else 'to'} is missing: a path needs both from and to")
    steps = path(_holding(said, at_ms), start, end, is_directed=call.query.direction == "out")
    return PathView(from_name=start, to=end, path=None if steps is None else await _edges(call, steps, at_ms))


async def _export(
    call: QueryContext[ExportQuery] | QueryContext[SharedExportQuery], session_id: str, said: Sequence[SourcedStatement]
) -> Reply:
    at_ms = await _at_ms(call)
    held = _holding(said, at_ms)
    if call.query.format == "dot":
        return Reply(dot(held).encode(), DOT)
    return json_reply(
        KnowledgeExport(session_id=session_id, entities=view_entities(held), edges=await _edges(call, held, at_ms))
    )


ROUTES: Sequence[Route] = (
    Route(
        "GET", "/sessions/{session_id}/knowledge/entities/{name}", get_entity, needs="read", tag="knowledge", answer=EntityPage,
        problems=["entity_not_found", *READ_PROBLEMS],
    ),
    Route(
        "GET", "/sessions/{session_id}/knowledge/path", get_path, needs="read", tag="knowledge", answer=PathView,
        problems=READ_PROBLEMS,
    ),
    Route(
        "GET", "/sessions/{session_id}/knowledge/export", export_knowledge, needs="read", tag="knowledge", answer=KnowledgeExport,
        other_type=DOT, problems=READ_PROBLEMS,
    ),
    Route(
        "GET", "/knowledge/global", get_shared_knowledge, needs="read", tag="knowledge", answer=SharedKnowledgeView,
        problems=READ_PROBLEMS,
    ),
    Route(
        "GET", "/knowledge/global/entities/{name}", get_shared_entity, needs="read", tag="knowledge", answer=EntityPage,
        problems=READ_PROBLEMS,
    ),
    Route(
        "GET", "/knowledge/global/entities/{name}/sources", get_entity_sources, needs="read", tag="knowledge", answer=EntitySources,
        problems=READ_PROBLEMS,
    ),
    Route(
        "GET", "/knowledge/global/path", get_shared_path, needs="read", tag="knowledge", answer=PathView, problems=READ_PROBLEMS,
    ),
    Route(
        "GET", "/knowledge/global/export", export_shared_knowledge, needs="read", tag="knowledge", answer=KnowledgeExport,
        other_type=DOT, problems=READ_PROBLEMS,
    ),
    Route(
        "GET", "/knowledge/global/conflicts", get_conflicts, needs="read", tag="knowledge", answer=ConflictList, problems=READ_PROBLEMS,
    ),
)  # fmt: skip
