"""What several sessions say together."""

from engram.knowledge.conflicts import find_conflicts, substitute_user_id
from engram.knowledge.statements import SourcedStatement, Statement


def make_statement(
    object_name: str, session_id: str, at_ms: int, *, relation: str = "works_at", replaces: bool = True
) -> SourcedStatement:
    statement = Statement(subject="Ann", relation=relation, object=object_name, replaces=replaces)
    return SourcedStatement(statement, "", at_ms, at_ms, at_ms, session_id)


def conflicting_objects(statements: list[SourcedStatement], **speakers: str) -> list[list[str]]:
    return [[period.object for period in conflict.periods] for conflict in find_conflicts(statements, speakers, 100)]


def test_different_objects_from_two_users_conflict() -> None:
    both = [make_statement("X", "a", 1), make_statement("Y", "b", 2)]

    assert conflicting_objects(both, a="ben", b="cleo") == [["X", "Y"]]
    assert conflicting_objects(both, a="ben", b="ben") == []  # a change


def test_two_objects_with_the_same_start_conflict() -> None:
    assert conflicting_objects([make_statement("X", "a", 1), make_statement("Y", "a", 1)], a="ben") == [["X", "Y"]]


def test_two_friends_are_no_conflict() -> None:
    friends = [make_statement(name, name, 1, relation="knows", replaces=False) for name in ("Ben", "Cleo")]

    assert conflicting_objects(friends, Ben="Ben", Cleo="Cleo") == []


def test_user_subject_becomes_the_user_id_or_is_dropped() -> None:
    own = SourcedStatement(Statement(relation="likes", object="tea"), "", 1, 1, 1, "a")

    assert [each.statement.subject for each in substitute_user_id([own, make_statement("X", "a", 1)], "ben")] == [
        "ben",
        "Ann",
    ]
    assert [each.statement.subject for each in substitute_user_id([own, make_statement("X", "a", 1)], None)] == ["Ann"]


def test_a_later_statement_settles_two_that_began_at_the_same_time() -> None:
    assert (
        conflicting_objects(
            [make_statement("X", "a", 1), make_statement("Y", "a", 1), make_statement("Z", "a", 2)], a="ben"
        )
        == []
    )
