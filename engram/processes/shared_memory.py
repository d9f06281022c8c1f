"""Shared memory: files without a name, so nothing is left of them when the last process ends."""

import os
import tempfile


def create_shared_memory(size_bytes: int) -> int:
    """Return the descriptor of a new file of zeros."""
    fd: int
    if hasattr(os, "memfd_create"):
        fd = os.memfd_create("engram")
    else:
        with tempfile.TemporaryFile() as file:
            fd = os.dup(file.fileno())
    os.ftruncate(fd, size_bytes)
    return fd
