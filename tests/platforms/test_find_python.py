"""Which Python make builds its environment with."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.server_process import PROJECT

pytestmark = [pytest.mark.slow, pytest.mark.linux("its interpreters are shell scripts")]


def find_python(folder: Path, pythons: dict[str, str], **environ: str) -> subprocess.CompletedProcess[str]:
    """Run the script with only `pythons` on PATH: each is this interpreter, but claims the version that a shell expression gives."""
    for name, minor in pythons.items():
        path = folder / name
        path.parent.mkdir(exist_ok=True)
        claim = f"sys.version_info = (3, {minor}); sys.executable = '{path}'"
        path.write_text(f'#!/bin/sh\nexec "{sys.executable}" -c "import sys; {claim}; $2"\n')
        path.chmod(0o755)
    environ["PATH"] = f"{folder}:{folder / 'later'}"
    command = [shutil.which("bash"), "scripts/find-python.sh"]
    return subprocess.run(command, cwd=PROJECT, env=environ, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    ("pythons", "expected"),
    [
        ({"python3": "15", "python3.15": "15", "later/python3.14": "14"}, "later/python3.14"),
        ({"python3": "13", "python3.13": "13", "python3.15": "15"}, "python3.15"),
        ({"python3": "11", "later/python3": "17"}, "later/python3"),
        ({"python3": "$([ -e .python-version ] || echo 15)"}, "python3"),  # pyenv, without the project's version
    ],
)
def test_the_projects_version_is_preferred_to_a_newer_one(
    pythons: dict[str, str], expected: str, tmp_path: Path
) -> None:
    assert find_python(tmp_path, pythons).stdout == f"{tmp_path / expected}\n"


def test_a_named_python_is_taken_beside_the_projects_version(tmp_path: Path) -> None:
    assert find_python(tmp_path, {"mine": "15", "python3.14": "14"}, PYTHON="mine").stdout == f"{tmp_path / 'mine'}\n"


def test_a_named_python_that_is_too_old_is_not_replaced_in_silence(tmp_path: Path) -> None:
    result = find_python(tmp_path, {"mine": "13", "python3.14": "14"}, PYTHON="mine")

    assert (result.returncode, result.stdout) == (1, "")
    assert "Python 3.14 or newer, which PYTHON=mine is not" in result.stderr


def test_without_a_supported_python_it_says_what_to_do(tmp_path: Path) -> None:
    result = find_python(tmp_path, {"python3": "13"})

    assert result.returncode == 1
    assert "make PYTHON=" in result.stderr
