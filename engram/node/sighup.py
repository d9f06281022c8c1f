"""SIGHUP: tells a service to reload its files, and a program in a terminal that the terminal was closed."""

import asyncio
import os
import signal
from collections.abc import Callable


class SighupHandler:
    """Handles SIGHUP for this process."""

    def __init__(self, stop: Callable[[], None]) -> None:
        """`stop` is called when the terminal was closed in which this process was started."""
        self.on_reload: Callable[[], None] = lambda: None
        """Called at each SIGHUP that does not stop the process."""
        self._stop = stop
        self._may_stop = has_terminal() and signal.getsignal(signal.SIGHUP) is not signal.SIG_IGN  # as `nohup` sets it
        asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, self._handle_signal)

    def _handle_signal(self) -> None:
        if self._may_stop and not has_terminal():
            self._stop()
        else:
            self.on_reload()


def has_terminal() -> bool:
    """Return whether this process has a controlling terminal (tty(4))."""
    try:
        os.close(os.open("/dev/tty", os.O_RDONLY | os.O_NOCTTY))
    except OSError:
        return False
    return True
