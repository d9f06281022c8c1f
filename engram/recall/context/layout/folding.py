"""The note with which one message stands for repeats that do not fit. Pure."""

from collections import Counter
from collections.abc import Sequence
from typing import Final

from engram.recall.context.layout.render import format_date

FOLD_RULE: Final = "folded"
"""Its name in `explain`."""

PERIODS_MAX: Final = 8
QUOTE_CHARACTERS_MAX: Final = 200
"""A longer text is not quoted, since a cut might take its value."""


def describe_repeat_count(count: int) -> str:
    """Return the note for a guess. The dates of a routine would take the room of other guesses."""
    return f" (one of {count} similar messages)"


def describe_repeats(text: str, first: str, last: str, local_times_ms: Sequence[int]) -> str:
    """Return the note for a match, given the texts of the first and the last of its group; these are empty if withheld."""
    days = sorted(map(format_date, local_times_ms))
    quotes = [
        f'the {name}: "{other}"'
        for name, other in (("first", first), ("last", last))
        if other and other != text and len(other) <= QUOTE_CHARACTERS_MAX
    ]
    parts = [f"one of {len(days)} similar messages {_describe_days(days)}", *quotes]
    return f" ({'; '.join(parts)})"


def _describe_days(days: Sequence[str]) -> str:
    """Return how many there are of each day, or of each month if the days are many."""
    if days[0] == days[-1]:
        return "of that day"
    span = f"from {days[0]} to {days[-1]}"
    for preposition, counts in (("on", Counter(days)), ("in", Counter(day.rpartition("-")[0] for day in days))):
        if 1 < len(counts) <= PERIODS_MAX:
            return f"{span}: " + ", ".join(f"{count} {preposition} {period}" for period, count in counts.items())
    return span
