"""Signals that stop a process, or have it reload its files."""

import asyncio
import os
import signal
import sys
from collections.abc import Callable

from engram.util.system import STOP_SIGNALS


def handle_stop_signals(stop: Callable[[], object]) -> None:
    """Have the running event loop call `stop` at each of STOP_SIGNALS."""
    loop = asyncio.get_running_loop()
    if sys.platform == "win32":
        # If the loop's wake-up socket is busy, the loop wakes anyway.
        signal.set_wakeup_fd(signal.set_wakeup_fd(-1), warn_on_full_buffer=False)
        for number in STOP_SIGNALS:
            signal.signal(number, lambda *_: loop.is_closed() or loop.call_soon_threadsafe(stop))
    else:
        for number in STOP_SIGNALS:
            loop.add_signal_handler(number, stop)


def handle_sighup(*, stop: Callable[[], None], reload: Callable[[], None]) -> None:
    """Have the running event loop call `stop` if the terminal was closed in which this process was started, else `reload`.

    SIGHUP tells a service to reload its files, and a program that its terminal was closed. Windows has none.
    """
    if sys.platform != "win32":
        may_stop = has_terminal() and signal.getsignal(signal.SIGHUP) is not signal.SIG_IGN  # as `nohup` sets it
        asyncio.get_running_loop().add_signal_handler(
            signal.SIGHUP, lambda: stop() if may_stop and not has_terminal() else reload()
        )


def has_terminal() -> bool:
    """Return whether this process has a controlling terminal (tty(4))."""
    try:
        os.close(os.open("/dev/tty", os.O_RDONLY | getattr(os, "O_NOCTTY", 0)))
    except OSError:
        return False
    return True
