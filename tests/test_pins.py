"""The packages that `make` and the image install are pinned by version and file hashes, not by their source."""

import re
from pathlib import Path

import pytest

PROJECT = Path(__file__).parents[1]
PINS = sorted((PROJECT / "requirements").glob("*.txt"))

PIN = re.compile(r"[\w.-]+==[\w.]+( ; python_version (<|>=) '[\d.]+')?( \\\n    --hash=sha256:[0-9a-f]{64})+\n")


@pytest.mark.parametrize("path", PINS, ids=lambda path: path.stem)
def test_every_pin_has_hashes_and_there_is_nothing_else(path: Path) -> None:
    comment, _, pins = path.read_text().partition("\n")

    assert comment.startswith("# ")
    assert re.sub(PIN, "", pins) == ""


@pytest.mark.parametrize("name", ["Makefile", "Dockerfile"])
def test_pins_are_installed_by_their_hashes_alone(name: str) -> None:
    installing = [line for line in (PROJECT / name).read_text().splitlines() if re.search(r"install.* -r ", line)]

    assert installing
    assert [line for line in installing if "--require-hashes -r" not in line] == []
