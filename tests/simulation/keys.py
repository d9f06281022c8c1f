"""Keys in a simulated cluster: commands are written with them, and some are revoked while others are under way.

What counts is known here without the ledger: an entry does if its key was made before it, and not revoked before it.
"""

from collections.abc import Sequence
from typing import Final

from engram.events import Event, KeyMade, KeyRevoked
from engram.projections.state_machine.state import Outcome, Verdict
from engram.recorder import signed
from tests.simulation.dice import Dice
from tests.simulation.referee import Foul

OLDER_SEEDS: Final = 10
"""Worlds up to here have no keys: they repeat what they once found."""

LATEST: Final = 3
"""Commands are written with one of so many keys."""


class Keys:
    """Who writes, and until when. By dice of its own, so that a world without keys is the same as it was before there were any."""

    def __init__(self, seed: int) -> None:
        self._dice = Dice(seed + 1)
        self._are_used = seed > OLDER_SEEDS and self._dice.chance(0.5)
        self._made = 0
        self._good: set[str] = set()
        self._ended: dict[str, int] = {}
        self.refused: set[int] = set()
        """Entries of which nothing may stay."""

    def written(self, events: Sequence[Event], number: int) -> Sequence[Event]:
        """Return a command as somebody with a key writes it, or what somebody does to the keys in its place."""
        if not self._are_used:
            return events
        dice = self._dice
        key_id = f"k{max(1, self._made - dice.below(LATEST))}"
        if dice.chance(0.08) or not self._made:
            self._made += 1
            made = KeyMade(
                session_id="",
                at_ms=number,
                key_id=f"k{self._made}",
                public_key=bytes(32),
                name="a key",
                rights=["write"],
            )
            return [made]
        if dice.chance(0.08):
            return [KeyRevoked(session_id="", at_ms=number, key_id=key_id)]
        return signed(events, key_id) if dice.chance(0.7) else events

    def committed(self, index: int, events: Sequence[Event], verdicts: Sequence[Verdict]) -> None:
        """Check an entry: it counts if its key is good at its place, and else nothing of it does."""
        by = events[0].by
        is_refused = {verdict.outcome is Outcome.FORBIDDEN for verdict in verdicts}
        if is_refused != {by is not None and by not in self._good}:
            raise Foul(f"entry {index} was written with key {by}, revoked at {self._ended.get(str(by))}: {verdicts}")
        if True in is_refused:
            self.refused.add(index)
        match events[0]:
            case KeyMade(key_id=key_id) if key_id not in self._ended:
                self._good.add(key_id)
            case KeyRevoked(key_id=key_id) if key_id in self._good:
                self._good.remove(key_id)
                self._ended[key_id] = index
