"""Names and what leads from one to another."""

from engram.knowledge.graph import HOPS_MAX, Entity, dot, entities, path, related
from engram.knowledge.statements import SourcedStatement, Statement, ValidityPeriod, history


def held(*statements: tuple[str, str, str]) -> list[ValidityPeriod]:
    """Return what statements say, given as subject, relation and object."""
    return history(
        SourcedStatement(Statement(subject=subject, relation=relation, object=thing), f"st-{slot}", slot, slot, 0, "s1")
        for slot, (subject, relation, thing) in enumerate(statements)
    )


WORK = held(("Alice", "works_at", "OpenAI"), ("Bob", "works_at", "OpenAI"), ("Alice", "knows", "Bob"))


def test_what_is_named_is_listed_once_with_its_type() -> None:
    assert entities(WORK) == [Entity("Alice", "Person"), Entity("OpenAI", "Organization"), Entity("Bob", "Person")]


def test_a_type_is_learned_later_and_not_lost() -> None:
    found = entities(held(("Ana", "likes", "Acme"), ("Ben", "works_at", "ACME"), ("Acme", "makes", "rockets")))

    assert Entity("Acme", "Organization") in found


def test_a_name_is_related_by_what_it_does_and_then_by_what_is_done_to_it() -> None:
    assert [(step.end, step.direction) for step in related(WORK, "bob")] == [
        ("OpenAI", "Outgoing"),
        ("Alice", "Incoming"),
    ]
    assert [step.end for step in related(WORK, "OpenAI")] == ["Alice", "Bob"]


def test_the_shortest_way_is_found() -> None:
    [step] = path(WORK, "Alice", "Bob") or []

    assert (step.subject, step.relation, step.object) == ("Alice", "knows", "Bob")


def test_there_is_no_way_against_the_direction_unless_asked_for() -> None:
    assert path(WORK, "OpenAI", "Alice") is None
    assert len(path(WORK, "OpenAI", "Alice", is_directed=False) or []) == 1


def test_a_way_to_itself_is_empty_and_to_the_unknown_there_is_none() -> None:
    assert path(WORK, "Alice", "alice") == []
    assert path(WORK, "Alice", "Nobody") is None
    assert path(WORK, "Nobody", "Nobody") is None


def test_a_way_has_a_longest_length() -> None:
    chain = held(*((f"n{place}", "knows", f"n{place + 1}") for place in range(HOPS_MAX + 1)))

    assert len(path(chain, "n0", f"n{HOPS_MAX}") or []) == HOPS_MAX
    assert path(chain, "n0", f"n{HOPS_MAX + 1}") is None


def test_no_name_can_break_the_drawing() -> None:
    drawn = dot(held(('A"];\nevil', "is\\", 'B" -> "C')))

    assert drawn.splitlines() == [
        "digraph knowledge {",
        r'  "A\"];\nevil" [label="A\"];\nevil\n(Other)"];',
        r'  "B\" -> \"C" [label="B\" -> \"C\n(Other)"];',
        r'  "A\"];\nevil" -> "B\" -> \"C" [label="is\\"];',
        "}",
    ]
