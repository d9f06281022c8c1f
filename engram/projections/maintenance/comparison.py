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
    ClientIds,
    ReadModel,
    Row,
    RowKey,
    find_client_ids,
    read_slice,
)
from engram.projections.primary.tables import TEXT_TABLES
from engram.session_ids import describe_session as session_title
from engram.session_ids import is_client_session

SLICE_ROWS: Final = 2_000
"""Rows of a piece, if they are short: some 10 ms of reading, during which the file cannot be scrubbed."""

QUOTABLE_TYPES: Final = frozenset({int, type(None)})
"""Types of values that a difference quotes: everything else may be a user's text."""

CREATION_COLUMNS: Final = frozenset(
    {"tenant", "session_id", "agent_id", "user_id", "metadata", "agent_hash", "user_hash"}
)
"""Columns of a session that only its first entry sets, with the creation time."""

EMBEDDING_COLUMNS: Final = frozenset({"embedding", "vectors_index", "model"})
"""Columns of a message that a later entry may change."""


SESSIONLESS_MODELS: Final = frozenset({"totals", "tenants"})
"""Read models that are not about sessions."""


ROW_LABELS: Final[Mapping[str, tuple[str, str]]] = {
    "messages": ("message", "message_id"),
    "tombstones": ("message", "message_id"),
    **{table.name: table.client_label for table in TEXT_TABLES},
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
        location = [describe_session(self.session_id)] if self.session_id else []
        location += [self.key] if self.key else []
        location += [f"entry {self.log_index}"] if self.log_index else []
        name = self.model if self.projection == "primary" else f"{self.projection}: {self.model}"
        return f"{name}: {', '.join(location) or 'the whole'}: {self.what}"


def describe_session(session_id: str) -> str:
    """Return a readable name for a session, which may be one that engram created itself."""
    bare_id, separator, tenant = session_id.partition(" of tenant ")
    return f"session {session_id}" if is_client_session(bare_id) else f"{session_title(bare_id)}{separator}{tenant}"


type CatchUp = Callable[[int], Awaitable[None]]
"""Folds the other store up to a log index, and not further."""


async def compare_stores(
    stored: PrimaryReads, expected: PrimaryReads, catch_up: CatchUp, *, rows: int = SLICE_ROWS, tries: int = 1
) -> AsyncIterator[int | StoreDifference]:
    """Yield how many rows were found equal since, and the first difference of each read model.

    A piece that differs is read `tries` times: entries may be erased while they are folded again, and then the fold differs
    until it reaches the deletion.

    Raises:
        CorruptionError: The file of `stored` cannot be read.
    """
    for model in READ_MODELS:
        async for step in _compare_model(model, stored, expected, catch_up, rows, tries):
            yield step


class _SliceResult(NamedTuple):
    """The comparison of one piece. It has none of the equal rows, so they are freed before the next piece is read."""

    rows: int
    end: RowKey | None
    mismatch: RowPair | None


async def _compare_model(
    model: ReadModel, stored: PrimaryReads, expected: PrimaryReads, catch_up: CatchUp, limit: int, tries: int
) -> AsyncIterator[int | StoreDifference]:
    after: RowKey | None = None
    while True:
        result = await _compare_slice(model, stored, expected, catch_up, after, limit)
        for _ in range(tries - 1):
            if result.mismatch is None:
                break
            result = await _compare_slice(model, stored, expected, catch_up, after, limit)
        if result.mismatch is not None:
            yield await _build_difference(model, result.mismatch, stored, expected)
            return
        yield result.rows
        if result.end is None:
            return
        after = result.end


async def _compare_slice(
    model: ReadModel, stored: PrimaryReads, expected: PrimaryReads, catch_up: CatchUp, after: RowKey | None, limit: int
) -> _SliceResult:
    row_slice = await stored.run_query(partial(read_slice, model=model, after=after, limit=limit))
    await catch_up(row_slice.applied_index)
    expected_slice = await expected.run_query(
        partial(read_slice, model=model, after=after, limit=len(row_slice.rows) + limit, end=row_slice.end)
    )
    if (end := expected_slice.end) is not None and end != row_slice.end:
        # The expected rows filled a batch sooner. The stored ones after them would look like surplus ones.
        row_slice = row_slice._replace(rows=[row for row in row_slice.rows if model.row_key(row) <= end], end=end)
    mismatch = find_first_mismatch(model, row_slice.rows, expected_slice.rows)
    return _SliceResult(len(row_slice.rows), row_slice.end, mismatch)


class RowPair(NamedTuple):
    """A row as it is, and as it should be; None where there is none."""

    actual: Row | None
    expected: Row | None


def find_first_mismatch(model: ReadModel, actual: Sequence[Row], expected: Sequence[Row]) -> RowPair | None:
    """Return the first rows that differ, in log order; None when all are the same."""
    actual = [model.normalize_row(row) for row in actual]
    expected = [model.normalize_row(row) for row in expected]
    if actual == expected:
        return None
    actual_by_key, expected_by_key = _index_by_identity(model, actual), _index_by_identity(model, expected)
    for key in sorted(actual_by_key.keys() | expected_by_key.keys()):
        pair = RowPair(actual_by_key.get(key), expected_by_key.get(key))
        if pair.actual != pair.expected:
            return pair
    first = next(
        position for position, row in enumerate(actual) if position >= len(expected) or row != expected[position]
    )
    return RowPair(actual[first], actual[first])  # the same rows in another order, or one of them twice


def _index_by_identity(model: ReadModel, rows: Sequence[Row]) -> Mapping[Row, Row]:
    width = len(model.key)
    return {(*row[:width], *(model.column_value(row, name) for name in model.identity)): row for row in rows}


async def _build_difference(
    model: ReadModel, pair: RowPair, stored: PrimaryReads, expected: PrimaryReads
) -> StoreDifference:
    row = pair.expected or pair.actual
    assert row is not None
    session_key = 0 if model.name in SESSIONLESS_MODELS else int(model.column_value(row, "session_key"))
    ordinal = int(model.column_value(row, "ordinal")) if "ordinal" in model.columns else None
    ids = await expected.run_query(partial(find_client_ids, session_key=session_key, ordinal=ordinal))
    if ids.session_id is None:
        ids = await stored.run_query(partial(find_client_ids, session_key=session_key, ordinal=ordinal))
    return StoreDifference(
        "primary",
        model.name,
        _format_session(ids),
        _format_row_key(model, row, ids),
        _responsible_log_index(model, pair),
        _describe_mismatch(model, pair),
    )


def _format_session(ids: ClientIds) -> str | None:
    if ids.tenant in {None, TENANT_DEFAULT}:
        return ids.session_id
    return f"{ids.session_id} of tenant {ids.tenant}"


def _format_row_key(model: ReadModel, row: Row, ids: ClientIds) -> str:
    if model.name == "vectors":
        return f"message {ids.message_id}, chunk {model.column_value(row, 'chunk')}"
    if model.name not in ROW_LABELS:
        return ""
    kind, column = ROW_LABELS[model.name]
    return f"{kind} {model.column_value(row, column)}"


def _responsible_log_index(model: ReadModel, pair: RowPair) -> int:
    """Return the entry that determines the right value of a row, as far as the row shows it."""
    row = pair.expected or pair.actual
    assert row is not None
    changed = set(_differing_columns(model, pair))
    match model.name:
        case "sessions":
            only_creation_columns = changed and changed <= CREATION_COLUMNS | {"created_at_ms"}
            return int(model.column_value(row, "session_key" if only_creation_columns else "updated_index"))
        case "messages" if changed and changed <= EMBEDDING_COLUMNS:
            return int(model.column_value(row, "vectors_index")) or int(row[0])
        case _ if model.is_keyed_by_slot:
            return int(row[0])
        case "timeline" | "setbacks":
            return int(model.column_value(row, "log_index"))
        case _:
            return 0


def _describe_mismatch(model: ReadModel, pair: RowPair) -> str:
    if pair.actual is None:
        return "is missing"
    if pair.expected is None:
        return "is there, but the log says that it is not"
    changed = _differing_columns(model, pair)
    if not changed:
        return "is not in its place, or is there twice"
    return "; ".join(_describe_column_mismatch(name, *values) for name, values in changed.items())


def _describe_column_mismatch(name: str, actual: object, expected: object) -> str:
    if (
        type(actual) in QUOTABLE_TYPES and type(expected) in QUOTABLE_TYPES and not name.endswith("_hash")
    ):  # hashes of users' and agents' names
        return f"{name} is {actual}, the log says {expected}"
    return f"{name} differs"


def _differing_columns(model: ReadModel, pair: RowPair) -> dict[str, tuple[object, object]]:
    if pair.actual is None or pair.expected is None:
        return {}
    columns = [column.strip('"') for column in model.columns]
    return {
        name: (model.column_value(pair.actual, name), model.column_value(pair.expected, name))
        for name in columns
        if model.column_value(pair.actual, name) != model.column_value(pair.expected, name)
    }
