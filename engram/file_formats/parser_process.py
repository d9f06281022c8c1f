"""Runs a parser on one file in a new child process, so that a crash or a runaway parser cannot harm the node.

The child reads the file from its standard input, and answers with a last line of JSON (`parsers.main`). A thread starts it and
talks to it: the event loop's own subprocesses would block the loop while they start, and differ between loops.
"""

import asyncio
import json
import logging
import os
import subprocess
import sys
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from engram.errors import NotReadyError, UnreadableFileError, UnsupportedFormatError
from engram.file_formats.detection import FileFormat, Parser
from engram.file_formats.plain_text import TextTooLargeError
from engram.file_formats.unread import UnreadKind
from engram.processes.failures import (
    clear_failure,
    count_failure,
    describe_exit,
    describe_start_error,
    is_killed,
    record_failure,
)
from engram.processes.spawn import start_python
from engram.util import system

_BOOTSTRAP_CODE: Final = (
    "import os, sys; sys.path[:] = sys.argv.pop(1).split(os.pathsep); "
    "from engram.file_formats.parsers.main import main; main(*sys.argv[1:])"
)

_INTERPRETER_VARIABLES: Final = ("LD_LIBRARY_PATH", "DYLD_LIBRARY_PATH", "PYTHONHOME", "SYSTEMROOT")
"""All that the child gets of the environment, which has the node's keys. Some installations of Python need these to start."""

_PACKAGE_PARENT: Final = Path(__file__).parents[2]

MEMORY_CHECK_S: Final = 0.05
"""How often a parser's memory is checked where the system does not limit it."""

_PROCESS_NAME: Final = "file parser"

_log = logging.getLogger(__name__)


class ParserLimits(NamedTuple):
    """What a parser may use for one file, and how much text it may return."""

    time_s: float
    memory_bytes: int
    text_bytes: int

    @property
    def memory_text(self) -> str:
        return f"{self.memory_bytes // 1024**2} MiB of memory"


class ParserMemoryError(UnreadableFileError):
    """A parser has run out of the memory that it was given, or has crashed as some libraries do then."""


class ExtractedText(NamedTuple):
    """The text of a file, the format that the file had, and what was not read."""

    text: str
    """Markdown or plain text in NFC. Its only control characters are line feeds, tabs and form feeds.
    If the file has pages, a form feed ends each of them, also an empty one; otherwise there is none."""
    format: FileFormat
    unread: Mapping[UnreadKind, int] = {}


async def run_parser(parser: Parser, suffix: str, data: bytes, limits: ParserLimits) -> ExtractedText:
    """Return the clean text of `data`. The process has ended when this returns, raises or is cancelled."""
    request = {"size_bytes": len(data), "suffix": suffix, **limits._asdict()}
    child = _ChildProcess()
    running = asyncio.get_running_loop().run_in_executor(None, child.run, parser, request, data, limits)
    try:
        async with asyncio.timeout(limits.time_s):
            while not running.done():
                if child.exceeds_memory(limits.memory_bytes):
                    raise ParserMemoryError(_describe_excess(limits.memory_text))
                await asyncio.wait([running], timeout=None if system.IS_LINUX else MEMORY_CHECK_S)
    except TimeoutError:
        raise UnreadableFileError(_describe_excess(f"{limits.time_s:g} seconds")) from None
    finally:
        child.kill()
        await asyncio.wait([running])
    try:
        exit_code, output = running.result()
    except OSError as error:
        reason = describe_start_error(error)
        record_failure(_PROCESS_NAME, reason)
        _log.error("a file parser cannot start; the next file tries again", extra={"error": str(error)})
        raise NotReadyError(f"the parser for this file {reason}; try again") from error
    if exit_code == 1:  # a traceback from before the file was looked at
        record_failure(_PROCESS_NAME, "has ended with exit code 1")
        raise RuntimeError(f"the parser did not start: {output[-2000:].decode(errors='replace')}")
    clear_failure(_PROCESS_NAME)
    if is_killed(exit_code):
        count_failure(_PROCESS_NAME)
        _log.warning("a file parser %s; the upload can be repeated", describe_exit(exit_code))
        raise NotReadyError(f"the parser for this file {describe_exit(exit_code)}; try again")
    return _parse_reply(exit_code, output, limits)


class _ChildProcess:
    """One run of a parser, which another thread can kill at any time, also before it has started."""

    def __init__(self) -> None:
        self._process: subprocess.Popen[bytes] | None = None
        self._is_killed = False

    def run(self, parser: Parser, request: object, data: bytes, limits: ParserLimits) -> tuple[int, bytes]:
        """Return the exit code and the output."""
        process = self._process = start_python(
            # No working directory on the path, no `site` and no warnings.
            [
                *(["-B"] if sys.dont_write_bytecode else []),
                "-P",
                "-S",
                "-Wignore",
                "-c",
                _BOOTSTRAP_CODE,
                _build_import_path(),
                parser,
            ],
            {name: os.environ[name] for name in _INTERPRETER_VARIABLES if name in os.environ},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
        )
        assert process.stdin is not None
        assert process.stdout is not None
        if self._is_killed:
            process.kill()
        with suppress(OSError):  # the child has ended early, and its exit code tells why
            process.stdin.write(json.dumps(request).encode() + b"\n")
            process.stdin.write(data)
            process.stdin.flush()
        # The input stays open until the answer has come: its end tells the child that the node has died.
        with process.stdout:
            output = process.stdout.read(2 * limits.text_bytes + 65_536)  # JSON at most doubles the text
        with suppress(OSError):
            process.stdin.close()
        return process.wait(), output

    def exceeds_memory(self, memory_bytes: int) -> bool:
        return self._process is not None and system.exceeds_memory(self._process.pid, memory_bytes)

    def kill(self) -> None:
        self._is_killed = True
        if self._process is not None:
            self._process.kill()


def _build_import_path() -> str:
    """Return this process's import path, without the working directory unless engram itself is imported from there."""
    folders = [folder for folder in map(Path, sys.path) if folder.is_absolute() and folder.exists()]
    kept = [folder for folder in folders if folder.samefile(_PACKAGE_PARENT) or not folder.samefile(os.curdir)]
    return os.pathsep.join(map(str, [*kept, _PACKAGE_PARENT]))


def _parse_reply(exit_code: int, output: bytes, limits: ParserLimits) -> ExtractedText:
    if exit_code != 0 and b"memory allocation of " in output:  # Rust aborts when it gets no memory
        raise ParserMemoryError(_describe_excess(limits.memory_text))
    if exit_code != 0:
        cause = f"the file is damaged, or needs more than {limits.memory_text}"
        raise ParserMemoryError(f"the parser crashed with exit code {exit_code}: {cause}")
    match json.loads(output.rpartition(b"\n")[2]):
        case ["text", text, file_format, unread]:
            return ExtractedText(text, file_format, unread)
        case ["too_large", size_bytes]:
            raise TextTooLargeError(size_bytes, limits.text_bytes)
        case ["unsupported", message]:
            raise UnsupportedFormatError(message)
        case ["unreadable", message]:
            raise UnreadableFileError(message)
        case _:
            raise ParserMemoryError(_describe_excess(limits.memory_text))


def _describe_excess(limit: str) -> str:
    return f"the parser needed more than {limit}, which is the limit"
