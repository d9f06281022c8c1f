"""`make mutants`: break engram in one place at a time, and check that a test fails.

Each job has its own copy of the project in a temporary folder; the project itself is never changed. The tests that the
mutants name are first run on unmodified code, because a test that fails anyway detects nothing.
"""

import argparse
import os
import queue
import re
import shutil
import signal
import subprocess
import sys
import sysconfig
import tempfile
import time
import venv
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from enum import Enum
from functools import partial
from pathlib import Path
from typing import NamedTuple

from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn

from tests.mutants import (
    of_access,
    of_cells,
    of_changes,
    of_client,
    of_consensus,
    of_erasure,
    of_files,
    of_history,
    of_hooks,
    of_learning,
    of_nodes,
    of_projections,
    of_prompts,
    of_ranking,
    of_storage,
)
from tests.mutants.mutant import Mutant, StaleMutantError, apply_mutation
from tools.public_data import DATA_DIR

PROJECT = Path(__file__).parents[2]
MUTANTS: Sequence[Mutant] = (
    *of_consensus.MUTANTS,
    *of_storage.MUTANTS,
    *of_nodes.MUTANTS,
    *of_projections.MUTANTS,
    *of_erasure.MUTANTS,
    *of_history.MUTANTS,
    *of_learning.MUTANTS,
    *of_client.MUTANTS,
    *of_access.MUTANTS,
    *of_cells.MUTANTS,
    *of_hooks.MUTANTS,
    *of_files.MUTANTS,
    *of_ranking.MUTANTS,
    *of_prompts.MUTANTS,
    *of_changes.MUTANTS,
)

TEST_S = 20
"""Timeout of a single test; a mutant often makes a test hang."""

LIMIT_S = 150
"""Timeout of a whole test run. Either timeout counts as killing the mutant, and is marked in the results."""

_LEFT_OUT = shutil.ignore_patterns(".*", "__pycache__", "*.egg-info", "data", "downloads", "results")
_NOTICED = re.compile(r"^(?:FAILED|ERROR) (?P<test>\S+?)(?:\[.*)?(?: - (?P<reason>.*))?$", re.MULTILINE)
_SKIPPED = re.compile(r"^SKIPPED .*", re.MULTILINE)
_PASSED, _FAILED = 0, 1


class MutantStatus(Enum):
    """The result of testing a mutant."""

    KILLED = "killed"
    TIMED_OUT = "killed (time)"
    SURVIVED = "SURVIVED"
    BROKEN = "BROKEN"
    """The mutant's tests could not be run, so the result is unknown."""


class Outcome(NamedTuple):
    """The result of a test run."""

    fate: MutantStatus
    test: str
    """The test that detected the mutant."""
    output: str
    seconds: float


class ProjectCopy:
    """A copy of the project to which mutants are applied."""

    def __init__(self, folder: Path) -> None:
        self.root = folder / PROJECT.name
        shutil.copytree(PROJECT, self.root, ignore=_LEFT_OUT)
        self._python = _create_environment(folder / "environment", self.root)

    def run(self, tests: Sequence[str], limit_s: float, *, keep_bytecode: bool = False) -> Outcome:
        """Run `tests` up to the first that fails."""
        command = [str(self._python), "-m", "pytest", "-q", "-x", "--tb=short", "-m", "not drill"]
        command += ["-p", "no:cacheprovider", "-p", "tests.mutants.profile"]
        environment = {
            **os.environ,
            "PYTHONPATH": str(self.root),
            "DATA_DIR": str(DATA_DIR),
            "PYTHONDONTWRITEBYTECODE": "" if keep_bytecode else "1",
            "HYPOTHESIS_PROFILE": "mutants",
            "COLUMNS": "400",
        }
        started_s = time.perf_counter()
        with subprocess.Popen(
            [*command, f"--timeout={TEST_S}", *tests],
            cwd=self.root,
            env=environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        ) as process:
            try:
                output, _ = process.communicate(timeout=limit_s)
            except subprocess.TimeoutExpired:
                os.killpg(process.pid, signal.SIGKILL)  # with what its tests have started
                output, _ = process.communicate()
                return Outcome(MutantStatus.TIMED_OUT, "", output, time.perf_counter() - started_s)
        return _classify_run(process.returncode, output, time.perf_counter() - started_s)

    def break_it(self, mutant: Mutant, limit_s: float) -> Outcome:
        """Apply the mutant, run its tests, and restore the module."""
        module = self.root / mutant.module
        source, status = module.read_bytes(), module.stat()
        try:
            module.write_text(apply_mutation(mutant, self.root))
            # Compiled code is told from its source by size and second.
            os.utime(module, (status.st_atime, status.st_mtime + 1000))
            return self.run(mutant.tests, limit_s)
        finally:
            module.write_bytes(source)
            os.utime(module, ns=(status.st_atime_ns, status.st_mtime_ns))


def _create_environment(folder: Path, root: Path) -> Path:
    """Return a Python that has the copy installed. Hooks and their node inherit no PYTHONPATH, and would run the unmodified code."""
    venv.create(folder, symlinks=True)
    python = folder / "bin" / "python"
    [packages] = folder.glob("lib/python*/site-packages")
    dependencies = f"import site; site.addsitedir({sysconfig.get_path('purelib')!r})"
    (packages / "copy.pth").write_text(f"{root}\n{root / 'client'}\n{dependencies}\n")
    for script in Path(sysconfig.get_path("scripts")).glob("engram*"):
        copied = Path(shutil.copy(script, python.parent))
        copied.write_text(script.read_text().replace(str(script.parent), str(python.parent)))
    return python


def _classify_run(code: int, output: str, seconds: float) -> Outcome:
    if code == _PASSED:
        return Outcome(MutantStatus.SURVIVED, "", output, seconds)
    noticed = _NOTICED.search(output)
    if code != _FAILED or noticed is None:
        return Outcome(MutantStatus.BROKEN, "", output, seconds)
    is_late = "from pytest-timeout" in (noticed["reason"] or "")
    return Outcome(MutantStatus.TIMED_OUT if is_late else MutantStatus.KILLED, noticed["test"], output, seconds)


def format_table(outcomes: Iterable[tuple[Mutant, Outcome]]) -> str:
    """Return which test killed which mutant, as a table in Markdown."""
    lines = ["| mutant | what would go wrong | in | noticed by |", "|---|---|---|---|"]
    for mutant, outcome in outcomes:
        test_file, _, test = outcome.test.partition("::")
        noticed = f"`{test}` in `{test_file}`" if test else ""
        if outcome.fate is not MutantStatus.KILLED:
            noticed = f"{noticed} {outcome.fate.value}".strip()
        module = mutant.module.removeprefix("engram/")
        lines.append(f"| {mutant.name.replace('-', ' ')} | {mutant.harm} | `{module}` | {noticed} |")
    return "\n".join(lines) + "\n"


def main(arguments: Sequence[str]) -> int:
    """Run mutants and print the results. The exit code is 1 if one survived, and 2 if the run is inconclusive."""
    parser = argparse.ArgumentParser(prog="mutants", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--only", action="append", metavar="NAME", help="those whose names contain this")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1)
    parser.add_argument("--limit-s", type=float, default=LIMIT_S, help="for the tests of one mutant")
    parser.add_argument("--table", type=Path, help="where the table of which test killed which is written")
    options = parser.parse_args(arguments)
    chosen = [one for one in MUTANTS if not options.only or any(name in one.name for name in options.only)]
    console = Console(stderr=True)
    try:
        for mutant in chosen:
            apply_mutation(mutant, PROJECT)
    except StaleMutantError as error:
        console.print(str(error), markup=False, highlight=False)
        return 2
    with tempfile.TemporaryDirectory(prefix="engram-mutants-") as folder:
        copies: queue.SimpleQueue[ProjectCopy] = queue.SimpleQueue()
        for number in range(options.jobs):
            copies.put(ProjectCopy(Path(folder) / str(number)))
        with ThreadPoolExecutor(options.jobs) as threads:
            if not _all_pass(chosen, copies, threads, options.limit_s, console):
                return 2
            outcomes = _run_mutants(chosen, copies, threads, options.limit_s, console)
    if options.table is not None:
        options.table.write_text(format_table(zip(chosen, outcomes, strict=True)))
    return _print_summary(chosen, outcomes, console)


def _all_pass(
    mutants: Sequence[Mutant],
    copies: queue.SimpleQueue[ProjectCopy],
    threads: ThreadPoolExecutor,
    limit_s: float,
    console: Console,
) -> bool:
    """Run the tests of all mutants on unmodified code, and return whether they pass."""
    tests = sorted({test for mutant in mutants for test in mutant.tests})
    works = [
        partial(_with_a_copy, copies, partial(ProjectCopy.run, tests=[test], limit_s=limit_s, keep_bytecode=True))
        for test in tests
    ]
    all_passed = True
    for test, outcome in zip(tests, _run_in_parallel(works, threads, console, "unbroken"), strict=True):
        if outcome.fate is not MutantStatus.SURVIVED:
            all_passed = False
            console.print(f"{test} fails by itself:\n{outcome.output[-3000:]}", markup=False, highlight=False)
    return all_passed


def _run_mutants(
    mutants: Sequence[Mutant],
    copies: queue.SimpleQueue[ProjectCopy],
    threads: ThreadPoolExecutor,
    limit_s: float,
    console: Console,
) -> list[Outcome]:
    works = [
        partial(_with_a_copy, copies, partial(ProjectCopy.break_it, mutant=mutant, limit_s=limit_s))
        for mutant in mutants
    ]

    def format_progress(number: int, outcome: Outcome) -> str:
        return f"{outcome.fate.value:13} {outcome.seconds:5.1f} s  {mutants[number].name}  {outcome.test}"

    return _run_in_parallel(works, threads, console, "mutants", format_progress)


def _with_a_copy(copies: queue.SimpleQueue[ProjectCopy], work: Callable[[ProjectCopy], Outcome]) -> Outcome:
    copy = copies.get()
    try:
        return work(copy)
    finally:
        copies.put(copy)


def _run_in_parallel(
    works: Sequence[Callable[[], Outcome]],
    threads: ThreadPoolExecutor,
    console: Console,
    title: str,
    format_progress: Callable[[int, Outcome], str] | None = None,
) -> list[Outcome]:
    """Run all `works` in parallel. As each finishes, print `format_progress` of its index and outcome."""
    columns = (TextColumn("{task.description}"), BarColumn(), MofNCompleteColumn(), TimeElapsedColumn())
    with Progress(*columns, console=console, transient=True) as progress:
        task = progress.add_task(title, total=len(works))
        futures = {threads.submit(work): number for number, work in enumerate(works)}
        try:
            for future in as_completed(futures):
                progress.advance(task)
                if format_progress is not None:
                    line = format_progress(futures[future], future.result())
                    progress.console.print(line, markup=False, highlight=False, soft_wrap=True)
        except BaseException:  # else those that wait would all be done first
            for future in futures:
                future.cancel()
            raise
    return [future.result() for future in futures]


def _print_summary(mutants: Sequence[Mutant], outcomes: Sequence[Outcome], console: Console) -> int:
    for mutant, outcome in zip(mutants, outcomes, strict=True):
        if outcome.fate in {MutantStatus.SURVIVED, MutantStatus.BROKEN}:
            console.print(f"{outcome.fate.value}: {mutant.name}: {mutant.harm} ({mutant.module})", markup=False)
            if outcome.fate is MutantStatus.BROKEN:
                console.print(outcome.output[-3000:], markup=False, highlight=False)
            for skip in _SKIPPED.findall(outcome.output):  # the test that would notice may be among them
                console.print(f"  {skip}", markup=False, highlight=False)
    by_fate = {fate: sum(outcome.fate is fate for outcome in outcomes) for fate in MutantStatus}
    console.print(", ".join(f"{number} {fate.value}" for fate, number in by_fate.items() if number), markup=False)
    if by_fate[MutantStatus.BROKEN]:
        return 2
    return int(by_fate[MutantStatus.SURVIVED] > 0)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
