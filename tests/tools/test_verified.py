"""An expensive check is due until it has passed, whole, on exactly the files that are there."""

import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tools.verified import CHECKS, PROJECT, RECORD, due_checks, main, record_check

DRILL_INPUTS = [
    "engram/api/middleware.py",
    "engram/api/auth/authenticator.py",
    "engram/recorder.py",
    "engram/import_export/dump.py",
    "engram/cli/commands/cluster.py",
    "tests/test_projection_drill.py",
    "tests/disk/test_free_space.py",
    "tests/cluster/test_manual.py",
    "docs/cluster.md",
    "client/engram_client/wire.py",
    "requirements/dev.txt",
    "scripts/cluster-try.sh",
    "pyproject.toml",
    "Makefile",
]
PYTEST = f"{sys.executable} -m pytest -p no:cacheprovider $(ARGS) tests/test_sample.py"


def append(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("a") as file:
        file.write(text)


def set_recipe(project: Path, recipe: str) -> None:
    (project / "Makefile").write_text(f"{' '.join(CHECKS)}:\n\t{recipe}\n")


@pytest.fixture
def project(tmp_path: Path) -> Path:
    """Return a repository with some of engram's files, whose checks all pass and have not run yet."""
    subprocess.run(["git", "init", "-q"], cwd=tmp_path, check=True)
    for name in (*DRILL_INPUTS, ".ci/run", ".gitignore", "CHANGELOG.md"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(PROJECT / name, tmp_path / name)
    set_recipe(tmp_path, "true")
    return tmp_path


@pytest.fixture
def verified(project: Path) -> Path:
    """Return that repository after its checks have passed, all at once."""
    with ThreadPoolExecutor(len(CHECKS)) as threads:
        list(threads.map(lambda check: record_check(project, check), CHECKS))
    assert due_checks(project) == []
    return project


@pytest.mark.parametrize("name", [*DRILL_INPUTS, "engram/new.py", "new_folder/new.txt", "client/prompt.md"])
def test_a_changed_or_new_file_makes_the_drills_and_extras_due(verified: Path, name: str) -> None:
    append(verified / name, "raise SystemExit\n")

    assert due_checks(verified) == list(CHECKS)


@pytest.mark.parametrize(
    "name", ["CHANGELOG.md", "docs/unread_page.md", "benchmarks/results/http.json", "dist/ignored.whl"]
)
def test_a_file_that_no_check_reads_makes_nothing_due(verified: Path, name: str) -> None:
    append(verified / name, "more\n")

    assert due_checks(verified) == []


def test_a_page_counts_once_a_test_names_it(project: Path) -> None:
    append(project / "tests/test_new.py", 'PAGE = PROJECT / "docs" / "new_page.md"\n')
    record_check(project, "drills")

    append(project / "docs/new_page.md", "more\n")

    assert "drills" in due_checks(project)


def test_a_deleted_file_makes_the_checks_due(verified: Path) -> None:
    (verified / "engram/recorder.py").unlink()

    assert due_checks(verified) == list(CHECKS)


def test_a_script_that_is_no_longer_executable_makes_the_checks_due(verified: Path) -> None:
    (verified / "scripts/cluster-try.sh").chmod(0o644)

    assert due_checks(verified) == list(CHECKS)


def test_without_a_record_every_check_is_due(project: Path) -> None:
    assert due_checks(project) == list(CHECKS)


def test_a_damaged_record_counts_as_none_and_is_replaced(verified: Path) -> None:
    append(verified / RECORD, "<<<<<<< HEAD\n")

    record_check(verified, "drills")

    assert due_checks(verified) == [check for check in CHECKS if check != "drills"]


def test_a_check_that_fails_loses_its_record(verified: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    set_recipe(verified, 'test -z "$$BROKEN"')
    record_check(verified, "drills")
    monkeypatch.setenv("BROKEN", "1")

    code = record_check(verified, "drills")

    assert code != 0
    assert "drills" in due_checks(verified)


@pytest.mark.parametrize(
    ("recipe", "reason"),
    [
        ("echo 'SKIP: etcd is not installed' >&2", "  SKIP: etcd is not installed"),
        (r"printf '\033[1;31mSKIP: no Redis\n'", "SKIP: no Redis"),
        ("echo more >> engram/recorder.py", "files changed while it ran"),
    ],
)
def test_an_incomplete_check_passes_but_is_not_recorded(
    project: Path, recipe: str, reason: str, capsys: pytest.CaptureFixture[str]
) -> None:
    set_recipe(project, recipe)

    code = record_check(project, "bench-once")

    assert code == 0
    assert reason in capsys.readouterr().out.partition("bench-once: NOT RECORDED")[2]
    assert not (project / RECORD).exists()


@pytest.mark.slow
@pytest.mark.parametrize(("second_test", "is_recorded"), [("pass", True), ("pytest.skip('no Chromium')", False)])
def test_a_check_is_recorded_only_if_none_of_its_tests_skipped(
    project: Path, second_test: str, *, is_recorded: bool
) -> None:
    append(project / "tests/test_sample.py", f"import pytest\ndef test_one(): pass\ndef test_two(): {second_test}\n")
    set_recipe(project, PYTEST)

    code = record_check(project, "console")

    assert code == 0
    assert ("console" not in due_checks(project)) is is_recorded


@pytest.mark.slow
def test_the_caller_cannot_record_a_part_of_a_check(project: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    append(project / "tests/test_sample.py", "def test_good(): pass\ndef test_bad(): assert False\n")
    set_recipe(project, PYTEST)
    for name, value in {"ARGS": "-k good", "PYTEST_ADDOPTS": "-k good", "MAKEFLAGS": "i"}.items():
        monkeypatch.setenv(name, value)

    code = record_check(project, "console")

    assert code != 0
    assert "console" in due_checks(project)


def test_an_unknown_check_is_refused_with_the_names_of_the_known_ones(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["record", "lint"]) == 2
    assert "no check 'lint'; the checks are drills, wine-drills" in capsys.readouterr().err


def test_the_makefile_has_the_same_checks() -> None:
    makefile = (PROJECT / "Makefile").read_text()

    assert f"\nALL_CHECKS := {' '.join(CHECKS)}\n" in makefile
    assert [check for check in CHECKS if f"\n{check}:" not in makefile] == []
