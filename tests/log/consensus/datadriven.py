"""Parses the data-driven test scripts of etcd/raft, and compares their expected output with the actual output."""

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import pytest

from tools.public_data import HOW_TO_DOWNLOAD, RAFT_SCRIPTS_DIR

_LOG_LINE = re.compile(r"\s*(DEBUG|INFO|WARN|ERROR|FATAL)\b")


@dataclass(frozen=True)
class Argument:
    """`key`, `key=value` or `key=(value, value)`."""

    key: str
    values: tuple[str, ...] = ()

    @property
    def value(self) -> str:
        (value,) = self.values
        return value


@dataclass(frozen=True)
class Directive:
    line: int
    command: str
    arguments: tuple[Argument, ...]
    text: str
    """The input between the command line and the expected output."""
    expected: str

    def argument(self, key: str) -> Argument | None:
        return next((argument for argument in self.arguments if argument.key == key), None)

    def ids(self) -> list[int]:
        """Return the arguments that are plain numbers."""
        return [int(argument.key) for argument in self.arguments if argument.key.isdecimal()]


LEFT_OUT = frozenset({"forget_leader_read_only_lease_based"})
"""Scripts for a feature that this implementation lacks: lease-based reads."""


def scripts(folder: str) -> Sequence[object]:
    """Return the scripts in `folder` as pytest parameters, or one parameter that is skipped with a reason if there are none."""
    files = sorted((RAFT_SCRIPTS_DIR / folder).glob("*.txt"))
    if not files:
        reason = f"NOT CHECKED: there is no {RAFT_SCRIPTS_DIR / folder}; {HOW_TO_DOWNLOAD}"
        return [pytest.param(Path(), marks=pytest.mark.skip(reason=reason))]
    return [pytest.param(file, id=file.stem) for file in files if file.stem not in LEFT_OUT]


def run(path: Path, handle: Callable[[Directive], str], *, semantic: bool = False) -> None:
    """Run a script; with `semantic`, lines of logging are not compared."""
    for directive in directives(path):
        actual, expected = handle(directive), directive.expected
        if semantic:
            actual, expected = _without_logging(actual), _without_logging(expected)
        assert actual.rstrip("\n") == expected.rstrip("\n"), f"{path.name}:{directive.line} {directive.command}"


def directives(path: Path) -> Iterator[Directive]:
    lines = path.read_text().split("\n")
    position = 0
    while position < len(lines):
        line = lines[position].strip()
        position += 1
        if not line or line.startswith("#"):
            continue
        number = position
        while line.endswith("\\"):
            line = line[:-1] + lines[position].strip()
            position += 1
        text, position = _until(lines, position, "----")
        expected, position = _expectation(lines, position)
        command, *arguments = _split(line)
        yield Directive(number, command, tuple(map(_argument, arguments)), "\n".join(text).strip(), expected)


def _until(lines: list[str], position: int, end: str) -> tuple[list[str], int]:
    end_position = lines.index(end, position)
    return lines[position:end_position], end_position + 1


def _expectation(lines: list[str], position: int) -> tuple[str, int]:
    if lines[position] == "----":  # blank lines are part of it: it ends at two such lines
        start = position + 1
        end = next(n for n in range(start, len(lines)) if lines[n : n + 2] == ["----", "----"])
        return "\n".join(lines[start:end]), end + 2
    body, end = _until([*lines, ""], position, "")
    return "\n".join(body), end


def _split(line: str) -> list[str]:
    return re.findall(r"[^\s=]+=\([^)]*\)|\S+", line)


def _argument(text: str) -> Argument:
    key, equals, value = text.partition("=")
    if not equals:
        return Argument(key)
    if value.startswith("("):
        inner = value[1:-1].strip()
        return Argument(key, tuple(part.strip() for part in re.split(r"[,\s]+", inner)) if inner else ())
    return Argument(key, (value,))


def _without_logging(output: str) -> str:
    lines = [line for line in output.split("\n") if not _LOG_LINE.match(line) and line.strip() != "ok"]
    return "\n".join(lines)
