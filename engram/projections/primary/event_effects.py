"""Queries for which events of the log have an effect, and for the current state of what they refer to.

Nothing is stored for this: the state machine's decisions are inferred from the read models. An entry that had an effect is in the
timeline of its session, and an accepted message or fact has a row with its entry's index. So the results also hold for a rewritten log.
"""

from collections.abc import Sequence
from typing import Final

from engram.disk.database import Connection
from engram.events import ENDINGS, RecordPut, SessionDeleted
from engram.projections.primary.load_state import load
from engram.projections.primary.queries import snapshot
from engram.projections.state_machine.erasures import record_subject
from engram.projections.state_machine.fold import RULES, Decoded, needs
from engram.projections.state_machine.retention import PresentEffects

_NAMED: Final = """
SELECT log_index FROM timeline WHERE session_key = ?1 AND log_index {beyond} ?2
UNION SELECT log_index FROM traces WHERE session_key = ?1 AND log_index {beyond} ?2
ORDER BY log_index {order} LIMIT ?3
"""
_LIFE: Final = "SELECT session_key FROM sessions WHERE tenant = ? AND session_id = ?"
_TOUCHED: Final = "SELECT 1 FROM timeline WHERE session_key = ? AND log_index = ?"

_NEXT_VERSION: Final = """
SELECT min(log_index) FROM (
  SELECT r.log_index FROM traces r JOIN timeline t ON t.session_key = r.session_key AND t.log_index = r.log_index
  WHERE r.session_key = ?1 AND r.subject = ?3 AND r.log_index > ?2
  UNION ALL SELECT slot >> 20 FROM records WHERE session_key = ?1 AND session_key > 0 AND name = ?4 AND slot >> 20 > ?2
)
"""


def effective(connection: Connection, entries: Sequence[Decoded]) -> list[list[bool]]:
    """Return for each event of each entry whether it has an effect.

    Events that were refused, duplicates, or too late have none, nor do those whose data was deleted since, even if it is
    still in the log. The deletion of a session always has one.
    """
    known = standing(connection, entries)
    return [_effective(entry, known) for entry in entries]


def without_effect(connection: Connection, entries: Sequence[Decoded]) -> set[int]:
    """Return the log indexes of `entries`, all of which were folded, that left nothing in the read models.

    They were refused, duplicates, or too late. Entries of a session that was deleted, or created again since, are never
    among them, nor are entries that delete one.
    """
    with snapshot(connection):
        return {entry.log_index for entry in entries if entry.events and _had_none(connection, entry)}


def _had_none(connection: Connection, entry: Decoded) -> bool:
    life = connection.execute(_LIFE, (entry.events[0].tenant, entry.events[0].session_id)).fetchone()
    if life is None or life[0] > entry.log_index or any(isinstance(event, SessionDeleted) for event in entry.events):
        return False
    return connection.execute(_TOUCHED, (life[0], entry.log_index)).fetchone() is None


def named(
    connection: Connection, session_key: int, *, after: int = 0, limit: int, descending: bool = False
) -> list[int]:
    """Return the log indexes of the entries that are about a session, whether they had an effect or not.

    Those after the index `after`, or down from it.
    """
    beyond, order = ("<", "DESC") if descending else (">", "ASC")
    query = _NAMED.format(beyond=beyond, order=order)
    return [row[0] for row in connection.execute(query, (session_key, after, limit)).fetchall()]


def _effective(entry: Decoded, standing: PresentEffects) -> list[bool]:
    if not entry.events:
        return []
    life = standing.lives.get((entry.events[0].tenant, entry.events[0].session_id))
    if life is None or (life.key, entry.log_index) not in standing.effective:
        is_over = life is None or life.key > entry.log_index
        return [is_over and isinstance(event, ENDINGS) for event in entry.events]
    counted: list[bool] = []
    made: dict[str, int] = {}
    for event in entry.events:
        rules = RULES[type(event)]
        subject = rules.makes(event)
        counted.append(rules.counts(life, event, entry.log_index) is True and subject not in made)
        if subject and counted[-1]:
            made[subject] = len(counted) - 1
        if (earlier := made.pop(rules.ends(event), None)) is not None:
            counted[earlier] = False  # it was made and deleted again by one entry
    return counted


def standing(connection: Connection, entries: Sequence[Decoded]) -> PresentEffects:
    """Return the present effects of `entries`, all of which must have been folded."""
    with snapshot(connection):
        lives = load(connection, needs(entries)).lives
        places = {
            (life.key, entry.log_index)
            for entry in entries
            if entry.events and (life := lives.get((entry.events[0].tenant, entry.events[0].session_id))) is not None
        }
        effective = {place for place in places if connection.execute(_TOUCHED, place).fetchone() is not None}
        versions = {
            (life.key, entry.log_index, event.name): index
            for entry in entries
            for event in entry.events
            if isinstance(event, RecordPut)
            and (life := lives.get((event.tenant, event.session_id))) is not None
            and (index := _next_version(connection, life.key, entry.log_index, event.name)) is not None
        }
    return PresentEffects(lives, frozenset(effective), versions)


def _next_version(connection: Connection, session_key: int, log_index: int, name: str) -> int | None:
    values = (session_key, log_index, record_subject(name), name)
    index: int | None = connection.execute(_NEXT_VERSION, values).fetchone()[0]
    return index
