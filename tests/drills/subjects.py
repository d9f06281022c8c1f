"""The data subjects that the drills make engram forget, and a search of files for their traces."""

import random
from pathlib import Path
from typing import Any

from tests.projections.index_files import dictionary_has_word, list_files

MESSAGES = 40


class Subject:
    """One person's messages, all of which contain a unique marker word."""

    def __init__(self, session_id: str, chance: random.Random) -> None:
        self.session_id = session_id
        # A word without repeats: it stays as it is in a file, also where texts are compressed.
        self.marker = f"{chance.getrandbits(128):032x}"

    def message(self, number: int) -> dict[str, Any]:
        return {"id": f"m{number}", "role": "user", "content": f"{self.marker} said number {number}"}


def find_marker_locations(folder: Path, marker: str) -> set[str]:
    """Return the top-level folders and files in `folder` that contain `marker`, also as a word of a full-text index."""
    locations = set()
    for path in list_files(folder):
        try:
            if path.is_file() and (marker.encode() in path.read_bytes() or dictionary_has_word(path, marker)):
                locations.add(path.relative_to(folder).parts[0])
        except FileNotFoundError:  # LanceDB has just removed it
            continue
    return locations
