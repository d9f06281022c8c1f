"""Prints the stack traces of all threads to standard error, when the process crashes in a library, and at each SIGUSR1."""

import faulthandler
import signal
import sys
from threading import Thread


def enable() -> None:
    """Turn this on for the whole process. Call it before other threads start, as they inherit the signal mask."""
    faulthandler.enable()
    if sys.platform != "win32":  # it has no SIGUSR1

        def dump_at_each_signal() -> None:
            while True:
                signal.sigwait({signal.SIGUSR1})
                faulthandler.dump_traceback()

        # `faulthandler.register` reads the frames of running threads without the GIL, which can crash a healthy process.
        # A Python handler has the GIL, but waits while the main thread is blocked in a library. So a thread takes the signal,
        # and the handler is only for threads that do not have the mask.
        signal.signal(signal.SIGUSR1, lambda *_: faulthandler.dump_traceback())
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGUSR1})
        Thread(target=dump_at_each_signal, name="stack-dump", daemon=True).start()
