"""Installs engram for Windows under Wine, and runs programs there.

Python comes from conda-forge, and the libraries are the wheels for Windows of the pinned versions. Both stay in `.venv/wine`.
`WINE_PYTHON=3.15` chooses another version of Python.
"""

import os
import pty
import re
import select
import shutil
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Self

from tests.server_process import PROJECT

PYTHON_VERSION = os.environ.get("WINE_PYTHON", "3.14")

USER_FOLDER = "Zoë 李 Lee"
"""Has a space, a letter of the legacy code page, and one outside it."""

ROOT = PROJECT / ".venv" / "wine" / PYTHON_VERSION
BASE_PYTHON = ROOT / "python"
ENVIRONMENT = ROOT / USER_FOLDER / "env"
SCRIPTS = ENVIRONMENT / "Scripts"
UV = PROJECT / ".venv" / "release" / "bin" / "uv"

WINE_ENVIRON = {
    "PATH": os.defpath,
    "LANG": "C.UTF-8",
    "WINEPREFIX": str(ROOT / "prefix"),
    "WINEDEBUG": "-all",
    "WINEDLLOVERRIDES": "mscoree=;mshtml=;winemenubuilder.exe=",  # no Mono, no Gecko, and no entries in the user's menus
}

PROGRAMS = {
    "wine": "apt install wine wine64",
    "x86_64-w64-mingw32-ld": "apt install binutils-mingw-w64-x86-64",
    "micromamba": "see mamba.readthedocs.io",
}

RUN_S_MAX = 300

CTRL_C = b"\x03"


def find_missing_programs() -> list[str]:
    """Return the programs that this machine lacks, each with the way to get it."""
    missing = [f"{name} ({way})" for name, way in PROGRAMS.items() if not shutil.which(name)]
    return missing if UV.exists() else [*missing, "uv (make wine-drills)"]


@cache
def find_wine_command() -> tuple[str, ...]:
    """Return the command that runs Wine without address randomization, unless a container forbids that.

    Debian's Wine does not reserve the fixed addresses of Windows. When a randomized heap covers one, the process fails to start.
    """
    prefix = ("setarch", "--addr-no-randomize")
    allowed = subprocess.run([*prefix, "true"], capture_output=True, check=False).returncode == 0
    return (*prefix, "wine") if allowed else ("wine",)


def to_windows(path: Path) -> str:
    return f"Z:{path}".replace("/", "\\")


class Windows:
    """A user of Windows, with engram installed in a virtual environment."""

    def __init__(self, home: Path) -> None:
        self.home = home
        home.mkdir(parents=True, exist_ok=True)
        self.environ = {
            **WINE_ENVIRON,
            "HOME": str(home),
            "XDG_DATA_HOME": to_windows(home / ".local" / "share"),
            "CLAUDE_CONFIG_DIR": to_windows(home / ".claude"),
            "CODEX_HOME": to_windows(home / ".codex"),
        }
        self._processes: list[subprocess.Popen[str]] = []

    def start(self, program: str, *arguments: str, errors=subprocess.PIPE, **environ: str) -> subprocess.Popen[str]:
        """Start a program of the environment, or of Windows, with pipes for its streams."""
        path = SCRIPTS / f"{program}.exe"
        process = subprocess.Popen(
            [*find_wine_command(), path if path.exists() else program, *arguments],
            cwd=self.home,
            env=self.environ | environ,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=errors,
            encoding="utf-8",
            errors="replace",
            start_new_session=True,
        )
        self._processes.append(process)
        return process

    def run(self, program: str, *arguments: str, text: str = "", **environ: str) -> subprocess.CompletedProcess[str]:
        # Wine gives its standard error to all descendants, so the hooks' node keeps that pipe open: its end is not awaited.
        (reader, writer), errors = os.pipe(), []
        process = self.start(program, *arguments, errors=writer, **environ)
        os.close(writer)
        thread = threading.Thread(target=_collect_lines, args=(reader, errors), daemon=True)
        thread.start()
        output, _ = process.communicate(text, RUN_S_MAX)
        thread.join(1)
        return subprocess.CompletedProcess(process.args, process.returncode, output, "".join(errors))

    def check(self, program: str, *arguments: str, text: str = "", **environ: str) -> str:
        """Run a program that must succeed, and return its output."""
        result = self.run(program, *arguments, text=text, **environ)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    def run_python(self, code: str) -> str:
        """Run a program that must succeed without a warning, and return its output."""
        result = self.run("python", "-W", "error", "-c", code, PYTHONIOENCODING="utf-8")
        assert (result.returncode, result.stderr) == (0, ""), result.stdout + result.stderr
        return result.stdout

    def close(self) -> None:
        for process in self._processes:
            with process:
                process.kill()


def _collect_lines(descriptor: int, lines: list[str]) -> None:
    with os.fdopen(descriptor, encoding="utf-8", errors="replace") as pipe:
        lines.extend(pipe)


class Terminal:
    """A program of the environment in a terminal, which Wine turns into a console."""

    def __init__(self, windows: Windows, program: str, *arguments: str) -> None:
        self.output = ""
        self._keyboard, device = pty.openpty()
        self.process = subprocess.Popen(
            ["setsid", "--ctty", *find_wine_command(), SCRIPTS / f"{program}.exe", *arguments],
            cwd=windows.home,
            env=windows.environ,
            stdin=device,
            stdout=device,
            stderr=device,
        )
        os.close(device)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        with self.process:
            self.process.kill()
        os.close(self._keyboard)

    def type(self, keys: bytes) -> None:
        os.write(self._keyboard, keys)

    def wait_for(self, word: str) -> None:
        while word not in self.output:
            assert select.select([self._keyboard], [], [], RUN_S_MAX)[0], self.output
            self.output += os.read(self._keyboard, 4096).decode(errors="replace")


@contextmanager
def run_wine() -> Iterator[None]:
    """Install what is missing and this checkout's code, and keep Wine's server running: else each program would wait for a new one."""
    (ROOT / "prefix").mkdir(parents=True, exist_ok=True)
    _run_quietly("wineserver", "--persistent")
    try:
        _run_quietly(*find_wine_command(), "wineboot")
        if not (ROOT / "ready").exists():
            _install_python()
            _create_environment()
            (ROOT / "ready").touch()
        _install_libraries()
        _install_engram()
        with _open_desktop():
            yield
    finally:
        _run_quietly("wineserver", "--kill")


def _open_desktop() -> subprocess.Popen[bytes]:
    """Keep Wine's desktop running. Else the PDF parser would start it, and it would hold the parser's pipe open."""
    code = "import ctypes, sys; ctypes.windll.user32.GetDesktopWindow(); sys.stdin.read()"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    command = [*find_wine_command(), BASE_PYTHON / "python.exe", "-c", code]
    return subprocess.Popen(command, env=WINE_ENVIRON, **pipes)


def _run_quietly(*command: str | Path) -> None:
    """Run a command without pipes, which Wine's background processes would keep open."""
    subprocess.run(command, env=WINE_ENVIRON, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, check=False)


def _install_python() -> None:
    """Install Python for Windows, and close the gaps of Wine 8 that it and the libraries meet."""
    shutil.rmtree(BASE_PYTHON, ignore_errors=True)
    source = ["--platform", "win-64", "--override-channels", "-c", "conda-forge", f"python={PYTHON_VERSION}"]
    subprocess.run(["micromamba", "create", "--yes", "--quiet", "--prefix", BASE_PYTHON, *source], check=True)
    (BASE_PYTHON / "DLLs" / "_wmi.pyd").unlink(missing_ok=True)  # it crashes
    # Rust's standard library takes random numbers from a DLL that Wine lacks; an older one has the same function.
    exports = ROOT / "bcryptprimitives.def"
    exports.write_text("LIBRARY bcryptprimitives.dll\nEXPORTS\nProcessPrng = advapi32.SystemFunction036\n")
    library = ROOT / "prefix" / "drive_c" / "windows" / "system32" / "bcryptprimitives.dll"
    subprocess.run(["x86_64-w64-mingw32-as", "-o", ROOT / "empty.o"], input=b"", check=True)
    subprocess.run(
        ["x86_64-w64-mingw32-ld", "--dll", "--entry=0", "-o", library, exports, ROOT / "empty.o"], check=True
    )
    # numpy needs functions that Wine's C library lacks. In the registry, as the node's children get few variables.
    overrides = r"HKCU\Software\Wine\DllOverrides"
    _run_quietly(*find_wine_command(), "reg", "add", overrides, "/v", "ucrtbase", "/d", "native,builtin", "/f")


def _create_environment() -> None:
    shutil.rmtree(ENVIRONMENT, ignore_errors=True)
    code = f"import _winapi, venv; vars(_winapi).pop('CopyFile2', 0); venv.create({to_windows(ENVIRONMENT)!r})"
    Windows(ROOT).check(str(BASE_PYTHON / "python.exe"), "-c", code)


def _install_libraries() -> None:
    pins = (PROJECT / "requirements" / "dev.txt").read_text()
    (ROOT / "pins.txt").write_text("\n".join(re.findall(r"^[\w.-]+==[^\\\n]+", pins, re.MULTILINE)))
    platform = ["--python-platform", "x86_64-pc-windows-msvc", "--python-version", PYTHON_VERSION]
    projects = ["-r", PROJECT / "pyproject.toml", "-r", PROJECT / "client" / "pyproject.toml", "mcp", "pip"]
    target = ["--target", ENVIRONMENT / "Lib" / "site-packages", "--python", sys.executable]
    subprocess.run(
        [UV, "pip", "install", "--quiet", *platform, *target, "-c", ROOT / "pins.txt", *projects], check=True
    )


def _install_engram() -> None:
    """Install the wheels with the pip of Windows, which makes their programs, and checks that no dependency is missing there."""
    shutil.copy(Path(__file__).with_name("wine_sitecustomize.py"), ENVIRONMENT / "Lib/site-packages/sitecustomize.py")
    with tempfile.TemporaryDirectory() as folder:
        for project in (PROJECT, PROJECT / "client"):
            command = [sys.executable, "-m", "hatchling", "build", "--target", "wheel", "--directory", folder]
            subprocess.run(command, cwd=project, check=True, capture_output=True)
        wheels = [to_windows(wheel) for wheel in Path(folder).iterdir()]
        windows = Windows(Path(folder))
        windows.check("python", "-m", "pip", "install", "--no-index", "--no-deps", "--force-reinstall", *wheels)
        windows.check("python", "-m", "pip", "check")
