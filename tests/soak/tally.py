"""What was asked, what was checked, and what was wrong."""

from collections import Counter
from collections.abc import Callable

VIOLATIONS_MAX = 50
"""So many cases are kept; after that they are only counted."""


class SoakCounters:
    """Counts of a whole run; `tell` hears at once of what is broken."""

    def __init__(self, log: Callable[[str], None]) -> None:
        self._log = log
        self.requests: Counter[str] = Counter()
        """By kind."""
        self.checked: Counter[str] = Counter()
        """By promise."""
        self.refused: Counter[str] = Counter()
        """Documented answers that ask for patience, by their code."""
        self.violations: list[str] = []
        self.violation_count = 0

    def record_check(self, promise: str, problem: str | None) -> None:
        """Note that a promise was looked at, and what is wrong, if anything is."""
        self.checked[promise] += 1
        if problem is not None:
            self.record_violation(f"{promise}: {problem}")

    def record_violation(self, what: str) -> None:
        """Note something that must not be."""
        self.violation_count += 1
        if len(self.violations) < VIOLATIONS_MAX:
            self.violations.append(what)
            self._log(f"BROKEN: {what}")
