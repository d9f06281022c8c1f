"""Write the client for programs without an event loop from the one for programs with one.

    python -m tools.generate_sync_client

Each module of a package `asynchronous` gets a version in the package `synchronous` beside it, which is identical except for `async`,
`await` and the names that go with them. A test generates them again and compares.
"""

import re
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

PROJECT = Path(__file__).parents[1]
PACKAGE = PROJECT / "client" / "engram_client"

GENERATED_HEADER = "# Made from {name} by tools/generate_sync_client.py: change it there.\n"

_REPLACEMENTS = (
    (r"\basync (?=def|with|for)", ""),
    (r"\bawait ", ""),
    (r"\bAwaitable, |\bAwaitable\[(\w+)\]", r"\1"),
    (r"\bAsync(?=[A-Z])", ""),
    (r"\basync_", ""),
    (r"\basynchronous\b", "synchronous"),
    (r"\b__a(?=(iter|next|enter|exit)__)", "__"),
    (r"\ba(?=(next|close|read|iter_bytes)\b)", ""),
)
"""Patterns for the keywords and prefixes of asynchronous code, and their replacements."""

GENERATED_PACKAGES = {
    PACKAGE / "synchronous": "The client for programs without an event loop.",
    PACKAGE / "mem0" / "synchronous": "mem0's interfaces on the synchronous client.",
}
"""The folders that are generated, and their docstrings."""


def generate_sync_modules() -> Mapping[Path, str]:
    """Return the text of each module of the synchronous client."""
    texts = {}
    for package, docstring in GENERATED_PACKAGES.items():
        texts[package / "__init__.py"] = f'"""{docstring}"""\n'
        for source in sorted(package.with_name("asynchronous").glob("*.py")):
            if source.name != "__init__.py":
                header = GENERATED_HEADER.format(name=source.relative_to(PACKAGE).as_posix())
                target = package / source.name
                texts[target] = format_source(header + _strip_async(source.read_text()), target)
    return texts


def format_source(text: str, path: Path) -> str:
    """Format generated Python as the project does: lines that became shorter may have to be joined."""
    for command in (("check", "--select", "I", "--fix", "--quiet"), ("format",)):
        text = subprocess.run(
            [Path(sys.executable).parent / "ruff", *command, "--stdin-filename", path, "-"],
            cwd=PROJECT,
            input=text,
            capture_output=True,
            text=True,
            check=True,
        ).stdout
    return text


def _strip_async(text: str) -> str:
    for pattern, replacement in _REPLACEMENTS:
        text = re.sub(pattern, replacement, text)
    return text


def main() -> None:
    """Write the synchronous client."""
    for path, text in generate_sync_modules().items():
        path.write_text(text)


if __name__ == "__main__":
    main()
