"""Render `rules.md` from the docstrings of modules: all that follows a heading such as `## Guesses` in one."""

import ast
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from tools.reference.markup import join_page

_PROJECT: Final = Path(__file__).parents[2]

_PACKAGES: Final = ("engram", "client/engram_client", "client/engram_hooks")

_INTRODUCTION: Final = """\
The exceptions and limits that the guides leave out, by subject. Each section comes from the module that it names. [Routes](routes.md),
[settings](settings.md) and [commands](cli.md) have their own."""


def render_page() -> str:
    """Return the text of the page."""
    return join_page(["# Rules and limits", _INTRODUCTION, *sorted(_read_sections(), key=str.lower)])


def _read_sections() -> Iterator[str]:
    for path in (path for package in _PACKAGES for path in (_PROJECT / package).rglob("*.py")):
        source = path.read_text(encoding="utf-8")
        if "\n## " not in source:  # parsing every module takes seconds
            continue
        _, marker, section = (ast.get_docstring(ast.parse(source)) or "").partition("\n## ")
        if marker:
            yield f"## {section}\n\nSource: `{path.relative_to(_PROJECT).as_posix()}`."
