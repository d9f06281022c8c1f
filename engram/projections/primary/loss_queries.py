"""Finds the markers of read messages that say that a message was skipped, or that notes were dropped."""

# ruff: noqa: S608 - queries are put together from constants; values are always bound

from typing import Final

from engram.disk.database import Connection
from engram.events import SessionRestriction
from engram.projections.primary.session_selection import select_sessions
from engram.projections.primary.tables import HAS_LOSS_SQL

_RECORDS: Final = "records r INDEXED BY records_with_losses"
_OF_TENANT: Final = f"""
SELECT value, count(*) FROM {_RECORDS} CROSS JOIN sessions s ON s.session_key = r.session_key
WHERE {HAS_LOSS_SQL} AND tenant = ? GROUP BY value
"""


def count_loss_markers(connection: Connection, tenant: str, reach: SessionRestriction) -> list[tuple[str, int]]:
    """Return each value of such markers in a tenant's sessions within `reach`, and how many have it."""
    if not reach.is_limited:
        return connection.execute(_OF_TENANT, (tenant,)).fetchall()
    selection = select_sessions(tenant, reach)
    query = (
        f"SELECT value, count(*) FROM {selection.source} CROSS JOIN {_RECORDS}"
        f" WHERE {selection.condition} AND r.session_key = s.session_key AND {HAS_LOSS_SQL} GROUP BY value"
    )
    return connection.execute(query, selection.values).fetchall()
