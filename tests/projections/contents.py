"""Reads the contents of a store without log positions, so that stores built from equivalent logs compare equal."""

import sqlite3
from pathlib import Path
from typing import Any

from engram.projections.primary.row_scan import READ_MODELS

POSITION_COLUMNS = frozenset({"slot", "session_key", "s.session_key", "updated_index", "vectors_index", "only_row"})
"""Columns that hold log indexes, and one that carries no information."""


def read_contents(path: Path) -> dict[str, list[tuple[Any, ...]]]:
    """Return the rows of each read model in the file at `path`, in log order, with session ids in place of session keys.

    Skip the timeline, which holds only log positions.
    """
    connection = sqlite3.connect(f"file:{path}?mode=ro", uri=True)
    try:
        rows = connection.execute("SELECT session_key, tenant, session_id FROM sessions").fetchall()
        names = {key: (tenant, session_id) for key, tenant, session_id in rows}
        rows_by_model: dict[str, list[tuple[Any, ...]]] = {}
        for model in READ_MODELS:
            if model.name == "timeline":
                continue
            columns = [*model.key, *model.columns]
            rows_by_model[model.name] = [
                tuple(
                    names.get(value, value) if column.endswith("session_key") else value
                    for column, value in zip(columns, row, strict=True)
                    if column.endswith("session_key") or column not in POSITION_COLUMNS
                )
                for row in connection.execute(f"{model.select_sql} ORDER BY {model.order_by_sql}")
            ]
        return rows_by_model
    finally:
        connection.close()
