"""API keys in a simulated cluster: commands are written with them, and some keys are revoked while commands are in flight.

The expected outcome is computed without the state machine: an entry takes effect if its key was created, and not revoked,
earlier in the log.
"""

from collections.abc import Sequence
from typing import Final

from engram.events import Event, KeyMade, KeyRevoked
from engram.projections.state_machine.state import Outcome, Verdict
from engram.writes.recorder import attribute_to_key
from tests.simulation.invariants import InvariantViolation
from tests.simulation.seeded_random import SeededRandom

KEYLESS_SEED_MAX: Final = 10
"""Seeds up to this one use no keys, so that they still reproduce the bugs they once found."""

RECENT_KEYS: Final = 3
"""Commands are written with one of this many newest keys."""


class ApiKeyModel:
    """Tracks which keys are valid. It has its own random generator, so that it does not change runs that use no keys."""

    def __init__(self, seed: int) -> None:
        self._rng = SeededRandom(seed + 1)
        self._are_used = seed > KEYLESS_SEED_MAX and self._rng.chance(0.5)
        self._created_count = 0
        self._valid_ids: set[str] = set()
        self._revoked_at: dict[str, int] = {}
        self.refused_indexes: set[int] = set()
        """Indexes of the refused entries, which must be erased completely."""

    def sign_or_replace(self, events: Sequence[Event], number: int) -> Sequence[Event]:
        """Return the command, usually attributed to a key, or replace it with the creation or revocation of a key."""
        if not self._are_used:
            return events
        rng = self._rng
        key_id = f"k{max(1, self._created_count - rng.below(RECENT_KEYS))}"
        if rng.chance(0.08) or not self._created_count:
            self._created_count += 1
            key_event = KeyMade(
                session_id="",
                at_ms=number,
                key_id=f"k{self._created_count}",
                public_key=bytes(32),
                name="a key",
                rights=["write"],
            )
            return [key_event]
        if rng.chance(0.08):
            return [KeyRevoked(session_id="", at_ms=number, key_id=key_id)]
        return attribute_to_key(events, key_id) if rng.chance(0.7) else events

    def on_committed(self, index: int, events: Sequence[Event], verdicts: Sequence[Verdict]) -> None:
        """Check that an entry takes effect if its key is valid at its index, and is refused entirely otherwise."""
        by = events[0].by
        is_refused = {verdict.outcome is Outcome.FORBIDDEN for verdict in verdicts}
        if is_refused != {by is not None and by not in self._valid_ids}:
            raise InvariantViolation(
                f"entry {index} was written with key {by}, revoked at {self._revoked_at.get(str(by))}: {verdicts}"
            )
        if True in is_refused:
            self.refused_indexes.add(index)
        match events[0]:
            case KeyMade(key_id=key_id) if key_id not in self._revoked_at:
                self._valid_ids.add(key_id)
            case KeyRevoked(key_id=key_id) if key_id in self._valid_ids:
                self._valid_ids.remove(key_id)
                self._revoked_at[key_id] = index
