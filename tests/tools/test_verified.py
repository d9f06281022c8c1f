"""An expensive check is due exactly when one of its files changed since all of them passed."""

import subprocess
from pathlib import Path

import pytest

from tools.verified import INPUTS, PROJECT, RECORD, due_checks, hash_files, record_hashes


@pytest.fixture
def project(tmp_path):
    subprocess.run(["git", "init", "-q"], cwd=tmp_path, check=True)
    for name in (".ci/run", "engram/log/replica.py", "engram/recall/search.py"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text("one")
    record_hashes(tmp_path)
    return tmp_path


@pytest.mark.parametrize(
    ("name", "expected"),
    [("engram/log/replica.py", ["drills"]), ("engram/log/new.py", ["drills"]), ("engram/recall/search.py", [])],
)
def test_a_changed_or_new_file_makes_its_check_due(project, name, expected):
    (project / name).write_text("two")

    assert due_checks(project) == expected


def test_a_deleted_file_makes_its_check_due(project):
    (project / "engram/log/replica.py").unlink()

    assert due_checks(project) == ["drills"]


def test_without_a_record_every_check_is_due(project):
    (project / RECORD).unlink()

    assert due_checks(project) == list(INPUTS)


@pytest.mark.skipif(not Path(PROJECT, ".git").exists(), reason="NOT CHECKED: needs a git checkout")
def test_every_pattern_matches_a_file():
    empty = hash_files(PROJECT, ["no such file"])

    assert [
        pattern for patterns in INPUTS.values() for pattern in patterns if hash_files(PROJECT, [pattern]) == empty
    ] == []
