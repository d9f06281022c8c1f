"""The released versions, and where their golden files are."""

import json
import lzma
import shutil
import subprocess
import tarfile
from pathlib import Path
from typing import Any, Final

import pytest

KEEP_VERSIONS = {"ENGRAM_RECORD_HISTORY_DAYS": "0"}
"""The recorded data gets older every day, and its replaced versions must not expire."""

HERE: Final = Path(__file__).parent

RELEASES: Final = (
    "95d9928",
    "81004bc",
    "8d94084",
    "0660b8c7",
    "9d582502",
    "815c0d2e",
    "061af672",
    "0c7c1c51",
    "045f52c4",
    "5c627735",
    "5c58351e",
)
"""Their commits, the oldest first."""

LAST_RELEASE: Final = RELEASES[-1]


def require_commit(commit: str) -> None:
    """Skip the test unless this clone has a release's commit."""
    git = shutil.which("git")
    if git is None or subprocess.run([git, "cat-file", "-e", commit], cwd=HERE, check=False).returncode:
        pytest.skip(f"NOT CHECKED: this clone lacks commit {commit}; run `git fetch --unshallow`")


def list_releases_since(commit: str) -> tuple[str, ...]:
    """Return a release and all later ones."""
    return RELEASES[RELEASES.index(commit) :]


def get_release_folder(commit: str) -> Path:
    """Return the folder with `data/` of a release."""
    return HERE if commit == RELEASES[0] else HERE / commit


def write_compressed(path: Path, text: str) -> None:
    """Write a golden text. Uncompressed, those of one release have some 45 000 lines."""
    path.write_bytes(lzma.compress(text.encode()))


def read_compressed(path: Path) -> str:
    return lzma.decompress(path.read_bytes()).decode()


class Stored:
    """What a released version stored, and what it said of that."""

    def __init__(self, commit: str) -> None:
        self.folder = get_release_folder(commit) / "data"
        self.responses: Any = json.loads(self.read("answers.json.xz"))

    def read(self, name: str) -> str:
        return read_compressed(self.folder / name)

    def unpack(self, name: str, target: Path) -> None:
        """Put the files of a node into `target`."""
        with tarfile.open(self.folder / name) as archive:
            archive.extractall(target, filter="data")
