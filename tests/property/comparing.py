"""Compares the read models of two stores, and reports the first row that differs and the events that led to it."""

from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from itertools import zip_longest

import msgspec

from engram import __version__
from engram.disk.database import Connection
from engram.events import Event, decode
from engram.import_export.export_format import ExportHeader, ExportWriter
from engram.projections.entries import LogEntry
from engram.projections.primary.row_scan import READ_MODELS, ReadModel, Row
from engram.projections.primary.store import PrimaryStore

EXPORT_HEADER = ExportHeader(
    engram=__version__, created_at_ms=0, store_id="counterexample", cluster_id="", after=0, session_id=None
)


@dataclass(frozen=True)
class FoldedState:
    """What readers of a store see. Two are equal if their digests are; the rest explains a difference."""

    digests: Mapping[str, str]
    rows: Mapping[str, Sequence[Row]] = field(compare=False, repr=False)
    """The rows of each read model, in the order of their keys."""
    entries: Sequence[LogEntry] = field(compare=False, repr=False)
    """The log that the store has folded."""

    def only(self, table: str) -> FoldedState:
        """Return the state as if all other tables were empty."""
        digests = {name: digest for name, digest in self.digests.items() if name == table}
        return FoldedState(digests, dict.fromkeys(self.rows, ()) | {table: self.rows[table]}, self.entries)


async def read_folded_state(store: PrimaryStore, entries: Sequence[LogEntry]) -> FoldedState:
    """Return the state of `store`, which has folded `entries`."""
    return FoldedState(await store.digest(), await store.run_query(_read_rows), tuple(entries))


def assert_same_state(expected: FoldedState, actual: FoldedState, claim: str) -> None:
    """Fail unless both have the same digests. The report begins with `claim`, and exports the log of `expected`."""
    __tracebackhide__ = True
    if expected == actual:
        return
    lines = [
        f"not true: {claim}",
        *_describe_first_differing_row(expected, actual),
        *_describe_differing_entries(expected.entries, actual.entries),
        "The expected log, for `engram import FILE`; `sed 's/^[^{]*//'` removes the margin:",
        encode_export(expected.entries).decode().rstrip("\n"),
    ]
    raise AssertionError("\n".join(lines))


def encode_export(entries: Sequence[LogEntry]) -> bytes:
    """Return an export of all events of `entries`. A node's own export would omit the deleted ones, which may be the cause."""
    writer = ExportWriter()
    lines = [writer.encode_header(EXPORT_HEADER)]
    for entry in entries:
        if events := _decode_events(entry):
            # An import requires one time for an entry, as a node records it; an explicit example may have several.
            events = [msgspec.structs.replace(event, at_ms=events[0].at_ms) for event in events]
            lines.append(writer.encode_entry(entry.index, events))
    lines.append(writer.encode_trailer(entries[-1].index if entries else 0))
    return b"".join(lines)


def _read_rows(connection: Connection) -> dict[str, list[Row]]:
    rows = {}
    for model in READ_MODELS:
        with closing(connection.execute(f"{model.select_sql} ORDER BY {model.order_by_sql}")) as cursor:
            rows[model.name] = [model.normalize_row(row) for row in cursor.fetchall()]
    return rows


def _describe_first_differing_row(expected: FoldedState, actual: FoldedState) -> list[str]:
    for model in READ_MODELS:
        for expected_row, actual_row in zip_longest(expected.rows[model.name], actual.rows[model.name]):
            if repr(expected_row) != repr(actual_row):  # as the digest does, which tells 1 from 1.0
                return _describe_rows(model, expected_row, actual_row)
    return [f"All rows are equal, but the digests are not: {expected.digests}, {actual.digests}"]


def _describe_rows(model: ReadModel, expected: Row | None, actual: Row | None) -> list[str]:
    """Describe the rows at one position of a table; None if the table ends before it."""
    key_length = len(model.key)
    if expected is not None and actual is not None and expected[:key_length] != actual[:key_length]:
        # Rows are ordered by key, so the other table lacks the one with the lower key.
        expected, actual = (expected, None) if expected[:key_length] < actual[:key_length] else (None, actual)
    expected_columns, actual_columns = _name_columns(model, expected), _name_columns(model, actual)
    columns = expected_columns or actual_columns
    key_names = dict.fromkeys([*list(columns)[:key_length], *model.identity])
    lines = [f"table {model.name}, key {_format_columns({name: columns[name] for name in key_names})}"]
    if expected_columns and actual_columns:
        lines += [
            f"  {name}: expected {value!r}, actual {actual_columns[name]!r}"
            for name, value in expected_columns.items()
            if repr(value) != repr(actual_columns[name])
        ]
    lines.append(f"  expected row: {_format_columns(expected_columns) or 'none'}")
    lines.append(f"  actual row:   {_format_columns(actual_columns) or 'none'}")
    return lines


def _name_columns(model: ReadModel, row: Row | None) -> dict[str, object]:
    if row is None:
        return {}
    names = [name.split(".")[-1].strip('"') for name in (*model.key, *model.columns)]
    if model.is_keyed_by_slot:
        names[0] = "log_index"  # all that is compared of a slot
    return dict(zip(names, row, strict=True))


def _format_columns(columns: Mapping[str, object]) -> str:
    return ", ".join(f"{name}={value!r}" for name, value in columns.items())


def _describe_differing_entries(expected: Sequence[LogEntry], actual: Sequence[LogEntry]) -> list[str]:
    expected_data = {entry.index: entry.data for entry in expected}
    return [
        f"Entry {entry.index} of the actual log is instead: {_decode_events(entry) or 'empty'}"
        for entry in actual
        if entry.data != expected_data.get(entry.index)
    ]


def _decode_events(entry: LogEntry) -> Sequence[Event]:
    return decode(entry.data) if entry.data else ()
