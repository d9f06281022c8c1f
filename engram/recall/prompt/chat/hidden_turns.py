"""The old turns that leave the window of a default session, and are recalled through admission instead. Pure."""

from bisect import bisect_right
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Self


@dataclass(frozen=True)
class HiddenTurns:
    """Contains the ordinals from each mark to the end of its exchange."""

    marks: Sequence[int] = ()
    """Ascending; also those of erased messages."""
    exchange_starts: Sequence[int] = ()
    running_start: int = 0
    """The ordinal from which on all is shown as it was said."""

    def __contains__(self, ordinal: int) -> bool:
        count = bisect_right(self.marks, ordinal)
        return count > 0 and self._find_exchange(self.marks[count - 1]) == self._find_exchange(ordinal)

    def add_exchanges(self, ordinals: Collection[int]) -> Self:
        """Return these with the whole exchanges that have one of the ordinals, and are over before `running_start`."""
        if not ordinals:
            return self
        numbers = set(map(self._find_exchange, ordinals))
        exchanges = enumerate(pairwise([0, *self.exchange_starts]))
        added = (start for number, (start, stop) in exchanges if number in numbers and stop <= self.running_start)
        return replace(self, marks=sorted({*self.marks, *added}))

    def _find_exchange(self, ordinal: int) -> int:
        return bisect_right(self.exchange_starts, ordinal)
