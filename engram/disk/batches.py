"""The one limit on the bytes of a batch, for everything that goes through the log or a store in slices.

A count alone bounds nothing: a row has a hundred bytes or three megabytes. So a batch ends at its count or at BYTES_MAX, whichever comes
first. The item that reaches the limit is still taken, so one that is larger than the limit makes progress, too.
"""

from collections.abc import Callable, Iterable, Sequence
from contextlib import closing
from typing import Any, Final

import msgspec

from engram.disk.database import Connection

BYTES_MAX: Final = 4 * 1024 * 1024
"""Batches of short messages end at their counts before this. A job needs up to ten times as much memory: one emoji makes Python keep four
bytes for each character of a text, and SQLite, Arrow and other processes get copies."""


_encode: Final = msgspec.msgpack.encode


class Batch[Item](list[Item]):
    """The leading items of a longer sequence."""

    def __init__(self, items: Iterable[Item] = (), *, is_full: bool = False) -> None:
        super().__init__(items)
        self.is_full = is_full
        """Whether it ended at a limit, so that more may follow. Its length does not tell."""


def is_full(size_bytes: int) -> bool:
    """Return whether a batch of this size takes no further item."""
    return size_bytes >= BYTES_MAX


def measure_row(row: object) -> int:
    """Return the bytes of a row as the log would encode it. That is five times faster than asking each value for its size."""
    return len(_encode(row))


def take_batch[Item](
    items: Iterable[Item], count_max: int | None = None, measure: Callable[[Item], int] = measure_row
) -> Batch[Item]:
    """Return the leading items, up to the one that fills the batch; `items` is not advanced beyond it."""
    batch, size_bytes = Batch[Item](), 0
    for item in items:
        batch.append(item)
        size_bytes += measure(item)
        if len(batch) == count_max or is_full(size_bytes):
            batch.is_full = True
            break
    return batch


def fetch_batch(connection: Connection, query: str, values: Sequence[object], count_max: int | None) -> Batch[Any]:
    """Return the leading rows of a query. An index must give their order: to sort them, SQLite would hold them all in memory."""
    with closing(connection.execute(query, values)) as cursor:
        return take_batch(cursor, count_max)
