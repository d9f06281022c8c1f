"""engram: a memory service for LLM agents, event-sourced on a replicated log."""

import os
from typing import TYPE_CHECKING, Never

__version__ = "0.9.0"

# Read when numpy is imported, so it must be set before: a session's vectors are too few for a second thread, and on
# busy cores waiting for one makes a search six times slower.
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")

# gRPC's C core writes to stderr by itself, about every connection that ends.
os.environ.setdefault("GRPC_VERBOSITY", "ERROR")

# Its new event engine passes each message through several threads, which makes the writes of a cluster cost more.
os.environ.setdefault("GRPC_EXPERIMENTS", "-event_engine_client")

# The client of the model hub would send telemetry once a day, even for a stored model, and write progress bars into the log.
os.environ.setdefault("HF_HUB_DISABLE_TELEMETRY", "1")
os.environ.setdefault("HF_HUB_DISABLE_PROGRESS_BARS", "1")
os.environ.setdefault("HF_HUB_DISABLE_SYMLINKS_WARNING", "1")  # on Windows it copies instead, which is fine

if not TYPE_CHECKING:  # type checkers would accept any attribute

    def __getattr__(name: str) -> Never:
        """Name the right module to those who look for the client here: `from` hides the text of an AttributeError."""
        if name in {"Engram", "AsyncEngram"}:
            raise ImportError(f"`engram` is the server; for the client write: from engram_client import {name}")
        if name in {"Memory", "AsyncMemory", "MemoryClient", "AsyncMemoryClient"}:
            raise ImportError(
                f"`engram` is the server; for mem0's interface write: from engram_client.mem0 import {name}"
            )
        raise AttributeError(f"module 'engram' has no attribute {name!r}")
