"""Entry point of the process that `forks` starts. Its arguments: TARGET PRELOAD ARGUMENTS COUNT LEVEL FORM SOCKET...

It writes the ids of its forks to the first socket. Each fork gets an equal share of the others, and goes on as `child`.
"""

import gc
import importlib
import logging
import os
import pkgutil
import signal
import sys
from collections.abc import Sequence
from pathlib import Path

from engram.processes import child
from engram.util import system
from engram.util.allocator import configure_malloc, trim_memory

assert sys.platform == "linux"

_log = logging.getLogger(__name__)


def main(target: str, preload: str, arguments: str, count: str, level: str, form: str, *fds: str) -> None:
    """Load and fork; in each fork, run `target`."""
    system.ignore_stop_signals()
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGUSR1})  # `stack_dump` needs a thread
    system.use_utf8_output()
    configure_malloc()
    importlib.import_module("engram.observability.logs").configure(level=level, form=form, stream=sys.stderr)
    pkgutil.resolve_name(preload)(*arguments.split())
    if len(list(Path("/proc/self/task").iterdir())) > 1:  # in a fork, its locks would never be released
        _log.info("cannot fork: a library has started a thread, as numpy does if OPENBLAS_NUM_THREADS is above 1")
        return
    gc.freeze()  # a collection writes to each object, which would copy its page
    trim_memory()
    if own_fds := _fork(int(count), fds):
        child.main(target, level, form, *own_fds)


def _fork(count: int, fds: Sequence[str]) -> Sequence[str]:
    """In each fork, return its sockets; in this process, none."""
    report_fd, *shared_fds = fds
    share = len(shared_fds) // count
    for first in range(0, len(shared_fds), share):
        pid = os.fork()
        if pid == 0:
            own_fds = shared_fds[first : first + share]
            for fd in set(fds) - set(own_fds):  # or the node would not notice the end of another fork
                os.close(int(fd))
            return own_fds
        try:
            os.write(int(report_fd), b"%d " % pid)
        except BrokenPipeError:  # the node has ended
            break
    return ()


def run() -> None:
    """Run `main` with the arguments of the process, and end it."""
    child.run(main)
