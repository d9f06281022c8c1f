from engram.import_export.importers.branches import trace_branch


def test_a_branch_leads_from_its_end_to_the_root() -> None:
    parents = {"q1": "root", "a1": "q1", "a2": "q1", "q2": "a2", "q3": "a2"}

    assert trace_branch("q3", parents, [*parents]) == (["q1", "a2", "q3"], 0)


def test_edited_first_question_begins_another_branch() -> None:
    parents = {"q1": "root", "a1": "q1", "changed": "root", "a2": "changed"}

    assert trace_branch("a2", parents, [*parents]).names == ["changed", "a2"]


def test_branch_continues_over_a_gap_with_the_previous_message() -> None:
    parents = {"q1": None, "a1": "q1", "a2": "missing", "again": "missing", "q3": "again"}

    assert trace_branch("q3", parents, [*parents]) == (["q1", "a1", "again", "q3"], 1)


def test_parent_cycle_terminates() -> None:
    assert trace_branch("a", {"a": "b", "b": "a"}, ["a", "b"]).names == ["b", "a"]
