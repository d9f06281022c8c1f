"""Entry point of the node's child processes. Its arguments: MODULE:FUNCTION LEVEL FORM SOCKET...

Only the node ends it, by closing its end of the sockets. Signals that a terminal or a supervisor sends to all processes are left to
the node, which drains its requests first.
"""

import asyncio
import importlib
import logging
import os
import signal
import socket
import sys
from collections.abc import Callable, Coroutine, Sequence
from typing import Any

from engram.util import stack_dump


def main(target: str, level: str, form: str, *fds: str) -> None:
    """Run the function, a coroutine that takes the sockets; the process ends with it."""
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_IGN)
    stack_dump.enable()
    module, _, function = target.partition(":")
    logs = importlib.import_module(
        "engram.observability.logs"
    )  # from here on imports take long, and a signal must not end them
    logs.configure(level=level, form=form, stream=sys.stderr)
    run: Callable[[Sequence[socket.socket]], Coroutine[Any, Any, None]]
    run = getattr(importlib.import_module(module), function)
    sockets = [socket.socket(fileno=int(number)) for number in fds]
    with asyncio.Runner(loop_factory=_event_loop_factory()) as runner:
        runner.run(run(sockets))


def _event_loop_factory() -> Callable[[], asyncio.AbstractEventLoop]:
    try:
        factory: Callable[[], asyncio.AbstractEventLoop] = importlib.import_module("uvloop").new_event_loop
    except ImportError:  # it does not exist for Windows
        return asyncio.new_event_loop
    return factory


def run() -> None:
    """Run `main` with the arguments of the process, and end it."""
    code = 1
    try:
        main(*sys.argv[1:])
        code = 0
    except Exception as error:
        logging.getLogger("engram.processes").critical("an unforeseen error ends this process", exc_info=error)
    finally:
        sys.stderr.flush()
        os._exit(code)  # at once: threads may still run, but nobody needs their results
