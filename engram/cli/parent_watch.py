"""Stops this process when its parent ends: that closes standard input, even if the parent is killed."""

import asyncio
import os
import shutil
import signal
import sys
from contextlib import suppress
from pathlib import Path
from threading import Event, Thread

from engram.errors import ConfigError

TEMPORARY_FOLDER_VARIABLE = "TEMPORARY_ENGRAM_FOLDER"
"""Set by `Engram.local()`. It does not have our prefix, so that earlier versions ignore it."""

_READ_BYTES = 4096


def stop_when_stdin_closes() -> Event:
    """Send SIGTERM to this process when its standard input ends, and return an event that is set then. Input is discarded.

    Raises:
        ConfigError: This process has no standard input.
    """
    if sys.stdin is None:
        raise ConfigError("--while-stdin needs a standard input, and this process was started without one")
    closed = Event()
    Thread(target=_terminate_at_eof, args=(sys.stdin.fileno(), closed), name="standard input", daemon=True).start()
    return closed


async def remove_temporary_folder(data_folder: Path) -> None:
    """Delete the data folder if the parent made it for this run alone: a parent that was killed cannot do that."""
    if os.environ.get(TEMPORARY_FOLDER_VARIABLE) == str(data_folder):
        await asyncio.to_thread(shutil.rmtree, data_folder, ignore_errors=True)


def _terminate_at_eof(descriptor: int, closed: Event) -> None:
    with suppress(OSError):  # one that cannot be read has ended
        while os.read(descriptor, _READ_BYTES):
            pass
    closed.set()
    os.kill(os.getpid(), signal.SIGTERM)
