"""Compare LanceDB with the primary store: every row, one range of log indexes at a time; nothing is changed."""

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from typing import Final, NamedTuple

from engram.projections.lance.rows import Kept, kept_of
from engram.projections.lance.store import LanceStore
from engram.projections.maintenance.comparison import StoreDifference
from engram.projections.primary.reads import PrimaryReads

ROWS: Final = 1_000
"""Rows of a range: a few MB with their texts and vectors."""

TRIES: Final = 5
"""How often a range that differs is compared again: a running node writes and deletes meanwhile."""

END: Final = 2**63 - 1


class KeptPair(NamedTuple):
    """A row as it is in LanceDB, and as it should be; None where there is none."""

    there: Kept | None
    wanted: Kept | None


class Stretch(NamedTuple):
    """The comparison of a range of log indexes, as far as LanceDB was fed."""

    end: int | None
    """None: there is no more."""
    rows: int
    difference: StoreDifference | None
    """The first one."""


async def differences(
    look: Callable[[int], Awaitable[Stretch]],
    wait: Callable[[], Awaitable[None]],
    progress: Callable[[int], None],
) -> AsyncIterator[StoreDifference]:
    """Yield the first difference, if there is one; `progress` gets the number of rows found equal since.

    `look` compares a range after a log index. A difference counts if it stays; `wait` gives a running node the time to feed LanceDB
    before the next look.

    Raises:
        LanceError: LanceDB failed.
    """
    after: int | None = 0
    while after is not None:
        stretch = await look(after)
        for _ in range(TRIES):
            if stretch.difference is None:
                break
            await wait()
            stretch = await look(after)
        if stretch.difference is not None:
            yield stretch.difference
            return
        progress(stretch.rows)
        after = stretch.end


async def look(lance: LanceStore, source: PrimaryReads, after: int) -> Stretch:
    """Compare the messages of a range of log indexes after `after`.

    Raises:
        LanceError: LanceDB failed.
    """
    cursor = lance.cursor
    rows = await source.embedded_after(after, ROWS)
    end = rows[-1].log_index if len(rows) >= ROWS else None
    there = await lance.kept(after, min(END if end is None else end, cursor))
    wanted = [kept_of(row) for row in rows if row.log_index <= cursor and lance.space.holds(row)]
    pair = _first_pair(there, wanted)
    return Stretch(None if end is None or end >= cursor else end, len(rows), None if pair is None else _named(pair))


def _first_pair(there: Sequence[Kept], wanted: Sequence[Kept]) -> KeptPair | None:
    by_key, should = _by_key(there), _by_key(wanted)
    for key in sorted(by_key.keys() | should.keys()):
        pair = KeptPair(by_key.get(key), should.get(key))
        if pair.there != pair.wanted:
            return pair
    return KeptPair(there[0], there[0]) if len(there) != len(by_key) else None


def _by_key(rows: Sequence[Kept]) -> Mapping[tuple[int, str, str, str, int], Kept]:
    return {(row.log_index, row.tenant, row.session_id, row.message_id, row.chunk): row for row in rows}


def _named(pair: KeptPair) -> StoreDifference:
    row = pair.wanted or pair.there
    assert row is not None
    if pair.there is None:
        what = "is missing"
    elif pair.wanted is None:
        what = "is there, but the read models do not have it"
    else:
        names = [name for name, one, two in zip(Kept._fields, pair.there, pair.wanted, strict=True) if one != two]
        what = f"{', '.join(names)} differ" if len(names) > 1 else f"{names[0]} differs" if names else "is there twice"
    key = f"message {row.message_id}, chunk {row.chunk}"
    return StoreDifference("lancedb", "memories", row.session_id, key, row.log_index, what)
