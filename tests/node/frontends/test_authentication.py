"""The keys that a frontend knows."""

import asyncio
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import NamedTuple, TypeVar

import pytest

from engram.api.auth.credentials import make_key
from engram.disk.database import Connection
from engram.events import KeyMade, KeyRevoked
from engram.node.frontends.authentication import FrontEntrance
from engram.node.frontends.main_client import SharedReads
from engram.node.frontends.shared_state import SharedState
from engram.projections.primary.db_file import open_reader
from engram.projections.primary.store import PrimaryStore
from engram.util.clock import SystemClock
from tests.projections.histories import apply, entries_of, open_store

Answer = TypeVar("Answer")


class CountedReads(SharedReads):
    """Counts the questions."""

    count = 0

    async def ask(self, question: Callable[[Connection], Answer], *, is_small: bool = False) -> Answer:
        self.count += 1
        return await super().ask(question, is_small=is_small)


class Front(NamedTuple):
    store: PrimaryStore
    """The read models, as the node's main process writes them."""
    board: SharedState
    reads: CountedReads
    entrance: FrontEntrance


@pytest.fixture
async def front(tmp_path: Path) -> AsyncIterator[Front]:
    store, board = await open_store(tmp_path), SharedState.make()
    reader = await open_reader(store.path)
    reads = CountedReads(reader, board)
    yield Front(store, board, reads, FrontEntrance(reads, board, SystemClock()))
    await reader.close()
    await store.close()


def made(*, expires_at_ms: int | None = None) -> tuple[str, KeyMade]:
    """Return the text of a new key, and its event."""
    text, credential = make_key()
    event = KeyMade(
        session_id="", at_ms=1, name="a test", rights=["read"], expires_at_ms=expires_at_ms, **credential._asdict()
    )
    return text, event


async def test_a_front_knows_the_keys_that_are_good_and_no_others(front: Front) -> None:
    (good, first), (ended, second), (expired, third) = made(), made(), made(expires_at_ms=2)
    revoked = KeyRevoked(session_id="", at_ms=2, key_id=second.key_id)
    await apply(front.store, entries_of([first, second, third, revoked]))

    await front.entrance.renew()

    assert list(front.entrance.keyring.keys) == [first.key_id]
    known = [front.entrance.visitor({"X-API-Key": text}).is_known for text in (good, ended, expired)]
    assert known == [True, False, False]


async def test_keys_that_have_changed_are_read_once_for_all_requests_that_wait(front: Front) -> None:
    _, event = made()
    await apply(front.store, entries_of([event]))
    front.board.keys_index = 1

    await asyncio.gather(*(front.entrance.catch_up() for _ in range(20)))

    assert front.entrance.is_current
    assert front.reads.count == 1
