"""Generates ids when a client supplies none: unique, and increasing on each node."""

import os
from collections.abc import Callable

from engram.util.clock import Clock

IDS_PER_READ = 256
"""Random bytes are read from the system for this many ids at a time: a system call for each id costs more than all the rest."""

TAIL_BYTES = 8
COUNT_MAX = 0xFFF


class Ids:
    """Makes UUIDs of version 7 (RFC 9562, 6.2, method 1): the time, a counter within the millisecond, 62 random bits.

    A read model indexes messages by id. Increasing ids are appended to that index; random ones would each dirty
    a different page, on every node.
    """

    def __init__(self, clock: Clock, read_random: Callable[[int], bytes] = os.urandom) -> None:
        self._clock = clock
        self._read_random = read_random
        self._random = b""
        self._last_ms = 0
        self._count = 0

    def new(self) -> str:
        """Return the next id, 36 characters."""
        now_ms = self._clock.now_ms()
        if now_ms > self._last_ms:
            self._last_ms, self._count = now_ms, 0
        elif self._count < COUNT_MAX:
            self._count += 1
        else:  # the clock is stalled or went back: continue in the next millisecond
            self._last_ms, self._count = self._last_ms + 1, 0
        if not self._random:
            self._random = self._read_random(IDS_PER_READ * TAIL_BYTES)
        tail, self._random = self._random[:TAIL_BYTES], self._random[TAIL_BYTES:]
        variant = f"{0x80 | tail[0] & 0x3F:02x}"
        head, rest = f"{self._last_ms:012x}", tail.hex()
        return f"{head[:8]}-{head[8:]}-7{self._count:03x}-{variant}{rest[2:4]}-{rest[4:]}"
