"""`python -m engram` and the console script `engram`."""

import logging
import os
import signal
import sys
import traceback
from types import FrameType

from engram.util import stack_dump
from engram.util.allocator import tune_garbage_collector

STOPPED = 0
INTERRUPTED = 130


def main() -> None:
    """Run the command line with the process's own arguments and end the process with its code.

    It does not wait for threads: our data is on the disk by now, and a library that is still importing or merging something
    would only delay the exit.
    """
    try:
        signal.signal(signal.SIGINT, _leave)
        if sys.argv[1:2] == ["serve"]:  # serve handles SIGTERM once its loop runs; other commands keep the default
            signal.signal(signal.SIGTERM, _leave)
            stack_dump.enable()
        from engram.cli import main as run  # noqa: PLC0415 - a signal may arrive during this slow import

        code = run(sys.argv[1:], _begin)
    except BaseException:  # noqa: BLE001 - the last boundary: a bug is shown, and must not leave a process hanging
        traceback.print_exc()
        code = 1
    logging.shutdown()
    sys.stderr.flush()  # the command flushes standard output, as it handles a closed pipe
    os._exit(code)


def _begin() -> None:
    """Restore the default SIGINT handler and tune the garbage collector, once the command is imported (about a second)."""
    signal.signal(signal.SIGINT, signal.default_int_handler)
    tune_garbage_collector()


def _leave(number: int, _frame: FrameType | None) -> None:
    """Exit at once: no work has started, and no file is open yet."""
    os._exit(STOPPED if number == signal.SIGTERM else INTERRUPTED)


if __name__ == "__main__":
    main()
