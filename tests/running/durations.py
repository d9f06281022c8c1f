"""Records how long each test took, saves the durations for the next run, and shows them by folder.

    python -m tests.running.durations       the table again, with the slowest tests

As a pytest plugin (`-p tests.running.durations`) it is meant for runs of the whole suite: its file covers all tests.
"""

import json
import os
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Final

import pytest

PROJECT: Final = Path(__file__).parents[2]
FILE: Final = ".durations.json"
FOLDERS_MAX: Final = 12
SLOWEST_MAX: Final = 30


def module(test: str) -> str:
    """Return the path of a test's module."""
    return test.partition("::")[0]


def read(folder: Path) -> dict[str, float]:
    """Return the saved durations by test id, omitting tests whose module no longer exists; empty if no run was measured."""
    path = folder / FILE
    kept = json.loads(path.read_text()) if path.exists() else {}
    return {test: took for test, took in kept.items() if (folder / module(test)).exists()}


def measured(reports: Iterable[object]) -> dict[str, float | None]:
    """Return the duration of each test in a run; None for a skipped test."""
    run: dict[str, float | None] = {}
    for report in reports:
        if not isinstance(report, pytest.TestReport) or isinstance(report, pytest.SubtestReport):
            continue  # a test's own time has that of its parts
        before = run.get(report.nodeid, 0.0)
        if report.skipped or before is None:
            run[report.nodeid] = None
        else:
            run[report.nodeid] = round(before + report.duration, 3)
    return run


def merged(earlier: Mapping[str, float], run: Mapping[str, float | None]) -> dict[str, float]:
    """Merge a run into the earlier durations, keeping those of tests that it skipped and of modules that it did not run."""
    modules = {module(test) for test in run}
    kept = {test: took for test, took in earlier.items() if test in run or module(test) not in modules}
    return kept | {test: took for test, took in run.items() if took is not None}


def by_folder(durations: Mapping[str, float]) -> list[str]:
    """Return a table of the slowest folders, with all others summed in one row."""
    seconds = defaultdict[str, list[float]](list)
    for test, took in durations.items():
        seconds["/".join(Path(module(test)).parts[:-1][:2])].append(took)
    rows = sorted(((sum(each), len(each), folder) for folder, each in seconds.items()), reverse=True)
    rest = rows[FOLDERS_MAX:]
    others = [(sum(row[0] for row in rest), sum(row[1] for row in rest), f"{len(rest)} others")] if rest else []
    total = (sum(row[0] for row in rows), len(durations), "all")
    return [
        "seconds  tests  folder",
        *(f"{took:7.1f}  {count:5}  {folder}" for took, count, folder in [*rows[:FOLDERS_MAX], *others, total]),
    ]


def slowest(durations: Mapping[str, float]) -> list[str]:
    """Return a table of the tests that take longest."""
    tests = sorted(durations, key=lambda test: -durations[test])[:SLOWEST_MAX]
    return ["seconds  test", *(f"{durations[test]:7.1f}  {test}" for test in tests)]


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> Iterator[None]:
    """Save the test durations and print them below the rest of the run's summary."""
    yield
    run = measured(report for reports in terminalreporter.stats.values() for report in reports)
    folder = terminalreporter.config.rootpath
    temporary = folder / f"{FILE}.{os.getpid()}"  # several processes can end at the same time
    temporary.write_text(json.dumps(merged(read(folder), run), indent=0))
    temporary.replace(folder / FILE)
    terminalreporter.section("durations")
    for line in by_folder({test: took for test, took in run.items() if took is not None}):
        terminalreporter.write_line(line)
    terminalreporter.write_line("the slowest tests: make durations")


if __name__ == "__main__":
    known = read(PROJECT)
    table = [*by_folder(known), "", *slowest(known)] if known else [f"no {FILE} yet: `make test` writes it"]
    print("\n".join(table))  # noqa: T201 - a command
