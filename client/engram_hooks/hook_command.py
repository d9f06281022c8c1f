"""The hook's command line in a host's settings: how the program is written for the host's shell, and how it is found again."""

import ctypes
import re
import shlex
import shutil
import sys
from pathlib import Path, PureWindowsPath
from typing import Final, NamedTuple

PROGRAM: Final = "engram-hook"

WINDOWS_PATH_CHARACTERS_MAX: Final = 32_768

_WORD: Final = re.compile(r"""(?>&\s++)?+((?>'[^']*+'?|"[^"]*+"?|\\ |[^\s'"])++)""")
"""A word of any shell, with PowerShell's call operator."""

_PLAIN_PATH: Final = re.compile(r"[\w:/.~+-]++")


class FoundProgram(NamedTuple):
    """The hook's program in a command line, and what the user or the installer wrote around it."""

    before: str
    path: str
    after: str


def find_program(command: str) -> FoundProgram | None:
    """Return the hook's program, if the command runs it: also after variables or a wrapper, as in `ENGRAM_USER=ann engram-hook claude`."""
    for word in _WORD.finditer(command):
        path, after = _unquote(word[1]), command[word.end() :]
        is_run = word.start() == 0 or after.split()[:1] in (["claude"], ["codex"])
        if is_run and PureWindowsPath(path).name.lower().removesuffix(".exe") == PROGRAM:
            return FoundProgram(command[: word.start()], path, after)
    return None


def quote_program(program: Path, host: str) -> str:
    """Return the program as the host's shell needs it."""
    return _quote_for_windows(program, host) if sys.platform == "win32" else shlex.quote(str(program))


def _quote_for_windows(program: Path, host: str) -> str:
    """The shell may be Git Bash, PowerShell or cmd.exe. Only a path with forward slashes and without quotes suits all three."""
    for path in (program, _shorten(program.parent) / program.name):
        if _PLAIN_PATH.fullmatch(path.as_posix()):
            return path.as_posix()
    if Path(shutil.which(PROGRAM) or "") == program:
        return program.name
    return f'{"& " if host == "codex" else ""}"{program.as_posix()}"'  # for the usual shell of each


def _shorten(folder: Path) -> Path:
    """Return a folder by its short names, which have no spaces; unchanged on a volume that keeps none."""
    if sys.platform == "win32":
        buffer = ctypes.create_unicode_buffer(WINDOWS_PATH_CHARACTERS_MAX)
        if ctypes.windll.kernel32.GetShortPathNameW(str(folder), buffer, len(buffer)):
            return Path(buffer.value)
    return folder


def _unquote(word: str) -> str:
    if PureWindowsPath(bare := word.strip("'\"")).drive:
        return bare
    try:
        return "".join(shlex.split(word))
    except ValueError:
        return word
