"""Searches the files of a data folder for texts."""

from collections.abc import Collection
from contextlib import suppress
from pathlib import Path
from time import perf_counter

from tests.projections.index_files import list_files
from tests.server_process import START_S_MAX, ServerProcess


def find_texts(folder: Path, texts: Collection[str]) -> dict[str, list[str]]:
    """Return those of `texts` that any file has, each with these files."""
    found: dict[str, list[str]] = {}
    for path in list_files(folder):
        with suppress(FileNotFoundError):  # a running node removes files
            data = path.read_bytes()
            for text in texts:
                if text.encode() in data:
                    found.setdefault(text, []).append(str(path.relative_to(folder)))
    return found


def wait_for_lance(node: ServerProcess, text: str) -> None:
    """Return when a file of the long-term store has a text."""
    deadline_s = perf_counter() + START_S_MAX
    while not find_texts(node.data / "lancedb", [text]):
        assert perf_counter() < deadline_s, node.log
        node.leave_alone()
