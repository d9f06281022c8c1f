"""Reads and writes the records that hold a tenant's state of learning."""

from engram.commands import put_records
from engram.events import record_name
from engram.learning.state import STATE_COLLECTION, StateRecord, build_state_draft, decode_state
from engram.projections.primary.reads import PrimaryReads
from engram.session_ids import LEARNING_SESSION_ID
from engram.writes.recorder import Recorder


async def read_state[StateT: StateRecord](reads: PrimaryReads, tenant: str, kind: type[StateT]) -> StateT:
    """Return a tenant's record of a kind; its defaults if there is none."""
    session = await reads.session(LEARNING_SESSION_ID, tenant)
    name = record_name(STATE_COLLECTION, kind.KEY)
    return decode_state(kind, None if session is None else await reads.record_row(session.session_key, name))


async def write_state(recorder: Recorder, tenant: str, state: StateRecord) -> None:
    """Replace a tenant's record, also at its quota; raises like `Recorder.record`."""
    drafts, at_ms = [build_state_draft(state)], recorder.next_timestamp_ms()
    events = put_records(tenant=tenant, session_id=LEARNING_SESSION_ID, drafts=drafts, at_ms=at_ms)
    await recorder.record(events, checks_quota=False)
