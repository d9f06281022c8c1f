"""Statements as a graph: entities, the edges between them, shortest paths, and Graphviz output. Pure."""

import json
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, Literal, NamedTuple

from engram.knowledge.normalization import USER_NAME, normalize_name, normalize_relation
from engram.knowledge.statements import ValidityPeriod

HOPS_MAX: Final = 6
"""Longest path that is searched: entities further apart count as unrelated."""

EntityType = Literal["Person", "Organization", "Place", "Other"]
Direction = Literal["Outgoing", "Incoming"]

_PERSONS: Final = ("Person", "Person")
_ENTITY_TYPES_BY_RELATION: Final[Mapping[str, tuple[EntityType, EntityType]]] = {
    "lives in": ("Person", "Place"),
    "works at": ("Person", "Organization"),
    **dict.fromkeys(("works as", "likes"), ("Person", "Other")),
    **dict.fromkeys(("knows", "married to", "has friend", "has partner", "has wife", "has husband"), _PERSONS),
    **dict.fromkeys(("has sister", "has brother", "has mother", "has father", "has son", "has daughter"), _PERSONS),
}
"""The entity types of the subject and the object, by relation."""


class Entity(NamedTuple):
    """A subject or object of statements."""

    name: str
    type: EntityType


class GraphEdge(NamedTuple):
    """A statement as seen from one of its ends."""

    period: ValidityPeriod
    direction: Direction

    @property
    def neighbour(self) -> str:
        """The name at its other end."""
        return self.period.object if self.direction == "Outgoing" else subject_display_name(self.period.subject)


def subject_display_name(subject: str) -> str:
    """Return the name of a subject: the user has none in statements."""
    return subject or USER_NAME


def list_entities(periods: Iterable[ValidityPeriod]) -> list[Entity]:
    """Return the entities in order of appearance, each in its first spelling. Of several types, the latest wins."""
    entities_by_key: dict[str, Entity] = {}
    for period in periods:
        subject_type, object_type = _ENTITY_TYPES_BY_RELATION.get(
            normalize_relation(period.relation), ("Other", "Other")
        )
        subject = Entity(period.subject, subject_type) if period.subject else Entity(USER_NAME, "Person")
        for entity in (subject, Entity(period.object, object_type)):
            existing = entities_by_key.setdefault(normalize_name(entity.name), entity)
            if entity.type != "Other":
                entities_by_key[normalize_name(entity.name)] = Entity(existing.name, entity.type)
    return list(entities_by_key.values())


def find_edges(periods: Sequence[ValidityPeriod], name: str) -> list[GraphEdge]:
    """Return the outgoing edges of a name, then the incoming ones, each in the given order."""
    key = normalize_name(name)
    outgoing = [
        GraphEdge(period, "Outgoing")
        for period in periods
        if normalize_name(subject_display_name(period.subject)) == key
    ]
    return [*outgoing, *(GraphEdge(period, "Incoming") for period in periods if normalize_name(period.object) == key)]


def find_shortest_path(
    periods: Sequence[ValidityPeriod], start: str, end: str, *, is_directed: bool = True
) -> list[ValidityPeriod] | None:
    """Return the shortest path from one name to another, the earliest of equal length; None if there is none.

    `is_directed`: follow edges only from subject to object. The path from a name to itself is empty.
    """
    adjacency = _build_adjacency(periods, is_directed=is_directed)
    first, last = normalize_name(start), normalize_name(end)
    if first not in adjacency or last not in adjacency:
        return None
    paths: dict[str, list[ValidityPeriod]] = {first: []}
    queue = deque([first])
    while queue and last not in paths:
        node = queue.popleft()
        for neighbour, period in adjacency[node] if len(paths[node]) < HOPS_MAX else ():
            if neighbour not in paths:
                paths[neighbour] = [*paths[node], period]
                queue.append(neighbour)
    return paths.get(last)


def _build_adjacency(
    periods: Iterable[ValidityPeriod], *, is_directed: bool
) -> Mapping[str, Sequence[tuple[str, ValidityPeriod]]]:
    """Return the neighbours of each name, each with the period that connects them."""
    adjacency: defaultdict[str, list[tuple[str, ValidityPeriod]]] = defaultdict(list)
    for period in periods:
        subject, object_key = normalize_name(subject_display_name(period.subject)), normalize_name(period.object)
        adjacency[subject].append((object_key, period))
        adjacency[object_key] += () if is_directed else [(subject, period)]
    return dict(adjacency)


def to_dot(periods: Sequence[ValidityPeriod]) -> str:
    """Return the graph in the language of Graphviz."""
    return "\n".join(["digraph knowledge {", *_format_dot_lines(periods), "}"])


def _format_dot_lines(periods: Sequence[ValidityPeriod]) -> Iterator[str]:
    names: dict[str, str] = {}
    for entity in list_entities(periods):
        names[normalize_name(entity.name)] = quoted = _quote_for_dot(entity.name)
        label = _quote_for_dot(f"{entity.name}\n({entity.type})")
        yield f"  {quoted} [label={label}];"
    for period in periods:
        ends = names[normalize_name(subject_display_name(period.subject))], names[normalize_name(period.object)]
        yield f"  {ends[0]} -> {ends[1]} [label={_quote_for_dot(period.relation)}];"


def _quote_for_dot(text: str) -> str:
    """Quote a text for DOT, which escapes quotes, backslashes and line breaks as JSON does."""
    return json.dumps(text, ensure_ascii=False)
