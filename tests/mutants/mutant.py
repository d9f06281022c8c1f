"""A mutant: a deliberate bug in one line of the product, and the tests that must detect it."""

from pathlib import Path
from typing import NamedTuple


class Mutant(NamedTuple):
    """A change at one location in one module. The location is found by `text`, which must occur exactly once."""

    name: str
    harm: str
    """The consequence of the bug, shown in the results table."""
    module: str
    """Path relative to the project root."""
    text: str
    instead: str
    tests: tuple[str, ...]
    """The fastest test files that should detect the bug, as pytest arguments."""


class StaleMutantError(Exception):
    """A mutant's text does not occur exactly once in its module, so the mutant must be updated."""


def apply_mutation(mutant: Mutant, project: Path) -> str:
    """Return the source of the mutant's module with the change applied.

    Raises:
        StaleMutantError: The mutant's text does not occur exactly once.
    """
    source = (project / mutant.module).read_text()
    if (times := source.count(mutant.text)) != 1:
        raise StaleMutantError(f"{mutant.name}: its text stands {times} times in {mutant.module}")
    return source.replace(mutant.text, mutant.instead)
