from engram.import_export.importers.branches import branch_to


def test_a_branch_leads_from_its_end_to_the_root() -> None:
    parents = {"q1": "root", "a1": "q1", "a2": "q1", "q2": "a2", "q3": "a2"}

    assert branch_to("q3", parents, [*parents]) == (["q1", "a2", "q3"], 0)


def test_a_first_question_that_was_changed_begins_another_branch() -> None:
    parents = {"q1": "root", "a1": "q1", "changed": "root", "a2": "changed"}

    assert branch_to("a2", parents, [*parents]).names == ["changed", "a2"]


def test_over_a_gap_it_goes_on_with_what_was_said_before() -> None:
    parents = {"q1": None, "a1": "q1", "a2": "missing", "again": "missing", "q3": "again"}

    assert branch_to("q3", parents, [*parents]) == (["q1", "a1", "again", "q3"], 1)


def test_a_circle_ends() -> None:
    assert branch_to("a", {"a": "b", "b": "a"}, ["a", "b"]).names == ["b", "a"]
