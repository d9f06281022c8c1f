"""Loading and writing named items (facts and records) for a fold. `tables` declares how each kind is stored."""

# ruff: noqa: S608 - statements are put together from constants of the state machine and of `tables`; values are always bound

from collections.abc import Iterable, Sequence

from engram.disk.bulk import insert_rows, update_or_delete_rows
from engram.disk.database import Connection
from engram.projections.primary.tables import ITEM_TABLES, ItemTable
from engram.projections.state_machine.erasures import Erasure
from engram.projections.state_machine.rules import ANY_VALUE, SessionNeeds
from engram.projections.state_machine.state import BatchState, SessionState


def load_items(connection: Connection, session: SessionState, needs: SessionNeeds) -> None:
    """Load the items of a session that a batch needs."""
    for (kind, field), values in needs.item_lookups.items():
        item_table, items = ITEM_TABLES[kind], session.items(kind)
        # Conditions that always hold let SQLite use partial indexes.
        query = f"SELECT {item_table.load_columns} FROM {item_table.table.name} WHERE session_key = ? AND session_key > 0 AND {field} <> ''"
        for value in sorted(values):
            condition, bound = ("", ()) if value == ANY_VALUE else (f" AND {field} = ?", (value,))
            for row in connection.execute(query + condition, (session.key, *bound)):
                items[row[1]] = item_table.from_row(*row)


def remove_items(
    connection: Connection, deleted_sessions: Sequence[SessionState], sessions: Sequence[SessionState]
) -> None:
    """Remove the items that a batch deleted or replaced. Call it before the rows of deleted sessions are removed."""
    for kind, item_table in ITEM_TABLES.items():
        name = item_table.table.name
        remove_sql = (
            f"UPDATE {name} SET session_key = 0" if item_table.deferred_erasure_kind else item_table.table.blank_sql
        )
        removed_slots = [
            (slot,)
            for session in (*deleted_sessions, *sessions)
            if kind in session.items_by_kind
            for slot in session.items_by_kind[kind].removed_slots
        ]
        update_or_delete_rows(connection, f"{remove_sql} WHERE slot = ?", removed_slots)
        if removed_slots:
            connection.execute("UPDATE state SET blanked = blanked + ?", (len(removed_slots),))
        count_sql = f"(SELECT {item_table.count_column} FROM sessions WHERE session_key = ?)"
        decrement_sql = f"UPDATE state SET {name} = {name} - {count_sql}, blanked = blanked + {count_sql}"
        update_or_delete_rows(connection, decrement_sql, [(session.key, session.key) for session in deleted_sessions])


def insert_items(connection: Connection, batch: BatchState, sessions: Sequence[SessionState]) -> None:
    """Insert the items that a batch added, and update the counts. Call it after the rows of new sessions are written."""
    for kind, item_table in ITEM_TABLES.items():
        changed = [(session.key, session.items_by_kind[kind]) for session in sessions if kind in session.items_by_kind]
        added = [(key, item) for key, items in changed for item in items.added.values()]
        added += [(0, item) for item_kind, item in batch.transient_items if item_kind is kind]
        rows = sorted(
            (item.slot, key, *item_table.to_row(item)) for key, item in added
        )  # the table takes them at its end only
        insert_rows(connection, item_table.table.insert_sql, rows)
        _update_counts(
            connection,
            item_table,
            [(delta, key) for key, items in changed if (delta := len(items.added) - len(items.removed_slots))],
        )


def _update_counts(connection: Connection, item_table: ItemTable, changes: Sequence[tuple[int, int]]) -> None:
    """Add to the counts of sessions, given with their keys, and to the total."""
    if changes:
        name = item_table.table.name
        update_or_delete_rows(
            connection,
            f"UPDATE sessions SET {item_table.count_column} = {item_table.count_column} + ? WHERE session_key = ?",
            changes,
        )
        connection.execute(f"UPDATE state SET {name} = {name} + ?", (sum(delta for delta, _ in changes),))


def blank_erased_items(connection: Connection, erasures: Iterable[Erasure]) -> None:
    """Blank deleted items that are now erased from the log, in the caller's transaction."""
    tables = {item_table.deferred_erasure_kind: item_table.table for item_table in ITEM_TABLES.values()}
    for erasure in erasures:
        if erasure.kind in tables:
            statement = f"{tables[erasure.kind].blank_sql} WHERE slot = ? AND session_key = 0"
            connection.execute(statement, (erasure.source_index,))
