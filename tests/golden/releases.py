"""The released versions, and where their golden files are."""

import json
import tarfile
from pathlib import Path
from typing import Any, Final

KEEP_VERSIONS = {"ENGRAM_RECORD_HISTORY_DAYS": "0"}
"""The recorded data gets older every day, and its replaced versions must not expire."""

HERE: Final = Path(__file__).parent

RELEASES: Final = ("95d9928", "81004bc", "8d94084", "0660b8c7", "9d582502", "815c0d2e", "061af672")
"""Their commits, the oldest first."""


def list_releases_since(commit: str) -> tuple[str, ...]:
    """Return a release and all later ones."""
    return RELEASES[RELEASES.index(commit) :]


def get_release_folder(commit: str) -> Path:
    """Return the folder with `data/` and `released/` of a release."""
    return HERE if commit == RELEASES[0] else HERE / commit


class Stored:
    """What a released version stored, and what it said of that."""

    def __init__(self, commit: str) -> None:
        self.folder = get_release_folder(commit) / "data"
        self.responses: Any = json.loads((self.folder / "answers.json").read_text(encoding="utf-8"))

    def unpack(self, name: str, target: Path) -> None:
        """Put the files of a node into `target`."""
        with tarfile.open(self.folder / name) as archive:
            archive.extractall(target, filter="data")
