"""Counters of the requests, checks and violations of a soak run."""

from collections import Counter
from collections.abc import Callable

VIOLATIONS_MAX = 50
"""How many violations are stored; further ones are only counted."""


class SoakCounters:
    """The counters of a whole run; violations are passed to `log` immediately."""

    def __init__(self, log: Callable[[str], None]) -> None:
        self._log = log
        self.requests: Counter[str] = Counter()
        """By kind."""
        self.checked: Counter[str] = Counter()
        """By promise."""
        self.refused: Counter[str] = Counter()
        """Documented retryable responses, by problem code."""
        self.violations: list[str] = []
        self.violation_count = 0

    def record_check(self, promise: str, problem: str | None) -> None:
        """Count a check of `promise`, and record a violation if `problem` is not None."""
        self.checked[promise] += 1
        if problem is not None:
            self.record_violation(f"{promise}: {problem}")

    def record_violation(self, what: str) -> None:
        """Count a violation; store and log it unless `VIOLATIONS_MAX` is reached."""
        self.violation_count += 1
        if len(self.violations) < VIOLATIONS_MAX:
            self.violations.append(what)
            self._log(f"BROKEN: {what}")
