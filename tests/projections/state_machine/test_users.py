"""Forgetting a user: sessions, keys and tombstones, in the order of the log."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from engram.events import (
    Event,
    KeyMade,
    SessionExpired,
    SessionRestriction,
    UserForgotten,
    decode,
    owner_hash,
    user_digest,
)
from engram.projections.eraser import Eraser
from engram.projections.primary import tombstones
from engram.projections.primary.store import PrimaryStore
from engram.projections.state_machine.key_state import ApiKey
from engram.projections.state_machine.state import Outcome, TombstoneSubject
from engram.projections.state_machine.users import hash_tombstone_subject, user_tombstone_subject
from tests.projections.histories import (
    MemoryLog,
    appended,
    apply,
    created,
    embedded,
    open_store,
    pinned,
    session_deleted,
    to_entries,
)

FORGOTTEN = UserForgotten(
    session_id="", at_ms=50, user_hash=owner_hash("default", "ann"), user_digest=user_digest("default", "ann")
)


def key(key_id: str, **limits: Any) -> Event:
    return KeyMade(
        session_id="", at_ms=1, key_id=key_id, public_key=b"k", name=f"phone {key_id}", rights=["read"], **limits
    )


async def folded(folder: Path, log: MemoryLog, name: str, batch: int = 1024) -> PrimaryStore:
    (folder / name).mkdir()
    store = await open_store(folder / name)
    await apply(store, log.committed, batch=batch)
    return store


async def deletion_times(store: PrimaryStore, *subjects: TombstoneSubject) -> list[int | None]:
    deleted_at_ms = await store.run_query(lambda connection: tombstones.deletion_times(connection, subjects, 1_000))
    return [deleted_at_ms.get(subject) for subject in subjects]


@pytest.mark.parametrize("batch", [1, 100])
async def test_keys_of_a_forgotten_user_end_and_no_longer_name_the_user(tmp_path: Path, batch: int) -> None:
    end = replace(FORGOTTEN, by="k1")
    history = [key("k1", user_id="ann"), key("k2", user_id="ben"), key("k3"), created(user_id="ann"), end]
    log = MemoryLog(to_entries(history))
    store = await folded(tmp_path, log, "full", batch)
    while await Eraser.offline(log, store).erase_log_batch():
        pass
    refolded = await folded(tmp_path, log, "erased", batch)

    keys: Sequence[ApiKey] = [store.keyring.keys[name] for name in ("k1", "k2", "k3")]
    assert [each.revoked_index for each in keys] == [5, 0, 0]
    assert [each.name for each in keys] == ["key of a forgotten user", "phone k2", "phone k3"]
    assert refolded.keyring.keys == store.keyring.keys
    assert not any(b"ann" in entry.data or b"phone k1" in entry.data for entry in log.committed)
    await store.close()
    await refolded.close()


async def test_a_deletion_does_not_name_the_user_that_its_writer_was_restricted_to(tmp_path: Path) -> None:
    reach = SessionRestriction(user_id="ann")
    history: list[Event] = [
        created(user_id="ann"),
        replace(session_deleted(), reach=reach),
        created(user_id="ann"),
        replace(FORGOTTEN, reach=reach),
    ]
    log = MemoryLog(to_entries(history))
    store = await folded(tmp_path, log, "full")
    while await Eraser.offline(log, store).erase_log_batch():
        pass
    refolded = await folded(tmp_path, log, "erased")

    assert [decode(entry.data) if entry.data else [] for entry in log.committed] == [
        [],
        [session_deleted()],
        [],
        [FORGOTTEN],
    ]
    assert await refolded.digest() == await store.digest()
    await store.close()
    await refolded.close()


async def test_tombstones_are_the_same_after_the_entries_of_the_sessions_are_erased(tmp_path: Path) -> None:
    s1 = TombstoneSubject("default", "s1")
    event = replace(FORGOTTEN, graves=[hash_tombstone_subject(s1)])
    log = MemoryLog(to_entries([created("s1", user_id="ann"), event]))
    store = await folded(tmp_path, log, "full")
    await Eraser.offline(log, store).erase_log_batch()
    refolded = await folded(tmp_path, log, "erased")

    for each in (store, refolded):
        assert await deletion_times(
            each, s1, user_tombstone_subject(event.tenant, event.user_digest), TombstoneSubject("default", "s2")
        ) == [
            50,
            50,
            None,
        ]
        await each.close()


async def test_an_imported_deletion_leaves_the_sessions_of_a_new_user(tmp_path: Path) -> None:
    events: list[Event] = [
        replace(created(name, user_id="ann"), at_ms=at_ms) for name, at_ms in (("old", 9), ("new", 60))
    ]
    log = MemoryLog(to_entries([*events, replace(FORGOTTEN, made_before_ms=50)]))
    store = await folded(tmp_path, log, "full")

    assert [row.session_id for row in await store.sessions(tenant="default", limit=9)] == ["new"]
    await store.close()


@pytest.mark.parametrize(
    ("between", "survives"),
    [([], False), ([pinned("f")], True), ([embedded("m", 1)], True), ([appended("m", session_id="t")], False)],
)
@pytest.mark.parametrize("batch", [1, 100])
async def test_a_session_expires_unless_something_has_changed_it(
    tmp_path: Path, *, between: list[Event], survives: bool, batch: int
) -> None:
    history = [appended("m"), *between, SessionExpired(session_id="s", at_ms=9, last_index=1)]
    store = await open_store(tmp_path)
    verdicts = await apply(store, to_entries(history), batch=batch)

    assert (await store.session("s", "default") is not None) is survives
    assert verdicts[-1][0].outcome is (Outcome.UNKNOWN if survives else Outcome.ACCEPTED)
    await store.close()
