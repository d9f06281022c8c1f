"""Generates ids when a client supplies none: unique, and increasing on each node."""

import os
from collections.abc import Callable

from engram.util.clock import Clock

IDS_PER_RANDOM_READ = 256
"""Random bytes are read from the system for this many ids at a time: a system call for each id costs more than all the rest."""

RANDOM_BYTES_PER_ID = 8
COUNTER_MAX = 0xFFF


class IdGenerator:
    """Makes UUIDs of version 7 (RFC 9562, 6.2, method 1): the time, a counter within the millisecond, 62 random bits.

    A read model indexes messages by id. Increasing ids are appended to that index; random ones would each dirty
    a different page, on every node.
    """

    def __init__(self, clock: Clock, read_random: Callable[[int], bytes] = os.urandom) -> None:
        self._clock = clock
        self._read_random = read_random
        self._random_bytes = b""
        self._last_ms = 0
        self._counter = 0

    def generate(self) -> str:
        """Return the next id, 36 characters."""
        now_ms = self._clock.now_ms()
        if now_ms > self._last_ms:
            self._last_ms, self._counter = now_ms, 0
        elif self._counter < COUNTER_MAX:
            self._counter += 1
        else:  # the clock is stalled or went back: continue in the next millisecond
            self._last_ms, self._counter = self._last_ms + 1, 0
        if not self._random_bytes:
            self._random_bytes = self._read_random(IDS_PER_RANDOM_READ * RANDOM_BYTES_PER_ID)
        random_part, self._random_bytes = (
            self._random_bytes[:RANDOM_BYTES_PER_ID],
            self._random_bytes[RANDOM_BYTES_PER_ID:],
        )
        variant = f"{0x80 | random_part[0] & 0x3F:02x}"
        time_hex, random_hex = f"{self._last_ms:012x}", random_part.hex()
        return f"{time_hex[:8]}-{time_hex[8:]}-7{self._counter:03x}-{variant}{random_hex[2:4]}-{random_hex[4:]}"
