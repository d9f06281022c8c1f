"""Stops this process when its parent ends: that closes standard input, even if the parent is killed."""

import os
import signal
import sys
from contextlib import suppress
from threading import Thread

from engram.errors import ConfigError

_READ_BYTES = 4096


def stop_when_stdin_closes() -> None:
    """Send SIGTERM to this process when its standard input ends; input before that is discarded.

    Raises:
        ConfigError: This process has no standard input.
    """
    if sys.stdin is None:
        raise ConfigError("--while-stdin needs a standard input, and this process was started without one")
    Thread(target=_terminate_at_eof, args=(sys.stdin.fileno(),), name="standard input", daemon=True).start()


def _terminate_at_eof(descriptor: int) -> None:
    with suppress(OSError):  # one that cannot be read has ended
        while os.read(descriptor, _READ_BYTES):
            pass
    os.kill(os.getpid(), signal.SIGTERM)
