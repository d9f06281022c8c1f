"""When an upload is a new version of the stored file of its name, and not another file that has the same name.

A path can name its user, so clients send only a hash of it. The node compares hashes, and never computes one.
"""

from typing import Final

NO_PATH: Final = ""
"""The path hash of a version that was uploaded without one. None is that of a version from before 0.9, whose path is unknown."""


def is_same_path(stored_hash: str | None, uploaded_hash: str | None) -> bool:
    """Return whether an upload comes from the path of the stored version. An unknown path is taken for the first that is named."""
    return uploaded_hash is not None and stored_hash in {None, uploaded_hash}
