"""Shared memory: files without a name, so nothing is left of them when the last process ends."""

import os
import tempfile


def new_memory(size_bytes: int) -> int:
    """Return the descriptor of a new file of zeros."""
    if hasattr(os, "memfd_create"):
        number = os.memfd_create("engram")
    else:
        with tempfile.TemporaryFile() as file:
            number = os.dup(file.fileno())
    os.ftruncate(number, size_bytes)
    return number
