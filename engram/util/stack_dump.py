"""Prints the stack traces of all threads to standard error, when the process crashes in a library, and at each SIGUSR1."""

import faulthandler
import signal


def enable() -> None:
    """Turn this on for the whole process."""
    faulthandler.enable()
    if hasattr(signal, "SIGUSR1"):  # Windows has none
        faulthandler.register(signal.SIGUSR1)
