"""What several sessions say together."""

from engram.knowledge.conflicts import conflicts, named_by
from engram.knowledge.statements import SourcedStatement, Statement


def said(
    thing: str, session_id: str, at_ms: int, *, relation: str = "works_at", replaces: bool = True
) -> SourcedStatement:
    statement = Statement(subject="Ann", relation=relation, object=thing, replaces=replaces)
    return SourcedStatement(statement, "", at_ms, at_ms, at_ms, session_id)


def targets(statements: list[SourcedStatement], **speakers: str) -> list[list[str]]:
    return [[held.object for held in conflict.held] for conflict in conflicts(statements, speakers, 100)]


def test_two_users_who_say_different_things_disagree() -> None:
    both = [said("X", "a", 1), said("Y", "b", 2)]

    assert targets(both, a="ben", b="cleo") == [["X", "Y"]]
    assert targets(both, a="ben", b="ben") == []  # a change


def test_two_things_cannot_begin_at_the_same_time() -> None:
    assert targets([said("X", "a", 1), said("Y", "a", 1)], a="ben") == [["X", "Y"]]


def test_two_friends_are_no_conflict() -> None:
    friends = [said(name, name, 1, relation="knows", replaces=False) for name in ("Ben", "Cleo")]

    assert targets(friends, Ben="Ben", Cleo="Cleo") == []


def test_the_user_has_a_name_for_others_or_is_left_out() -> None:
    own = SourcedStatement(Statement(relation="likes", object="tea"), "", 1, 1, 1, "a")

    assert [each.statement.subject for each in named_by([own, said("X", "a", 1)], "ben")] == ["ben", "Ann"]
    assert [each.statement.subject for each in named_by([own, said("X", "a", 1)], None)] == ["Ann"]


def test_a_later_statement_settles_two_that_began_at_the_same_time() -> None:
    assert targets([said("X", "a", 1), said("Y", "a", 1), said("Z", "a", 2)], a="ben") == []
