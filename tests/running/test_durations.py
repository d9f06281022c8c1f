"""Test durations: each test is counted once, and keeps its earlier duration when it does not run."""

import json
from pathlib import Path
from typing import Literal

import pytest

from tests.running.durations import FILE, FOLDERS_MAX, by_folder, measured, merged, read, slowest

Phase = Literal["setup", "call", "teardown"]
Outcome = Literal["passed", "failed", "skipped"]
LONG, SHORT = 20, 1


def report(test: str, when: Phase, seconds: float, outcome: Outcome = "passed") -> pytest.TestReport:
    return pytest.TestReport(test, (test, 0, test), {}, outcome, None, when, duration=seconds)


def test_a_test_took_what_it_needed_before_and_after_it_too() -> None:
    run = measured(
        [
            report("a.py::one", "setup", 1, "passed"),
            report("a.py::one", "teardown", 0.5, "passed"),
            report("a.py::one", "call", 2, "failed"),
            report("a.py::two", "teardown", 0.5),
            report("a.py::two", "setup", 0.1, "skipped"),
        ]
    )

    assert run == {"a.py::one": 3.5, "a.py::two": None}


def test_what_did_not_run_keeps_what_it_took() -> None:
    earlier = {"a.py::skipped": LONG, "a.py::gone": LONG, "a.py::ran": LONG, "b.py::left out": LONG}

    assert merged(earlier, {"a.py::skipped": None, "a.py::ran": SHORT, "a.py::new": SHORT}) == {
        "a.py::skipped": LONG,
        "b.py::left out": LONG,
        "a.py::ran": SHORT,
        "a.py::new": SHORT,
    }


def test_only_tests_of_modules_that_are_there_are_read(tmp_path: Path) -> None:
    assert read(tmp_path) == {}

    (tmp_path / "a.py").touch()
    (tmp_path / FILE).write_text(json.dumps({"a.py::one": LONG, "b.py::one": LONG}))

    assert read(tmp_path) == {"a.py::one": LONG}


def test_the_table_has_the_folders_that_take_longest_and_the_sum_of_the_others() -> None:
    known = {f"tests/{number}/x/test.py::{test}": SHORT for number in range(FOLDERS_MAX + 2) for test in "ab"}

    table = by_folder({**known, "tests/log/test.py::long": LONG, "tests/test.py::short": SHORT})

    assert table[1] == "   20.0      1  tests/log"
    assert table[-2:] == ["    7.0      7  4 others", "   49.0     30  all"]
    assert slowest({**known, "tests/log/test.py::long": LONG})[1] == "   20.0  tests/log/test.py::long"
