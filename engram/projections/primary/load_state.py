"""Loading the state that a fold needs from projections.db."""

from collections.abc import Mapping, Sequence
from typing import Any

from engram.disk.bulk import look_up
from engram.disk.database import Connection
from engram.events import TENANT_DEFAULT
from engram.projections.primary import keyring, named_items, summaries
from engram.projections.primary.schema import metadata_of
from engram.projections.state_machine.rules import Needs
from engram.projections.state_machine.state import BatchState, MessageState, SessionState
from engram.projections.state_machine.summary_coverage import SummaryState

_LIFE = """
WITH wanted (tenant, session_id) AS (VALUES (?,?))
SELECT tenant, session_id, s.session_key, created_at_ms, agent_id, user_id, metadata, visibility, updated_at_ms,
  updated_index, message_count, token_count, pending_embeddings, abandoned_embeddings, next_ordinal,
  vectors_index, deletions, summary_count, summarized_count, given_up_ordinal, text_bytes
FROM wanted CROSS JOIN sessions s USING (tenant, session_id) LEFT JOIN profiles p ON p.session_key = s.session_key
"""
_MESSAGE = """
WITH wanted (session_key, message_id) AS (VALUES (?,?))
SELECT session_key, message_id, slot, ordinal, role, text, tokens, at_ms, embedding, vectors_index, model, data, original
FROM wanted CROSS JOIN messages USING (session_key, message_id) CROSS JOIN contents USING (slot)
"""
_TOMBSTONE = "SELECT 1 FROM tombstones WHERE session_key = ? AND message_id = ?"


def load(
    connection: Connection, needed: Mapping[tuple[str, str], Needs], stamps: tuple[int, int] | None = None
) -> BatchState:
    """Return a `BatchState` with the needed data that exists. `times` are its `last_at_ms` and `now_ms`, if the caller has them."""
    view = BatchState(*(stamps or connection.execute("SELECT last_at_ms, now_ms FROM state").fetchone()))
    if any(needs.user_hashes for needs in needed.values()):
        needed = {**_owned(connection, needed), **needed}
    for tenant, session_id, *columns in look_up(connection, _LIFE, list(needed)):
        view.lives[tenant, session_id] = _life(columns, tenant, session_id)
    lives = {life.key: (life, needed[session]) for session, life in view.lives.items()}
    _load_messages(connection, lives)
    for life, needs in lives.values():
        if needs.things:
            named_items.load(connection, life, needs)
        if needs.summarized_ids or (needs.deleted_ids and life.summaries):
            summaries.load(connection, life, needs)
    if key_ids := {key_id for needs in needed.values() for key_id in needs.key_ids}:
        view.keys.known = keyring.find(connection, key_ids)
    _load_tenants(connection, view, needed)
    return view


def _owned(connection: Connection, needed: Mapping[tuple[str, str], Needs]) -> dict[tuple[str, str], Needs]:
    """Return the sessions of users all of whose sessions are needed."""
    users = [(tenant, user_hash) for (tenant, _), needs in needed.items() for user_hash in needs.user_hashes]
    query = "SELECT session_id FROM sessions WHERE tenant = ? AND user_hash = ?"
    return {(user[0], row[0]): Needs() for user in users for row in connection.execute(query, user)}


def _load_tenants(connection: Connection, view: BatchState, needed: Mapping[tuple[str, str], Needs]) -> None:
    """Load what is known of the tenants: the default one matters only where it gets limits."""
    tenants = {tenant for tenant, session_id in needed if tenant != TENANT_DEFAULT or not session_id}
    if not tenants:
        return
    view.keys.tenants = keyring.find_tenants(connection, tenants)
    changed = {tenant for tenant, session_id in needed if not session_id}
    if changed:
        view.keys.sessions = {tenant: held.sessions for tenant, held in keyring.find_held(connection, changed).items()}
    for (tenant, _), needs in needed.items():
        if needs.all_keys:
            view.keys.known.update(keyring.find_of_tenant(connection, tenant))


def _life(row: Sequence[Any], tenant: str, session_id: str) -> SessionState:
    life = SessionState(row[0], tenant, session_id, row[1], row[2], row[3], metadata_of(row[4]))
    (
        life.visibility,
        life.updated_at_ms,
        life.updated_index,
        life.message_count,
        life.token_count,
        life.pending,
        life.abandoned,
        life.next_ordinal,
        life.vectors_index,
        life.deletions,
        summary_count,
        summarized_count,
        given_up_ordinal,
        life.text_bytes,
    ) = row[5:]
    if summary_count or given_up_ordinal:
        life.summaries = SummaryState(summary_count, summarized_count)
    life.loaded = life.counters()
    return life


def _load_messages(connection: Connection, lives: Mapping[int, tuple[SessionState, Needs]]) -> None:
    wanted = [(key, message_id) for key, (_, needs) in lives.items() for message_id in needs.message_ids]
    for key, message_id, *columns in look_up(connection, _MESSAGE, wanted):
        lives[key][0].messages[message_id] = MessageState(*columns)
    for life, needs in lives.values():
        if life.deletions:
            for message_id in needs.message_ids - life.messages.keys():
                if connection.execute(_TOMBSTONE, (life.key, message_id)).fetchone():
                    life.tombstones.add(message_id)
