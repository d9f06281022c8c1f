"""The keys that a frontend knows."""

import asyncio
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import NamedTuple

import pytest

from engram.api.auth.key_format import generate_key
from engram.disk.database import Connection
from engram.events import KeyMade, KeyRevoked
from engram.node.frontends.authentication import FrontendAuthenticator
from engram.node.frontends.main_client import FrontendReads
from engram.node.frontends.shared_state import SharedState
from engram.projections.primary.db_file import open_reader
from engram.projections.primary.store import PrimaryStore
from engram.util.clock import SystemClock
from tests.projections.histories import apply, open_store, to_entries

pytestmark = pytest.mark.linux("frontends run only there")


class CountedReads(FrontendReads):
    """Counts the questions."""

    count = 0

    async def run_query[Answer](self, query: Callable[[Connection], Answer], *, is_small: bool = False) -> Answer:
        self.count += 1
        return await super().run_query(query, is_small=is_small)


class FrontendRig(NamedTuple):
    store: PrimaryStore
    """The read models, as the node's main process writes them."""
    shared_state: SharedState
    reads: CountedReads
    authenticator: FrontendAuthenticator


@pytest.fixture
async def frontend(tmp_path: Path) -> AsyncIterator[FrontendRig]:
    store, shared_state = await open_store(tmp_path), SharedState.create()
    reader = await open_reader(store.path)
    reads = CountedReads(reader, shared_state)
    yield FrontendRig(store, shared_state, reads, FrontendAuthenticator(reads, shared_state, SystemClock()))
    await reader.close()
    await store.close()


def new_key(*, expires_at_ms: int | None = None) -> tuple[str, KeyMade]:
    """Return the text of a new key, and its event."""
    text, credential = generate_key()
    event = KeyMade(
        session_id="", at_ms=1, name="a test", rights=["read"], expires_at_ms=expires_at_ms, **credential._asdict()
    )
    return text, event


async def test_frontend_accepts_only_valid_keys(frontend: FrontendRig) -> None:
    (good, first), (ended, second), (expired, third) = new_key(), new_key(), new_key(expires_at_ms=2)
    revoked = KeyRevoked(session_id="", at_ms=2, key_id=second.key_id)
    await apply(frontend.store, to_entries([first, second, third, revoked]))

    await frontend.authenticator.reload_keys()

    assert list(frontend.authenticator.keyring.keys) == [first.key_id]
    accepted = [
        frontend.authenticator.authenticate_cached({"X-API-Key": text}).is_authenticated
        for text in (good, ended, expired)
    ]
    assert accepted == [True, False, False]


async def test_keys_that_have_changed_are_read_once_for_all_requests_that_wait(frontend: FrontendRig) -> None:
    _, event = new_key()
    await apply(frontend.store, to_entries([event]))
    frontend.shared_state.keys_index = 1

    await asyncio.gather(*(frontend.authenticator.reload_keys_if_stale() for _ in range(20)))

    assert frontend.authenticator.has_current_keys
    assert frontend.reads.count == 1
