"""Statements as a graph: entities, the edges between them, shortest paths, and Graphviz output. Pure."""

import json
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, Literal, NamedTuple

from engram.knowledge.normalization import USER, name_key, relation_key
from engram.knowledge.statements import ValidityPeriod

HOPS_MAX: Final = 6
"""Longest path that is searched: entities further apart count as unrelated."""

EntityType = Literal["Person", "Organization", "Place", "Other"]
Direction = Literal["Outgoing", "Incoming"]

_PERSONS: Final = ("Person", "Person")
_TYPES: Final[Mapping[str, tuple[EntityType, EntityType]]] = {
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


class Step(NamedTuple):
    """A statement as seen from one of its ends."""

    held: ValidityPeriod
    direction: Direction

    @property
    def end(self) -> str:
        """The name at its other end."""
        return self.held.object if self.direction == "Outgoing" else name_of(self.held.subject)


def name_of(subject: str) -> str:
    """Return the name of a subject: the user has none in statements."""
    return subject or USER


def entities(held: Iterable[ValidityPeriod]) -> list[Entity]:
    """Return the entities in order of appearance, each in its first spelling. Of several types, the latest wins."""
    found: dict[str, Entity] = {}
    for each in held:
        of_subject, of_object = _TYPES.get(relation_key(each.relation), ("Other", "Other"))
        subject = Entity(each.subject, of_subject) if each.subject else Entity(USER, "Person")
        for entity in (subject, Entity(each.object, of_object)):
            there = found.setdefault(name_key(entity.name), entity)
            if entity.type != "Other":
                found[name_key(entity.name)] = Entity(there.name, entity.type)
    return list(found.values())


def related(held: Sequence[ValidityPeriod], name: str) -> list[Step]:
    """Return the outgoing edges of a name, then the incoming ones, each in the given order."""
    key = name_key(name)
    outgoing = [Step(each, "Outgoing") for each in held if name_key(name_of(each.subject)) == key]
    return [*outgoing, *(Step(each, "Incoming") for each in held if name_key(each.object) == key)]


def path(
    held: Sequence[ValidityPeriod], start: str, end: str, *, is_directed: bool = True
) -> list[ValidityPeriod] | None:
    """Return the shortest path from one name to another, the earliest of equal length; None if there is none.

    `is_directed`: follow edges only from subject to object. The path from a name to itself is empty.
    """
    steps = _steps(held, is_directed=is_directed)
    first, last = name_key(start), name_key(end)
    if first not in steps or last not in steps:
        return None
    ways: dict[str, list[ValidityPeriod]] = {first: []}
    waiting = deque([first])
    while waiting and last not in ways:
        here = waiting.popleft()
        for there, each in steps[here] if len(ways[here]) < HOPS_MAX else ():
            if there not in ways:
                ways[there] = [*ways[here], each]
                waiting.append(there)
    return ways.get(last)


def _steps(held: Iterable[ValidityPeriod], *, is_directed: bool) -> Mapping[str, Sequence[tuple[str, ValidityPeriod]]]:
    """Return the neighbours of each name, each with the period that connects them."""
    steps: defaultdict[str, list[tuple[str, ValidityPeriod]]] = defaultdict(list)
    for each in held:
        subject, thing = name_key(name_of(each.subject)), name_key(each.object)
        steps[subject].append((thing, each))
        steps[thing] += () if is_directed else [(subject, each)]
    return dict(steps)


def dot(held: Sequence[ValidityPeriod]) -> str:
    """Return the graph in the language of Graphviz."""
    return "\n".join(["digraph knowledge {", *_lines(held), "}"])


def _lines(held: Sequence[ValidityPeriod]) -> Iterator[str]:
    names: dict[str, str] = {}
    for entity in entities(held):
        names[name_key(entity.name)] = quoted = _quoted(entity.name)
        label = _quoted(f"{entity.name}\n({entity.type})")
        yield f"  {quoted} [label={label}];"
    for each in held:
        ends = names[name_key(name_of(each.subject))], names[name_key(each.object)]
        yield f"  {ends[0]} -> {ends[1]} [label={_quoted(each.relation)}];"


def _quoted(text: str) -> str:
    """Quote a text for DOT, which escapes quotes, backslashes and line breaks as JSON does."""
    return json.dumps(text, ensure_ascii=False)
