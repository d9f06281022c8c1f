"""Reads settings from the environment and the file `.env`, and collects all problems with them.

People write values as for a shell, though no shell may read them: with `~` and `$HOME`, and with quotation marks, which
`docker run --env-file` keeps. So they are interpreted here as a shell would do it.
"""

import codecs
import difflib
import os
import re
from collections.abc import Iterable, Iterator, Mapping, MutableMapping
from io import StringIO
from pathlib import Path
from typing import Any, Final

from dotenv.parser import Binding, parse_stream

from engram.errors import ConfigError
from engram.settings.catalog import CLIENT_NAMES, COMMON_WRONG_NAMES, ENGRAM_PREFIX, OLD_NAMES, SETTINGS, Setting
from engram.settings.parsers import EXPECTED_PATH_MESSAGE

TYPO_SIMILARITY_MIN = 0.85
"""How close a name in `.env` must be to one of ours before it is taken for a typo: 1 is equal."""

FOLDER_KEY_VARIABLE: Final = "FOLDER_ENGRAM_KEY"
"""No setting: a program that starts a node passes its key in this."""

GIVEN_NAMES_VARIABLE: Final = "SETTINGS_GIVEN"
"""Variable with the names, separated by commas, that an app set for the node that it starts. A typo in one of them is an error."""

LIBRARY_PREFIXES: Final = ("HF_", "AWS_", "AZURE_", "GOOGLE_", "OTEL_RESOURCE_ATTRIBUTES")
"""Beginnings of the names that libraries read from the process's environment: the model hub's client, LanceDB, OpenTelemetry."""

QUOTES: Final = {'"': '"', "'": "'", "\u201c": "\u201d", "\u2018": "\u2019", "\u201e": "\u201c", "\u00ab": "\u00bb"}
"""Opening quotation marks around a value, and their closing ones: plain and typographic."""

SERVICE_LINK_NAME: Final = re.compile(
    r"(?=\w+\Z)ENGRAM(_\w+)?_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR|((PORT_)?(START|END))))?|ENV_\w+)"
)
"""Names that Kubernetes adds to every container for a Service whose own name begins with `engram`, and Docker for a link."""

SERVICE_LINK_ASSIGNMENT: Final = re.compile(r"ENGRAM(_\w+)?_PORT=(tcp|udp|sctp)://.*|ENGRAM(_\w+)?_NAME=/.[^/]*/.+")
"""Names from Kubernetes and Docker that only their value distinguishes from a mistyped setting."""

VARIABLE: Final = re.compile(r"\$(?:\{(\w+)\}|(\w+))")

INVALID_PATH_PATTERNS: Final = (
    (re.compile(r"[\x00-\x1f\x7f]"), "it has a control character in it; a \\ in double quotes makes some"),
    (re.compile(r" #"), "it has a comment after it"),
    (re.compile(r"%\w+%"), "variables are written as in ${HOME}"),
    (re.compile(r"[$`]"), "it is not expanded by a shell: only ~, $NAME and ${NAME} are supported"),
    *(
        [
            (re.compile(r"\\"), "folders are separated by / on this system"),
            (re.compile(r"^[A-Za-z]:"), EXPECTED_PATH_MESSAGE),
        ]
        if os.sep == "/"
        else []
    ),
)
"""Patterns that show that a value is no literal path, each with its error message."""


class EnvironmentReader:
    """Reads settings one at a time, and collects the problems and warnings."""

    def __init__(self, environ: Mapping[str, str], dotenv: Path | None) -> None:
        self.problems: list[str] = []
        self.warnings: list[str] = []
        self.is_started_by_app = GIVEN_NAMES_VARIABLE in environ
        self.folder_key = environ.get(FOLDER_KEY_VARIABLE) or None
        self.given_names = tuple(name for name in environ.get(GIVEN_NAMES_VARIABLE, "").split(",") if name)
        """The names that the app passed to the node."""
        self._dotenv, self._dotenv_values = dotenv, self._read_dotenv(dotenv)
        self._raw_values = {**self._dotenv_values, **{name: value for name, value in environ.items() if value}}
        self._ignored_names: set[str] = set()
        self._values = {name: value for name, raw in self._raw_values.items() if (value := strip_quotes(raw))}

    def get[T](self, setting: Setting[T]) -> T:
        """Return the value of `setting`; its default when it is unset or wrong."""
        try:
            return self._parse(setting)
        except ValueError as error:
            self.add_problem(str(error))
            return setting.default

    def _parse[T](self, setting: Setting[T]) -> T:
        """Return the value of `setting`, or its default. Raises ValueError with the whole problem."""
        name = setting.name
        if setting.old_name and name not in self._values and setting.old_name in self._values:
            name = setting.old_name
        if name not in self._values:
            return setting.default
        value = self._values[name]
        try:
            if value[0] in QUOTES or value[-1] in QUOTES.values():
                raise ValueError("it has a quotation mark at one end only")  # noqa: TRY301 - as `parse` does
            return setting.parse(self._resolve_path(name) if setting.is_path else value)
        except ValueError as error:
            description = "is malformed (its value is not shown)" if setting.secret else f"is {value!r}"
            raise ValueError(f"{name} {description}: {error}") from None

    def is_set[T](self, setting: Setting[T]) -> bool:
        """Return whether it is set."""
        return setting.name in self._values

    def update(self, values: Mapping[str, str]) -> None:
        """Set variables."""
        self._values.update(values)
        self._raw_values.update(values)

    def ignore(self, *names: str) -> None:
        """Treat variables as unset, unless the app passed them."""
        for name in set(names).difference(self.given_names):
            self._ignored_names.add(name)
            self._values.pop(name, None)

    def ignore_if_malformed(self, *settings: Setting[Any]) -> None:
        """Treat settings that belong together as unset if one is malformed, unless the app passed one: they may be another program's."""
        names = [setting.name for setting in settings if self.is_set(setting)]
        if any(name in self.given_names for name in names):
            return
        try:
            for setting in settings:
                self._parse(setting)
        except ValueError as error:
            self.ignore(*names)
            self.warn_unless_inherited(f"{error}. The node ignores {', '.join(names)}", *names)

    def warn_unless_inherited(self, warning: str, *names: str) -> None:
        """Warn about variables, unless the node only inherited them from the app that started it."""
        if not self.is_started_by_app or any(name in self.given_names for name in names):
            self.warnings.append(warning)

    def export_library_variables(self, process: MutableMapping[str, str]) -> None:
        """Put the variables of libraries into a process's environment. Empty ones are removed: a library takes them for a value."""
        for name in {*process, *self._values}:
            if (
                name.startswith(LIBRARY_PREFIXES)
                and "\0" not in (value := self._values.get(name, ""))
                and "=" not in name
            ):
                if value:
                    process[name] = value
                elif process.get(name) == "":
                    del process[name]

    def _resolve_path(self, name: str) -> str:
        """Return the path in the setting `name`, with `~` and variables replaced.

        Raises:
            ValueError: It is no valid path, or there is a folder of just that name, whose data would be passed over.
        """
        raw = self._raw_values[name].strip()
        expanded = expand_path(self._values[name], {**self._raw_values, **self._values})
        if expanded != raw and Path(raw).exists():
            raise ValueError(f"it means {expanded}, but {Path(raw).absolute()} exists: move that to {expanded}")
        return expanded

    def check(self, condition: bool, problem: str) -> None:  # noqa: FBT001 - reads like an assertion
        """Report `problem` unless `condition` is true."""
        if not condition:
            self.add_problem(problem)

    def add_problem(self, problem: str) -> None:
        """Store `problem` for `finish`, ignoring duplicates."""
        if problem not in self.problems:
            self.problems.append(problem)

    def finish(self) -> tuple[str, ...]:
        """Return the warnings.

        Raises:
            ConfigError: There were problems.
        """
        self._check_unknown_names()
        for setting in SETTINGS:
            if not setting.used and setting.name in self._values:
                self.get(setting)
                self.warnings.append(f"{setting.name} is set, but nothing in this version uses it yet")
        if self.problems:
            count = "1 problem" if len(self.problems) == 1 else f"{len(self.problems)} problems"
            raise ConfigError(f"{count} with the settings:\n" + "\n".join(f"  - {item}" for item in self.problems))
        return tuple(self.warnings)

    def _check_unknown_names(self) -> None:
        setting_names = [setting.name for setting in SETTINGS]
        for name, intended in _find_typos(self.given_names):
            self.add_problem(f"{name} is not a setting; did you mean {intended}?")
        for name, intended in _find_typos(self._dotenv_values):
            if intended not in self._ignored_names:
                self.warnings.append(f"{self._dotenv}: {name} is not a setting; did you mean {intended}?")
        for name, value in sorted(self._values.items()):
            if name in OLD_NAMES:
                self.warnings.append(f"{name} is an old name; use {OLD_NAMES[name]}")
            elif (
                name.startswith(ENGRAM_PREFIX)
                and name not in setting_names
                and not _is_for_another_program(name, value)
            ):
                suggestion = COMMON_WRONG_NAMES.get(name) or _closest_setting_name(name)
                self.add_problem(f"{name} is not a setting" + (f"; did you mean {suggestion}?" if suggestion else ""))
            elif name.upper().startswith(ENGRAM_PREFIX) and name.upper() in setting_names and name not in setting_names:
                self.warnings.append(f"{name} is not a setting: it is written {name.upper()}")

    def _read_dotenv(self, path: Path | None) -> dict[str, str]:
        if path is None or not path.is_file():  # a folder of that name is a virtual environment
            return {}
        values: dict[str, str] = {}
        try:
            bindings = _parse_dotenv(path.read_bytes())
        except UnicodeDecodeError as error:
            line = error.object.count(b"\n", 0, error.start) + 1
            self.add_problem(f"{path} cannot be read: line {line} is not in UTF-8; save the file in that encoding")
            return {}
        except OSError as error:
            self.add_problem(f"{path} cannot be read: {error.strerror}")
            return {}
        for binding in bindings:
            if binding.error:
                self.add_problem(f"{path} line {binding.original.line} is not NAME=value")
            elif binding.key and binding.value:
                values[binding.key] = binding.value
        return values


def _find_typos(names: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yield the names without our prefix that are probably mistyped settings, each with the right name."""
    setting_names = [*(setting.name for setting in SETTINGS), *OLD_NAMES]
    for name in names:
        if name not in setting_names and not name.upper().startswith(ENGRAM_PREFIX):
            for suggestion in difflib.get_close_matches(name.upper(), setting_names, n=1, cutoff=TYPO_SIMILARITY_MIN):
                yield name, suggestion


def _closest_setting_name(name: str) -> str | None:
    """Return the setting that is most similar to a name with our prefix, if any is. The prefix is not compared."""
    setting_names = {setting.name.removeprefix(ENGRAM_PREFIX): setting.name for setting in SETTINGS}
    matches = difflib.get_close_matches(name.removeprefix(ENGRAM_PREFIX), setting_names, n=1)
    return setting_names[matches[0]] if matches else None


def strip_quotes(value: str) -> str:
    """Return `value` without white space and pairs of quotation marks around it."""
    bare = value.strip()
    while len(bare) > 1 and QUOTES.get(bare[0]) == bare[-1]:
        bare = bare[1:-1].strip()
    return bare


def expand_path(value: str, variables: Mapping[str, str]) -> str:
    """Return `value` with `~` and `variables` replaced as a shell does; an address stays as it is.

    Raises:
        ValueError: A variable or home folder in it does not exist, or it is no path.
    """
    if "://" in value:
        return value
    for name in (braced or plain for braced, plain in VARIABLE.findall(value)):
        if not variables.get(name):
            raise ValueError(f"{name}, which it names, is not set")
    path = VARIABLE.sub(lambda match: variables[match[1] or match[2]], value)
    for pattern, message in INVALID_PATH_PATTERNS:
        if pattern.search(path):
            raise ValueError(message)
    if not path.startswith("~"):
        return path
    user, slash, rest = path.partition("/")
    home = variables.get("HOME") if user == "~" else None
    home = home or os.path.expanduser(user)  # noqa: PTH111 - pathlib's raises for a user that is not there
    if home.startswith("~"):
        raise ValueError(f"{user[1:] or 'this user'} has no home folder here")
    return home + slash + rest


def _parse_dotenv(data: bytes) -> list[Binding]:
    """Return the lines of a `.env`, in the encodings that editors and shells save it in."""
    is_utf16 = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) and len(data) > len(codecs.BOM_UTF16)
    text = data.decode("utf-16" if is_utf16 else "utf-8-sig")
    return list(parse_stream(StringIO(text, newline=None)))


def _is_for_another_program(name: str, value: str) -> bool:
    """Return whether a name with our prefix was set for another program."""
    return name in CLIENT_NAMES or bool(
        SERVICE_LINK_NAME.fullmatch(name) or SERVICE_LINK_ASSIGNMENT.fullmatch(f"{name}={value}")
    )
