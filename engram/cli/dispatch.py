"""Parses the arguments, runs the command, and turns its errors into an exit code."""

import argparse
import asyncio
import os
import sqlite3
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from engram import __version__
from engram.cli.arguments import parser
from engram.cli.registry import COMMANDS, DONE, WRONG, exit_code
from engram.errors import ConfigError, EngramError, first_of
from engram.observability import logs
from engram.settings.config import Config
from engram.settings.environment import unquoted

new_event_loop: Callable[[], asyncio.AbstractEventLoop]
try:
    from uvloop import new_event_loop
except ImportError:  # it does not exist for Windows
    from asyncio import new_event_loop

INTERRUPTED = 130

DOTENV = Path(".env")

SQLITE_MIN = (3, 37, 0)
"""The first with STRICT tables. Python uses the system's SQLite, which can be older."""

ASKING = frozenset({"cluster", "key", "tenant"})
"""Commands that send requests to the node in the settings, unless `--url` names another."""

ASK_THE_NODE = "stop the node first, or name it with --url http://HOST:PORT"

IN_USE: Mapping[str, str] = {
    **dict.fromkeys(("backup", "verify", "check", "export", "import", "rebuild", "reembed", "diff"), ASK_THE_NODE),
    "serve": "stop that one first, or give this one a folder of its own with --data-dir",
    "clean-ids": "stop the node first",
    "log": "stop the node first; a running one lists its events at GET /events",
    "replay": "stop the node first, or take a backup of it (engram backup --url) and name that with --backup",
}
"""Advice for each command when a running node has locked the data folder."""


def main(argv: Sequence[str], on_loaded: Callable[[], None] = lambda: None) -> int:
    """Run the command that `argv` names and return the process's exit code; `on_loaded` is called when its modules are imported."""
    try:
        code = _parse_and_run(argv, on_loaded)
        sys.stdout.flush()
    except KeyboardInterrupt:
        _complain("stopped")
        return INTERRUPTED
    except BrokenPipeError:  # the reader of the output has closed it
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return DONE
    except EngramError as error:
        return _failed(error, argv)
    except BaseExceptionGroup as errors:
        return _failed(_first_of_ours(errors), argv)
    except OSError as error:  # standard output is on a full disk, for one
        _complain(str(error))
        return WRONG
    return code


def _parse_and_run(argv: Sequence[str], on_loaded: Callable[[], None]) -> int:
    try:
        arguments = parser(__version__).parse_args(argv)
    except SystemExit as stop:  # --help, --version, or arguments that make no sense: argparse has printed the reason
        return int(stop.code or 0)
    return _run(arguments, on_loaded)


def _run(arguments: argparse.Namespace, on_loaded: Callable[[], None]) -> int:
    _check_sqlite()
    is_node = arguments.command == "serve"
    config = Config.from_env(
        _environ(arguments),
        DOTENV,
        host=arguments.host if is_node else None,
        port=arguments.port if is_node else None,
    )
    level = config.log_level if is_node else "warning"
    logs.configure(level=level, form=config.log_format, stream=sys.stderr)
    _identify(arguments, config)
    before = os.umask(config.umask)  # for all files, those of libraries too; restored for the caller
    try:
        with asyncio.Runner(loop_factory=new_event_loop) as runner:
            command = COMMANDS[arguments.command](config, arguments)
            on_loaded()
            return runner.run(command)
    finally:
        os.umask(before)


def _identify(arguments: argparse.Namespace, config: Config) -> None:
    """Authenticate requests to a running node with the key of `--key-file` or ENGRAM_KEY, else with the operator's key of the settings."""
    path: Path | None = getattr(arguments, "key_file", None)
    key: str | None = unquoted(os.environ.get("ENGRAM_KEY", "")) if path is None else _key_in("--key-file", path)
    is_own = arguments.command in ASKING or getattr(arguments, "is_running", False)
    if not key and is_own and getattr(arguments, "url", "") is None:  # never send the operator's key to another node
        said = config.operator_key
        key = said.value if said.file is None else _key_in(f"{said.name}_FILE", said.file)
    if key and not (key.isascii() and key.isprintable()):
        raise ConfigError(f"{'ENGRAM_KEY' if path is None else path} does not contain a valid key")
    from engram.cli import node_client  # noqa: PLC0415 - it takes half a second, which `--help` need not wait for

    node_client.identify(key, getattr(arguments, "tenant", None))


def _key_in(said_by: str, path: Path) -> str:
    try:
        return path.read_text(encoding="utf-8").strip()
    except (OSError, UnicodeDecodeError) as error:
        raise ConfigError(f"{said_by} is {path}, which cannot be read: {error}") from None


def _check_sqlite() -> None:
    if sqlite3.sqlite_version_info < SQLITE_MIN:
        raise ConfigError(
            f"engram needs SQLite 3.37 or newer, and this Python ({sys.executable}) has {sqlite3.sqlite_version}: "
            "use another Python or a newer system"
        )


def _environ(arguments: argparse.Namespace) -> Mapping[str, str]:
    """Return the environment; `--data-dir` overrides its ENGRAM_DATA_DIR."""
    data_dir = getattr(arguments, "data_dir", None)
    return os.environ if data_dir is None else {**os.environ, "ENGRAM_DATA_DIR": data_dir}


def _failed(error: EngramError, argv: Sequence[str]) -> int:
    text = str(error)
    _complain(f"{text}: {IN_USE.get(argv[0], 'stop the node first')}" if "is locked" in text else text)
    return exit_code(error)


def _first_of_ours(errors: BaseExceptionGroup[BaseException]) -> EngramError:
    """Return the first error in a group. Any error that is not an EngramError is a bug: the group is raised again with its traceback."""
    ours, others = errors.split(EngramError)
    if ours is None or others is not None:
        raise errors
    error = first_of(ours)
    assert isinstance(error, EngramError)
    return error


def _complain(text: str) -> None:
    sys.stderr.write(f"engram: {text}\n")
