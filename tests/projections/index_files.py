"""A search for a word in the files of a full-text index, whether or not a table still refers to them.

Searching their bytes would find nothing: the dictionary is a compressed finite state transducer, of the Rust crate `fst`.
"""

import os
from pathlib import Path

import lance
from lance.file import LanceFileReader

COMMON_BYTES = b"te/oasripcnw.hlm-du012g=:bf3y5&_4v9678k%?xCDASFIBEjPTzRNM+LOqHG"
"""A state with one transition is a single byte, which has the position of its input among these."""

SHARED_CHARACTERS = 6
"""At each end of a word, states may be shared with other words, or changed by stemming."""


def dictionary_has_word(path: Path, word: str) -> bool:
    """Return whether `path` is the dictionary of an index and has `word`, which is long and like no other."""
    middle = word.lower().encode()[SHARED_CHARACTERS:-SHARED_CHARACTERS]
    if not path.name.endswith("tokens.lance") or len(middle) < SHARED_CHARACTERS or set(middle) - set(COMMON_BYTES):
        return False
    states = bytes(0xC1 + COMMON_BYTES.index(byte) for byte in reversed(middle))
    try:
        dictionaries = LanceFileReader(str(path)).read_all().to_table()["_token_fst_bytes"].to_pylist()
    except OSError, ValueError:
        if path.exists():
            raise
        return False  # the node has just removed it
    return any(states in dictionary for dictionary in dictionaries)


def list_files(folder: Path) -> list[Path]:
    """Return the files below `folder`. Unlike `rglob`, it does not fail if the node removes the folder of an index meanwhile."""
    return [Path(parent, name) for parent, _, names in os.walk(folder) for name in names]


def index_files_with(folder: Path, word: str) -> list[Path]:
    """Return the dictionaries below `folder` that have `word`."""
    return [path for path in list_files(folder) if dictionary_has_word(path, word)]


def list_committed_segments(table: Path) -> list[Path]:
    """Return the folders of the index segments that the latest version of a table has; none before the table exists."""
    if not any(table.glob("_versions/*.manifest")):
        return []
    indexes = lance.dataset(str(table)).describe_indices()
    return [table / "_indices" / segment.uuid for index in indexes for segment in index.segments]
