"""Which entries of a folder git ignores. As in git, each is judged alone, and the caller does not enter an ignored folder.

Unlike in git, the rules also apply to tracked files, because git's index is not read.
"""

import os
import re
import warnings
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from pathspec.patterns.gitignore.spec import GitIgnoreSpecPattern

from engram.cli.git_checkout import find_checkout, open_checkout
from engram.errors import ConfigError
from engram.file_formats.plain_text import decode_text
from engram.files.names import normalize_name

_END: Final = "/\0"
"""Ends patterns and paths. Without it pathspec also matches all that is below a folder, so `!docs` would undo `*.pem` in there."""

_CHARACTER_CLASSES: Final = {
    "alnum": "a-zA-Z0-9", "alpha": "a-zA-Z", "blank": " \t", "digit": "0-9", "lower": "a-z", "space": " \t-\r",
    "upper": "A-Z", "xdigit": "0-9a-fA-F",
}  # fmt: skip
"""git knows these, and pathspec does not."""


class _Rule(NamedTuple):
    regex: re.Pattern[str]
    is_negated: bool
    is_for_folders: bool
    description: str


class IgnoreRules(NamedTuple):
    """The rules for the entries of one folder."""

    levels: Sequence[tuple[str, Sequence[_Rule]]] = ()
    """The rules of each file, the weakest first, with the path from its folder to this one."""
    ignores_case: bool = False

    def find_match(self, name: str, *, is_folder: bool) -> str | None:
        """Return a description of the rule that ignores an entry; None if it is not ignored."""
        for prefix, rules in reversed(self.levels):
            path = normalize_name(prefix + name) + _END
            for rule in reversed(rules):
                if (is_folder or not rule.is_for_folders) and rule.regex.search(path):
                    return None if rule.is_negated else rule.description
        return None

    def descend(self, name: str) -> IgnoreRules:
        """Return the same rules for the entries of a subfolder."""
        return self._replace(levels=[(f"{prefix}{name}/", rules) for prefix, rules in self.levels])


def parse_excludes(patterns: Sequence[str], folder: Path) -> IgnoreRules:
    """Return the rules of `--exclude` for a folder. A pattern may begin with the path of the folder, as a shell completes it.

    Raises:
        ConfigError: A pattern is invalid.
    """
    rules = []
    for pattern in patterns:
        lines, path = [pattern], pattern.removeprefix("./")
        if (relative := path.removeprefix(f"{folder.as_posix()}/")) not in {pattern, ""}:
            lines.append(f"/{relative}")
        for line in lines:
            if (rule := _parse_rule(line, f"--exclude {pattern}", ignores_case=False)) is None:
                raise ConfigError(f"--exclude is {pattern!r}; it takes a pattern as in .gitignore, such as '*.log'")
            rules.append(rule)
    return IgnoreRules([("", rules)])


def read_rules(folder: Path, parent_rules: IgnoreRules | None = None) -> IgnoreRules:
    """Return the rules for the entries of a folder. Unless they are given, those of its parents in the repository are read.

    Raises:
        OSError, UnreadableFileError: A file with rules cannot be read.
    """
    if checkout := open_checkout(folder):
        rules = IgnoreRules(ignores_case=checkout.read_setting("core", "ignorecase") == "true")
        for path in (checkout.find_global_ignore_file(), checkout.git_folder / "info" / "exclude"):
            rules = _add_file(rules, path)
    elif parent_rules is not None:
        rules = parent_rules.descend(folder.name)
    elif find_checkout(real_path := folder.resolve()):
        rules = read_rules(real_path.parent).descend(real_path.name)
    else:
        rules = IgnoreRules()
    return _add_file(rules, folder / ".gitignore")


def _add_file(rules: IgnoreRules, path: Path) -> IgnoreRules:
    if not os.path.isfile(path):  # noqa: PTH113 - that of `Path` raises if the home folder is another user's
        return rules
    lines = decode_text(path.read_bytes()).removeprefix("\ufeff").replace("\r", "\n").split("\n")
    parsed = [
        _parse_rule(line, f"{line.strip()} in {path}", ignores_case=rules.ignores_case)
        for line in lines
        if not line.startswith("#")
    ]
    return rules._replace(levels=[*rules.levels, ("", list(filter(None, parsed)))])


def _parse_rule(line: str, description: str, *, ignores_case: bool) -> _Rule | None:
    """Return None for a pattern that is blank or invalid, which matches nothing in git."""
    pattern = normalize_name(line).removeprefix("!").rstrip(" ")
    pattern += " " if pattern.endswith("\\") and line.endswith(" ") else ""
    is_for_folders, pattern = pattern.endswith("/"), pattern.removesuffix("/")
    if not pattern:
        return None
    pattern = f"/{pattern.removeprefix('/')}" if "/" in pattern else f"**/{pattern}"
    pattern += "/*" if pattern.endswith("/**") else ""
    for name, characters in _CHARACTER_CLASSES.items():
        pattern = pattern.replace(f"[:{name}:]", characters)
    # pathspec passes brackets on to `re`, which warns of `[[`.
    with suppress(ValueError, re.error), warnings.catch_warnings(action="ignore", category=FutureWarning):
        if (regex := compile_glob(pattern + _END, ignores_case=ignores_case)) is not None:
            return _Rule(regex, line.startswith("!"), is_for_folders, description)
    return None


def compile_glob(pattern: str, *, ignores_case: bool) -> re.Pattern[str] | None:
    """Return the expression for a pattern of git."""
    regex, _ = GitIgnoreSpecPattern.pattern_to_regex(pattern)
    return None if regex is None else re.compile(regex, re.IGNORECASE if ignores_case else 0)
