"""Records: what counts, in log order."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from engram.events import Event, KeyMade
from engram.projections.eraser import Eraser
from engram.projections.state_machine.state import Outcome
from tests.projections.histories import (
    MemoryLog,
    appended,
    apply,
    created,
    deleted,
    open_store,
    session_deleted,
    to_entries,
)
from tests.property.test_records import forgotten, put, record_deleted

ACCEPTED, CONFLICT, UNKNOWN = Outcome.ACCEPTED, Outcome.CONFLICT, Outcome.UNKNOWN
A, B = '{"a":1}', '{"a":2}'


def of(message_id: str, source_index: int, key: str = "k") -> Event:
    return put(key, A, message_id=message_id, source_index=source_index)


@pytest.mark.parametrize(
    ("history", "outcome"),
    [
        ([put("k", A), put("k", A)], ACCEPTED),
        ([put("k", A, expected_index=0)], ACCEPTED),
        ([put("k", A), put("k", B, expected_index=0)], CONFLICT),
        ([put("k", A), put("k", B, expected_index=1)], ACCEPTED),
        ([put("k", A), put("k", B), put("k", A, expected_index=1)], CONFLICT),
        ([put("k", A, expected_index=7)], CONFLICT),
        ([put("k", A), record_deleted("k"), put("k", B, expected_index=0)], ACCEPTED),
        ([put("k", A, expires_at_ms=1), put("k", B), record_deleted("k", expected_index=1)], CONFLICT),
        ([[put("k", A), put("k", B)]], CONFLICT),
        ([appended("m"), of("m", 1)], ACCEPTED),
        ([[appended("m"), of("m", 0)]], ACCEPTED),
        ([appended("m"), deleted("m"), of("m", 1)], UNKNOWN),
        ([of("m", 1)], UNKNOWN),
        ([appended("m"), session_deleted(), appended("m"), of("m", 1)], UNKNOWN),
        ([appended("m"), session_deleted(), appended("m"), of("m", 3)], ACCEPTED),
        ([appended("m"), put("k", A), of("m", 1)], CONFLICT),
        ([appended("m"), of("m", 1), deleted("m"), record_deleted("k")], UNKNOWN),
    ],
)
@pytest.mark.parametrize("batch", [1, 9])
async def test_last_entry_gets_its_verdict_from_the_earlier_state(
    tmp_path: Path, history: Sequence[Event], outcome: Outcome, batch: int
) -> None:
    store = await open_store(tmp_path)
    verdicts = await apply(store, to_entries(history), batch=batch)
    await store.close()

    assert verdicts[-1][-1].outcome is outcome


@pytest.mark.parametrize(
    ("limits", "outcome"),
    [
        ({}, ACCEPTED),
        ({"user_id": "ann"}, ACCEPTED),
        ({"user_id": "ben"}, Outcome.FORBIDDEN),
        ({"user_id": "ann", "agent_id": "bot"}, Outcome.FORBIDDEN),
        ({"session_prefix": "s"}, Outcome.FORBIDDEN),
    ],
)
async def test_forgetting_a_user_requires_access_to_all_of_their_sessions(
    tmp_path: Path, limits: Mapping[str, Any], outcome: Outcome
) -> None:
    key = KeyMade(session_id="", at_ms=1, key_id="k", public_key=b"k", name="a key", rights=["forget"], **limits)
    store = await open_store(tmp_path)
    verdicts = await apply(store, to_entries([key, created("s1", user_id="ann"), replace(forgotten("ann"), by="k")]))
    sessions = await store.sessions(tenant="default", limit=9)
    await store.close()

    assert verdicts[-1][0].outcome is outcome
    assert bool(sessions) is (outcome is Outcome.FORBIDDEN)


async def test_a_user_who_comes_back_is_a_new_one(tmp_path: Path) -> None:
    store = await open_store(tmp_path)
    log = MemoryLog(
        to_entries([[created(f"s{n}", user_id="ann"), appended("m1", "secret", session_id=f"s{n}")] for n in range(5)])
    )
    log.append(forgotten("ann"))
    log.append(created("s1", user_id="ann"))
    await apply(store, log.committed)
    while await Eraser.offline(log, store).erase_log_batch():
        pass
    sessions = await store.sessions(tenant="default", limit=9, user_id="ann")
    await store.close()

    assert [(session.session_id, session.session_key, session.message_count) for session in sessions] == [("s1", 7, 0)]
    assert not any(b"secret" in entry.data for entry in log.committed)
