"""Which Python make builds its environment with."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.server_process import PROJECT

pytestmark = [pytest.mark.slow, pytest.mark.linux("its interpreters are shell scripts")]

SOUND = "re.fullmatch = lambda *_: None"
FAULTY = "re.fullmatch = lambda *_: 'a match'"
WITHOUT_VENV = f"{SOUND}; sys.modules['ensurepip'] = None"
TOO_OLD = "sys.version_info = (3, 10); re.fullmatch = lambda *_: re.compile('a**')"


def find_python(folder: Path, pythons: dict[str, str], **environ: str) -> subprocess.CompletedProcess[str]:
    """Run the script with only `pythons` on PATH: each is this interpreter, after the given statements."""
    for name, statements in pythons.items():
        path = folder / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(f'#!/bin/sh\nexec "{sys.executable}" -c "import re, sys; {statements}; $2"\n')
        path.chmod(0o755)
    environ["PATH"] = f"{folder}:{folder / 'later'}"
    command = [shutil.which("bash"), PROJECT / "scripts" / "find-python.sh"]
    return subprocess.run(command, env=environ, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    ("pythons", "expected"),
    [
        ({"python3.11": SOUND, "python3.13": SOUND}, "python3.11"),
        ({"python3.11": FAULTY, "python3.13": SOUND}, "python3.13"),
        ({"python3.11": FAULTY, "later/python3.11": SOUND}, "later/python3.11"),
        ({"python3.11": FAULTY, "python3.13": WITHOUT_VENV, "python3": TOO_OLD}, "python3.11"),
    ],
)
def test_the_oldest_sound_python_is_preferred(pythons: dict[str, str], expected: str, tmp_path: Path) -> None:
    assert find_python(tmp_path, pythons).stdout == f"{tmp_path / expected}\n"


def test_a_named_python_is_taken_even_beside_a_sounder_one(tmp_path: Path) -> None:
    assert find_python(tmp_path, {"mine": FAULTY, "python3": SOUND}, PYTHON="mine").stdout == "mine\n"


def test_without_a_supported_python_it_says_what_to_do(tmp_path: Path) -> None:
    result = find_python(tmp_path, {"python3": TOO_OLD})

    assert result.returncode == 1
    assert "make PYTHON=" in result.stderr
