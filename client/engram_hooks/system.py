"""Locks, files, output and child processes, as far as they differ between Windows and other systems."""

import io
import os
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final, TypeVar

if sys.platform == "win32":
    import ctypes
    import msvcrt
else:
    import fcntl  # noqa: TID251

HAS_SIGNALS: Final = sys.platform != "win32"
"""Whether a signal can ask another process to stop. On Windows it would kill."""

DETACHED: Final[dict[str, Any]] = (
    {"start_new_session": True} if HAS_SIGNALS else {"creationflags": 0x08000000}  # CREATE_NO_WINDOW
)
"""Options of `Popen` for a child that does not get the terminal's Ctrl-C."""

RETRY_PAUSES_S: Final = (0.01, 0.02, 0.05, 0.1, 0.2) if sys.platform == "win32" else ()

Result = TypeVar("Result")


def retry_while_in_use(action: Callable[[], Result]) -> Result:
    """Call `action`, and on Windows try again briefly: it cannot replace or delete a file that another hook or a virus scanner reads."""
    for pause_s in RETRY_PAUSES_S:
        try:
            return action()
        except PermissionError:
            time.sleep(pause_s)
    return action()


def open_locked(path: Path) -> int | None:
    """Open a file for appending, with a lock that a child inherits with the descriptor; None if another process holds it."""
    if sys.platform == "win32":  # a lock is not inherited there, but the sole right to write is
        generic_write, share_read, open_always, sharing_violation = 0x40000000, 1, 4, 32
        create_file = ctypes.WinDLL("kernel32", use_last_error=True).CreateFileW
        create_file.restype = ctypes.c_ssize_t
        handle = create_file(str(path), generic_write, share_read, None, open_always, 0, None)
        if handle == -1 and ctypes.get_last_error() != sharing_violation:
            raise ctypes.WinError(ctypes.get_last_error())
        descriptor = None if handle == -1 else msvcrt.open_osfhandle(handle, os.O_APPEND)
    else:
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            os.close(descriptor)
            return None
    return descriptor


def use_utf8_output() -> None:
    """Write UTF-8 to standard output and error on Windows, where a pipe or a file would get a legacy code page."""
    if sys.platform == "win32":
        for stream in (sys.stdout, sys.stderr):
            if isinstance(stream, io.TextIOWrapper):
                stream.reconfigure(encoding="utf-8", errors=stream.errors)
