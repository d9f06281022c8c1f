"""Who may notice a change of a module."""

import pytest

from tests.running.imports import EVERY_TEST, PROJECT, SERVERS, Imports, module_at, of_project


@pytest.mark.parametrize(
    ("path", "module"),
    [
        ("engram/log/address_book.py", "engram.log.address_book"),
        ("engram/log/__init__.py", "engram.log"),
        ("client/engram_client/retry.py", "engram_client.retry"),
        ("hatch_build.py", None),
        ("engram/py.typed", None),
        ("README.md", None),
    ],
)
def test_a_file_is_a_module_if_a_package_has_it(path: str, module: str | None) -> None:
    assert module_at(path) == module


def test_a_change_reaches_whoever_imports_it_through_others() -> None:
    project = Imports({"a": {"b"}, "b": {"c"}, "c": set(), "d": {"c"}}, set())

    assert project.reached({"a"}) == {"a", "b", "c"}


def test_a_change_reaches_whoever_may_need_anything() -> None:
    project = Imports({"a": set(), "starts": {"test"}}, {"starts"})

    assert project.reached({"a"}) == {"a", "starts", "test"}


def test_what_the_conftest_of_all_tests_imports_reaches_all_but_not_through_others() -> None:
    project = Imports({"a": {"b"}, "b": {EVERY_TEST}}, set())

    assert EVERY_TEST not in project.reached({"a"})
    assert EVERY_TEST in project.reached({"b"})
    assert EVERY_TEST in project.reached({EVERY_TEST})


def test_in_this_project_tests_are_reached_by_what_they_test_alone() -> None:
    project = of_project(PROJECT)

    by_recall, by_a_package = project.reached({"engram.recall.ranking.rank"}), project.reached({"engram.recall"})
    assert {"tests.recall.test_hostile_queries", "tests.cli.test_serve"} <= by_recall <= by_a_package
    assert "tests.log.test_address_book" not in by_a_package
    assert "engram.node.frontends.pool" in project.reached(
        {"engram.node.frontends.process"}
    )  # which it starts by its name
    assert "tests.log.test_address_book" in project.reached({"engram"})


def test_in_this_project_a_free_port_is_no_server() -> None:
    project = of_project(PROJECT)

    assert "tests.log.test_cluster" not in project.reached({"engram_client.retry"})
    assert EVERY_TEST in project.reached({SERVERS})
