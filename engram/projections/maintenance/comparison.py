"""Compare two primary stores, and name the first key that differs in each read model, with the entry that made it.

The stores are compared piece by piece, each piece at the same log index. So one of them may be in use: the other is folded
up to the index at which a piece was read. Texts are never quoted, only that they differ.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import Final, Literal, NamedTuple

from engram.events import TENANT_DEFAULT
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.row_scan import (
    READ_MODELS,
    Key,
    Names,
    ReadModel,
    Row,
    Slice,
    names,
    read_range,
    read_slice,
)
from engram.projections.primary.tables import TEXT_TABLES
from engram.session_ids import is_of_client, title_of

SLICE_ROWS: Final = 2_000
"""Rows of a piece: some 10 ms of reading, during which the file cannot be scrubbed, and a few MB."""

TOLD: Final = frozenset({int, type(None)})
"""Types of values that a difference quotes: everything else may be a user's text."""

BORN: Final = frozenset({"tenant", "session_id", "agent_id", "user_id", "metadata", "agent_hash", "user_hash"})
"""Columns of a session that only its first entry sets, with the creation time."""

EMBEDDING: Final = frozenset({"embedding", "vectors_index", "model"})
"""Columns of a message that a later entry may change."""


WITHOUT_SESSION: Final = frozenset({"totals", "tenants"})
"""Read models that are not about sessions."""


KEYS: Final[Mapping[str, tuple[str, str]]] = {
    "messages": ("message", "message_id"),
    "tombstones": ("message", "message_id"),
    **{table.name: table.called for table in TEXT_TABLES},
    "tenants": ("tenant", "tenant"),
}
"""What a row is about, and the column with its name, by read model."""


class StoreDifference(NamedTuple):
    """The first key of a read model whose value differs from what the log implies."""

    projection: Literal["primary", "lancedb", "redis"]
    model: str
    session_id: str | None
    key: str
    """What within the session; empty: the session itself."""
    log_index: int
    """The entry that determines the right value; 0: not a single one."""
    what: str

    def __str__(self) -> str:
        place = [place_of(self.session_id)] if self.session_id else []
        place += [self.key] if self.key else []
        place += [f"entry {self.log_index}"] if self.log_index else []
        name = self.model if self.projection == "primary" else f"{self.projection}: {self.model}"
        return f"{name}: {', '.join(place) or 'the whole'}: {self.what}"


def place_of(session_id: str) -> str:
    """Return a readable name for a session, which may be one that engram created itself."""
    own, of, tenant = session_id.partition(" of tenant ")
    return f"session {session_id}" if is_of_client(own) else f"{title_of(own)}{of}{tenant}"


CatchUp = Callable[[int], Awaitable[None]]
"""Folds the other store up to a log index, and not further."""


async def compare(
    stored: PrimaryReads, wanted: PrimaryReads, catch_up: CatchUp, *, rows: int = SLICE_ROWS, tries: int = 1
) -> AsyncIterator[int | StoreDifference]:
    """Yield how many rows were found equal since, and the first difference of each read model.

    A piece that differs is read `tries` times: entries may be erased while they are folded again, and then the fold differs
    until it reaches the deletion.

    Raises:
        CorruptionError: The file of `stored` cannot be read.
    """
    for model in READ_MODELS:
        async for step in _compare_model(model, stored, wanted, catch_up, rows, tries):
            yield step


async def _compare_model(
    model: ReadModel, stored: PrimaryReads, wanted: PrimaryReads, catch_up: CatchUp, limit: int, tries: int
) -> AsyncIterator[int | StoreDifference]:
    after: Key | None = None
    while True:
        piece, pair = await _look(model, stored, wanted, catch_up, after, limit)
        for _ in range(tries - 1):
            if pair is None:
                break
            piece, pair = await _look(model, stored, wanted, catch_up, after, limit)
        if pair is not None:
            yield await _named(model, pair, stored, wanted)
            return
        yield len(piece.rows)
        if piece.end is None:
            return
        after = piece.end


async def _look(
    model: ReadModel, stored: PrimaryReads, wanted: PrimaryReads, catch_up: CatchUp, after: Key | None, limit: int
) -> "tuple[Slice, RowPair | None]":
    piece = await stored.ask(partial(read_slice, model=model, after=after, limit=limit))
    await catch_up(piece.applied_index)
    should = await wanted.ask(
        partial(read_range, model=model, after=after, end=piece.end, limit=len(piece.rows) + limit)
    )
    return piece, first_pair(model, piece.rows, should)


class RowPair(NamedTuple):
    """A row as it is, and as it should be; None where there is none."""

    there: Row | None
    wanted: Row | None


def first_pair(model: ReadModel, there: Sequence[Row], wanted: Sequence[Row]) -> RowPair | None:
    """Return the first rows that differ, in log order; None when all are the same."""
    there = [model.comparable(row) for row in there]
    wanted = [model.comparable(row) for row in wanted]
    if there == wanted:
        return None
    by_key, should = _by_identity(model, there), _by_identity(model, wanted)
    for key in sorted(by_key.keys() | should.keys()):
        pair = RowPair(by_key.get(key), should.get(key))
        if pair.there != pair.wanted:
            return pair
    first = next(place for place, row in enumerate(there) if place >= len(wanted) or row != wanted[place])
    return RowPair(there[first], there[first])  # the same rows in another order, or one of them twice


def _by_identity(model: ReadModel, rows: Sequence[Row]) -> Mapping[Row, Row]:
    width = len(model.key)
    return {(*row[:width], *(model.value(row, name) for name in model.identity)): row for row in rows}


async def _named(model: ReadModel, pair: RowPair, stored: PrimaryReads, wanted: PrimaryReads) -> StoreDifference:
    row = pair.wanted or pair.there
    assert row is not None
    session_key = 0 if model.name in WITHOUT_SESSION else int(model.value(row, "session_key"))
    ordinal = int(model.value(row, "ordinal")) if "ordinal" in model.columns else None
    name = await wanted.ask(partial(names, session_key=session_key, ordinal=ordinal))
    if name.session_id is None:
        name = await stored.ask(partial(names, session_key=session_key, ordinal=ordinal))
    return StoreDifference(
        "primary", model.name, _session_of(name), _key_of(model, row, name), _entry(model, pair), _what(model, pair)
    )


def _session_of(name: Names) -> str | None:
    if name.tenant in {None, TENANT_DEFAULT}:
        return name.session_id
    return f"{name.session_id} of tenant {name.tenant}"


def _key_of(model: ReadModel, row: Row, name: Names) -> str:
    if model.name == "vectors":
        return f"message {name.message_id}, chunk {model.value(row, 'chunk')}"
    if model.name not in KEYS:
        return ""
    kind, column = KEYS[model.name]
    return f"{kind} {model.value(row, column)}"


def _entry(model: ReadModel, pair: RowPair) -> int:
    """Return the entry that determines the right value of a row, as far as the row shows it."""
    row = pair.wanted or pair.there
    assert row is not None
    changed = set(_changed(model, pair))
    match model.name:
        case "sessions":
            is_born = changed and changed <= BORN | {"created_at_ms"}
            return int(model.value(row, "session_key" if is_born else "updated_index"))
        case "messages" if changed and changed <= EMBEDDING:
            return int(model.value(row, "vectors_index")) or int(row[0])
        case _ if model.is_slotted:
            return int(row[0])
        case "timeline" | "setbacks":
            return int(model.value(row, "log_index"))
        case _:
            return 0


def _what(model: ReadModel, pair: RowPair) -> str:
    if pair.there is None:
        return "is missing"
    if pair.wanted is None:
        return "is there, but the log says that it is not"
    changed = _changed(model, pair)
    if not changed:
        return "is not in its place, or is there twice"
    return "; ".join(_difference(name, *values) for name, values in changed.items())


def _difference(name: str, there: object, wanted: object) -> str:
    if (
        type(there) in TOLD and type(wanted) in TOLD and not name.endswith("_hash")
    ):  # hashes of users' and agents' names
        return f"{name} is {there}, the log says {wanted}"
    return f"{name} differs"


def _changed(model: ReadModel, pair: RowPair) -> dict[str, tuple[object, object]]:
    if pair.there is None or pair.wanted is None:
        return {}
    columns = [column.strip('"') for column in model.columns]
    return {
        name: (model.value(pair.there, name), model.value(pair.wanted, name))
        for name in columns
        if model.value(pair.there, name) != model.value(pair.wanted, name)
    }
