"""Names and what leads from one to another."""

from engram.knowledge.graph import HOPS_MAX, Entity, find_edges, find_shortest_path, list_entities, to_dot
from engram.knowledge.statements import SourcedStatement, Statement, ValidityPeriod, compute_validity_periods


def make_periods(*statements: tuple[str, str, str]) -> list[ValidityPeriod]:
    """Return what statements say, given as subject, relation and object."""
    return compute_validity_periods(
        SourcedStatement(
            Statement(subject=subject, relation=relation, object=object_name), f"st-{slot}", slot, slot, 0, "s1"
        )
        for slot, (subject, relation, object_name) in enumerate(statements)
    )


WORK = make_periods(("Alice", "works_at", "OpenAI"), ("Bob", "works_at", "OpenAI"), ("Alice", "knows", "Bob"))


def test_each_entity_is_listed_once_with_its_type() -> None:
    assert list_entities(WORK) == [Entity("Alice", "Person"), Entity("OpenAI", "Organization"), Entity("Bob", "Person")]


def test_a_type_is_learned_later_and_not_lost() -> None:
    listed = list_entities(
        make_periods(("Ana", "likes", "Acme"), ("Ben", "works_at", "ACME"), ("Acme", "makes", "rockets"))
    )

    assert Entity("Acme", "Organization") in listed


def test_outgoing_edges_come_before_incoming_ones() -> None:
    assert [(step.neighbour, step.direction) for step in find_edges(WORK, "bob")] == [
        ("OpenAI", "Outgoing"),
        ("Alice", "Incoming"),
    ]
    assert [step.neighbour for step in find_edges(WORK, "OpenAI")] == ["Alice", "Bob"]


def test_shortest_path_is_found() -> None:
    [step] = find_shortest_path(WORK, "Alice", "Bob") or []

    assert (step.subject, step.relation, step.object) == ("Alice", "knows", "Bob")


def test_path_follows_edge_direction_unless_undirected() -> None:
    assert find_shortest_path(WORK, "OpenAI", "Alice") is None
    assert len(find_shortest_path(WORK, "OpenAI", "Alice", is_directed=False) or []) == 1


def test_path_to_itself_is_empty_and_to_an_unknown_name_is_none() -> None:
    assert find_shortest_path(WORK, "Alice", "alice") == []
    assert find_shortest_path(WORK, "Alice", "Nobody") is None
    assert find_shortest_path(WORK, "Nobody", "Nobody") is None


def test_path_length_is_limited() -> None:
    chain = make_periods(*((f"n{number}", "knows", f"n{number + 1}") for number in range(HOPS_MAX + 1)))

    assert len(find_shortest_path(chain, "n0", f"n{HOPS_MAX}") or []) == HOPS_MAX
    assert find_shortest_path(chain, "n0", f"n{HOPS_MAX + 1}") is None


def test_names_are_escaped_in_dot_output() -> None:
    drawn = to_dot(make_periods(('A"];\nevil', "is\\", 'B" -> "C')))

    assert drawn.splitlines() == [
        "digraph knowledge {",
        r'  "A\"];\nevil" [label="A\"];\nevil\n(Other)"];',
        r'  "B\" -> \"C" [label="B\" -> \"C\n(Other)"];',
        r'  "A\"];\nevil" -> "B\" -> \"C" [label="is\\"];',
        "}",
    ]
