"""The released versions, and where their golden files are."""

import json
import lzma
import tarfile
from pathlib import Path
from typing import Any, Final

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
)
"""Their commits, the oldest first."""


def list_releases_since(commit: str) -> tuple[str, ...]:
    """Return a release and all later ones."""
    return RELEASES[RELEASES.index(commit) :]


def get_release_folder(commit: str) -> Path:
    """Return the folder with `data/` and `released/` of a release."""
    return HERE if commit == RELEASES[0] else HERE / commit


def write_compressed(path: Path, text: str) -> None:
    """Write a golden text. Uncompressed, those of one release have some 45 000 lines."""
    path.write_bytes(lzma.compress(text.encode()))


def read_compressed(path: Path) -> str:
    return lzma.decompress(path.read_bytes()).decode()


def read_interface(part: str, commit: str = RELEASES[0]) -> Any:
    """Return one of `interface.PARTS` as a release had it."""
    return json.loads(read_compressed(get_release_folder(commit) / "released" / f"{part}.json.xz"))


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
            archive.extraction_filter = getattr(tarfile, "data_filter", None)  # new in Python 3.11.4
            archive.extractall(target)
