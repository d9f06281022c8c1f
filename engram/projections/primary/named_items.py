"""Loading and writing named items (facts and records) for a fold. `tables` declares how each kind is stored."""

# ruff: noqa: S608 - statements are put together from constants of the state machine and of `tables`; values are always bound

from collections.abc import Iterable, Sequence

from engram.disk.bulk import change_rows, insert_rows
from engram.disk.database import Connection
from engram.projections.primary.tables import THING_TABLES, ThingTable
from engram.projections.state_machine.erasures import Erasure
from engram.projections.state_machine.rules import Needs
from engram.projections.state_machine.state import BatchState, SessionState


def load(connection: Connection, life: SessionState, needs: Needs) -> None:
    """Load the items of a session that a batch needs."""
    for (kind, field), values in needs.things.items():
        kept, things = THING_TABLES[kind], life.of(kind)
        # Conditions that always hold let SQLite use partial indexes.
        query = f"SELECT {kept.loaded} FROM {kept.table.name} WHERE session_key = ? AND session_key > 0 AND {field} <> '' AND {field} = ?"
        for value in sorted(values):
            for row in connection.execute(query, (life.key, value)):
                things[row[1]] = kept.state(*row)


def take_out(connection: Connection, ended: Sequence[SessionState], lives: Sequence[SessionState]) -> None:
    """Remove the items that a batch deleted or replaced. Call it before the rows of deleted sessions are removed."""
    for kind, kept in THING_TABLES.items():
        name = kept.table.name
        out = f"UPDATE {name} SET session_key = 0" if kept.lingers_for else kept.table.forget
        gone = [(slot,) for life in (*ended, *lives) if kind in life.things for slot in life.things[kind].gone]
        change_rows(connection, f"{out} WHERE slot = ?", gone)
        uncount = f"UPDATE state SET {name} = {name} - (SELECT {kept.counted} FROM sessions WHERE session_key = ?)"
        change_rows(connection, uncount, [(life.key,) for life in ended])


def insert(connection: Connection, view: BatchState, lives: Sequence[SessionState]) -> None:
    """Insert the items that a batch added, and update the counts. Call it after the rows of new sessions are written."""
    for kind, kept in THING_TABLES.items():
        changed = [(life.key, life.things[kind]) for life in lives if kind in life.things]
        new = [(key, thing) for key, things in changed for thing in things.new.values()]
        new += [(0, thing) for of_kind, thing in view.brief if of_kind is kind]
        rows = sorted((thing.slot, key, *kept.row(thing)) for key, thing in new)  # the table takes them at its end only
        insert_rows(connection, kept.table.insert, rows)
        _count(
            connection, kept, [(more, key) for key, things in changed if (more := len(things.new) - len(things.gone))]
        )


def _count(connection: Connection, kept: ThingTable, changes: Sequence[tuple[int, int]]) -> None:
    """Add to the counts of sessions, given with their keys, and to the total."""
    if changes:
        name = kept.table.name
        change_rows(
            connection, f"UPDATE sessions SET {kept.counted} = {kept.counted} + ? WHERE session_key = ?", changes
        )
        connection.execute(f"UPDATE state SET {name} = {name} + ?", (sum(more for more, _ in changes),))


def drop_texts(connection: Connection, erasures: Iterable[Erasure]) -> None:
    """Blank deleted items that are now erased from the log, in the caller's transaction."""
    tables = {kept.lingers_for: kept.table for kept in THING_TABLES.values()}
    for erasure in erasures:
        if erasure.kind in tables:
            statement = f"{tables[erasure.kind].forget} WHERE slot = ? AND session_key = 0"
            connection.execute(statement, (erasure.source_index,))
