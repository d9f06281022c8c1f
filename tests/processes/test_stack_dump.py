"""SIGUSR1 prints the stacks and never harms the process; an abort prints them, too."""

import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from tests.server_process import PROJECT

BUSY = """
def keep_importing():
    while True:
        import email.mime.text, xml.dom.minidom
        for name in [name for name in sys.modules if name.startswith(("email", "xml"))]:
            del sys.modules[name]
threading.Thread(target=keep_importing, daemon=True).start()
"""


@contextmanager
def start_waiting_process(setup: str, wait: str) -> Iterator[subprocess.Popen[str]]:
    script = f"""
import ctypes, os, sys, threading
from engram.processes import stack_dump
stack_dump.enable()
{setup}
def wait_forever():
    os.write(2, b"ready\\n")
    {wait}
wait_forever()
"""
    with subprocess.Popen([sys.executable, "-c", script], cwd=PROJECT, stderr=subprocess.PIPE, text=True) as process:
        try:
            assert process.stderr.readline() == "ready\n"
            yield process
        finally:
            process.kill()


def dumps_main_thread(process: subprocess.Popen[str]) -> bool:
    process.send_signal(signal.SIGUSR1)
    return any("in wait_forever" in line for line in process.stderr)


@pytest.mark.slow
def test_signal_does_not_crash_a_process_whose_threads_are_running() -> None:
    with start_waiting_process(BUSY, "threading.Event().wait()") as process:
        assert all(dumps_main_thread(process) for _ in range(100))


def test_signal_dumps_a_main_thread_that_is_blocked_in_a_library() -> None:
    lock = "libc, mutex = ctypes.CDLL(None), ctypes.create_string_buffer(128); libc.pthread_mutex_init(mutex, None)"

    with start_waiting_process(lock, "libc.pthread_mutex_lock(mutex); libc.pthread_mutex_lock(mutex)") as process:
        assert all(dumps_main_thread(process) for _ in range(10))


def test_abort_prints_the_stacks_and_ends_the_process() -> None:
    with start_waiting_process("", "ctypes.PyDLL(None).abort()") as process:  # with the GIL: no other thread runs
        output, code = process.stderr.read(), process.wait()

    assert code == -signal.SIGABRT
    assert "Fatal Python error: Aborted" in output
    assert "in wait_forever" in output
