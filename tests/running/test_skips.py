"""In CI a skipped test fails the run, unless it is on the list."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.running.skips import ALLOWED
from tests.server_process import PROJECT

SKIPPED_TEST = "import pytest\ndef test_a(): pytest.skip('no Chromium')\n"
SKIPPED_MODULE = "import pytest\npytest.importorskip('not_installed')\n"
LISTED_MODULE = next(iter(ALLOWED))


@pytest.mark.node
@pytest.mark.parametrize(
    ("module", "code", "workers", "reported"),
    [
        ("test_new.py", SKIPPED_TEST, 0, "test_new.py::test_a"),
        ("test_new.py", SKIPPED_TEST, 1, "test_new.py::test_a"),
        ("test_new.py", SKIPPED_MODULE, 1, "test_new.py"),
        (LISTED_MODULE, SKIPPED_TEST, 0, None),
    ],
    ids=["test", "test-in-worker", "module-in-worker", "listed"],
)
def test_only_an_unlisted_skip_fails_the_run(
    tmp_path: Path, module: str, code: str, workers: int, reported: str | None
) -> None:
    (tmp_path / module).parent.mkdir(parents=True, exist_ok=True)
    (tmp_path / module).write_text(code)
    (tmp_path / "test_other.py").write_text("def test_b(): pass\n")

    run = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "xdist", "-p", "tests.running.skips", f"-n{workers}"],
        cwd=tmp_path,
        env={**os.environ, "PYTHONPATH": str(PROJECT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
        check=False,
    )

    assert "1 passed, 1 skipped" in run.stdout, run.stdout + run.stderr
    assert run.returncode == (0 if reported is None else 1)
    assert reported is None or f"\n{reported}\n" in run.stdout


def test_the_list_names_only_modules_that_exist() -> None:
    assert [test for test in ALLOWED if not (PROJECT / test.partition("::")[0]).exists()] == []
