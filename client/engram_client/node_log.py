"""Reads a local node's log, and passes its lines on to the program's own logging."""

import json
import logging
import threading
from collections import deque
from typing import IO, Final

LINES_KEPT_MAX: Final = 100
"""How many lines are kept while the node starts."""

TAIL_LINES: Final = 15
WARNINGS_REMEMBERED_MAX: Final = 1_000
DRAIN_S_MAX: Final = 2.0
"""How long to wait for the last lines: a child process of a killed node can keep the pipe open."""

LOCKED_FIELD: Final = "folder_locked"
"""True in the last line of a node that ends because another one uses its folder."""

LOCKED_TEXT: Final = " is locked: another engram uses this data folder"
"""The only sign of that with `LOG_FORMAT=pretty`."""

_log = logging.getLogger("engram_client")


class NodeLog:
    """Reads a pipe in a thread. Lines are held back until `forward`, as those of a node that does not start belong in an exception."""

    def __init__(self, pipe: IO[bytes]) -> None:
        self.reports_locked_folder = False
        """Whether the node has ended because another one uses its folder; known after `drain`."""
        self._lock = threading.Lock()
        self._held: deque[tuple[int, str, str]] = deque(maxlen=LINES_KEPT_MAX)
        self._is_forwarding = False
        self._seen_warnings: set[str] = set()
        self._thread = threading.Thread(target=self._read, args=(pipe,), name="engram-node-log", daemon=True)
        self._thread.start()

    def forward(self) -> None:
        """Log the lines so far and all later ones; a warning that repeats is logged once."""
        with self._lock:
            self._is_forwarding = True
            while self._held:
                self._emit(*self._held.popleft())

    def drain(self) -> str:
        """Wait for the end of the log, and return the last lines that were held back."""
        if threading.current_thread() is not self._thread:  # the garbage collector can stop a node in any thread
            self._thread.join(DRAIN_S_MAX)
        return "\n".join(message + details for _, message, details in list(self._held)[-TAIL_LINES:])

    def _read(self, pipe: IO[bytes]) -> None:
        with pipe:
            for line in pipe:
                level, message, fields = _parse_line(line.decode(errors="replace").rstrip())
                self.reports_locked_folder |= bool(fields.get(LOCKED_FIELD, LOCKED_TEXT in message))
                entry = level, message, "".join(f" {name}={value}" for name, value in fields.items())
                with self._lock:
                    if self._is_forwarding:
                        self._emit(*entry)
                    else:
                        self._held.append(entry)

    def _emit(self, level: int, message: str, details: str) -> None:
        if level >= logging.WARNING:
            if message in self._seen_warnings:
                return
            if len(self._seen_warnings) >= WARNINGS_REMEMBERED_MAX:
                self._seen_warnings.clear()
            self._seen_warnings.add(message)
        _log.log(level, "local node: %s%s", message, details)


def _parse_line(line: str) -> tuple[int, str, dict[str, object]]:
    """Return a line's level, its message, and its other fields. A line that is not the node's JSON counts as a warning."""
    try:
        fields = json.loads(line)
        level, message = logging.getLevelNamesMapping()[fields.pop("level").upper()], str(fields.pop("message"))
    except (ValueError, KeyError, AttributeError, TypeError):
        return logging.WARNING, line, {}
    return level, message, {name: value for name, value in fields.items() if name not in {"time", "logger"}}
