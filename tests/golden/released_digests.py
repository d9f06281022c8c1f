"""Digests of today's read models as the releases up to 0.8.0 took them, to compare with those in the golden files.

A release left out the columns that earlier ones lacked, while those had their defaults.
"""

import hashlib
import sqlite3
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path

from engram.log.disk.sqlite import SqliteLog
from engram.node.offline_log import OfflineLog
from engram.projections.maintenance.replay import replay_up_to
from engram.projections.primary.row_scan import READ_MODELS, ReadModel, Row
from engram.projections.primary.store import PrimaryStore

MODELS = {model.name: model for model in READ_MODELS}

RELEASED_COLUMNS = {
    "sessions": {"record_count": "nullif(record_count, 0)"}
    | dict.fromkeys(["project", "recall", "changed_index", "changed_at_ms", "owned_at_ms"]),
    "messages": dict.fromkeys(["said_index", "edited_index", "edited_at_ms"]),
    "records": {
        "message_id": "message_id || other_message_ids",
        "other_message_ids": None,
        "changed_index": "iif(changed_slot = slot, NULL, changed_index)",
        "changed_at_ms": "nullif(changed_at_ms, at_ms)",
    },
    "recall_vectors": {"model": "nullif(model, 'minilm')", "shares_previous": "nullif(shares_previous, 0)"},
    "totals": {"records": "nullif(records, 0)"},
}
"""By read model: what a release digested in place of a column; None: nothing."""

ADDED_COLUMN_COUNTS = {
    "sessions": [1], "messages": [3, 1], "records": [2], "recall_vectors": [1, 1], "tombstones": [1], "totals": [1],
}  # fmt: skip
"""By read model: how many columns each release added at the end."""


async def compute_released_digests(log_path: Path, index: int, names: Iterable[str]) -> dict[str, str]:
    """Fold a log up to `index`, and return the digests of the read models with these names."""
    projections = log_path.with_name("replayed.db")
    log, store = await SqliteLog.open(log_path, read_only=True), await PrimaryStore.open(projections)
    await replay_up_to(OfflineLog(log, index).read, store, index)
    await store.close()
    await log.close()
    with closing(sqlite3.connect(projections)) as connection:
        return {name: _compute_digest(connection, MODELS[name]) for name in names}


def _compute_digest(connection: sqlite3.Connection, model: ReadModel) -> str:
    columns = [RELEASED_COLUMNS.get(model.name, {}).get(column, column) for column in model.columns]
    model = model._replace(columns=[column for column in columns if column])
    rows = connection.execute(f"{model.select_sql} ORDER BY {model.order_by_sql}")
    text = "".join(repr(_remove_unused_columns(model, model.normalize_row(row))) for row in rows)
    return hashlib.sha256(text.encode("utf-8", "surrogatepass")).hexdigest()


def _remove_unused_columns(model: ReadModel, row: Row) -> Row:
    for count in reversed(ADDED_COLUMN_COUNTS.get(model.name, ())):
        if row[-count:].count(None) < count:
            break
        row = row[:-count]
    return row
