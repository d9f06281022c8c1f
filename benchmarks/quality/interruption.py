"""Ctrl-C in a run that pays for calls: the first one lets the call under way finish, and the second stops at once."""

import os
import signal
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

STDERR = 2
POLL_S = 0.1


class Interruption:
    """Whether the user has asked to stop."""

    def __init__(self) -> None:
        self.is_requested = False

    def check(self) -> None:
        """Raise KeyboardInterrupt if so. Call it where stopping loses nothing."""
        if self.is_requested:
            raise KeyboardInterrupt

    def pause(self, wait_s: float) -> None:
        """Wait, and raise like `check` meanwhile."""
        until_s = time.perf_counter() + wait_s
        while not self.is_requested and time.perf_counter() < until_s:
            time.sleep(POLL_S)
        self.check()

    @contextmanager
    def defer(self) -> Iterator[None]:
        """Turn the first Ctrl-C into a request. Only the main thread gets signals."""
        if threading.current_thread() is not threading.main_thread():
            yield
            return
        previous = signal.signal(signal.SIGINT, self._handle_signal)
        try:
            yield
        finally:
            signal.signal(signal.SIGINT, previous)

    def _handle_signal(self, *_: object) -> None:
        self.check()
        self.is_requested = True
        # Not sys.stderr: the signal may have interrupted a write to it.
        os.write(STDERR, b"\nstopping when the calls under way are saved; Ctrl-C again stops at once and loses them\n")
