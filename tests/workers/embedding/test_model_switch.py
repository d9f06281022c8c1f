"""Moving memory from one embedder to another, on the real read models: what goes wrong, and who follows."""

import asyncio
import random
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import numpy as np
import pytest
from numpy.typing import NDArray

from engram.commands import MessageDraft, MessageVectors, abandon_work, append_messages
from engram.errors import ConfigError, ConflictError, NotReadyError
from engram.events import TENANT_DEFAULT, Chunk
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.embedder import EmbedderError, Matrix, RemoteEmbedder
from engram.projections.primary.rows import EmbeddingSpace
from engram.recall.ranking.query_vectors import Embedder, embedder_space
from engram.workers.embedding.active_embedders import ActiveEmbedders
from engram.workers.embedding.factory import EmbedderFactory
from engram.workers.embedding.model_switch import STALLED_COUNTS_MAX, EmbedderSwitcher
from engram.writes.recorder import Recorder
from tests.api.node import Node, running_node
from tests.cluster.waiting import wait_until
from tests.workers.memory import Clock, Notes

OLD, NEW, THIRD = EmbeddingSpace("old", 4), EmbeddingSpace("new", 6), EmbeddingSpace("third", 4)


class Near(BuiltinEmbedder):
    """A model in this process."""

    def __init__(self, space: EmbeddingSpace) -> None:
        self.model, self.dimension = space

    def embed(self, texts: Sequence[str]) -> Matrix:
        return np.full((len(texts), self.dimension), 1 / np.sqrt(self.dimension), np.float32)

    def embed_query(self, weights: Mapping[str, float], _: str = "") -> NDArray[np.float32]:
        vector: NDArray[np.float32] = self.embed([""])[0]
        return vector


class FakeRemoteEmbedder:
    """A model far away: it refuses texts with `poison` in them, and after `works` requests is away for some."""

    chunk_bytes_max = None

    def __init__(self, space: EmbeddingSpace, *, poison: str = "\0", away: int = 0, works: int = 0) -> None:
        self.model, self.dimension = space
        self.received_texts: list[str] = []
        self._near = Near(space)
        self._poison, self._away, self._works = poison, away, works

    async def embed(self, texts: Sequence[str]) -> Matrix:
        self.received_texts += texts
        self._works -= 1
        if self._works < 0 and self._away:
            self._away -= 1
            raise EmbedderError("the embedder cannot be reached", permanent=False)
        if any(self._poison in text for text in texts):
            raise EmbedderError("it refuses the request", permanent=True)
        return self._near.embed(texts)


class Around(EmbedderFactory, ActiveEmbedders):
    """The rest of a node: notes what it is told, and has an embedder of every space but the third."""

    def __init__(self) -> None:
        self.used: list[tuple[EmbeddingSpace, list[EmbeddingSpace]]] = []
        self.noted: list[EmbeddingSpace] = []
        self.closed: list[EmbeddingSpace] = []
        self.long_term: EmbeddingSpace | None = None
        self.lacks_embedder = False

    async def create_for_space(self, space: EmbeddingSpace) -> Near:
        if space == THIRD:
            raise ConfigError("the model 'third' needs OPENAI_API_KEY or OPENAI_BASE_URL")
        return Near(space)

    async def save_override(self, space: EmbeddingSpace) -> None:
        self.noted.append(space)

    save_adopted = save_override

    async def close(self, embedder: Embedder) -> None:
        self.closed.append(embedder_space(embedder))

    def set_embedders(self, target: Embedder, others: Sequence[Embedder], *, lacks_embedder: bool = False) -> None:
        self.lacks_embedder = lacks_embedder
        self.used.append((embedder_space(target), [embedder_space(other) for other in others]))

    def switch_long_term_space(self, space: EmbeddingSpace) -> None:
        self.long_term = space


def draft(message_id: str, text: str) -> MessageDraft:
    return MessageDraft(message_id, "user", text, None, None, {}, tokens=1)


class Rig:
    def __init__(self, node: Node, recorder: Recorder) -> None:
        self.node, self.recorder = node, recorder
        self.around = Around()

    def embedders(self, target: Embedder, *, leads: bool = True) -> EmbedderSwitcher:
        return EmbedderSwitcher(
            self.node.store, self.recorder, self.around, self.around, target,
            is_leader=lambda: leads, metrics=Notes(), clock=Clock(), rng=random.Random(1), sleep=at_once,
        )  # fmt: skip

    async def write(self, texts: Sequence[str], space: EmbeddingSpace) -> None:
        """Add messages with vectors of `space`."""
        drafts = [draft(f"{space.model}-{number}", text) for number, text in enumerate(texts)]
        rows = Near(space).embed(texts).astype("<f2")
        vectors = [MessageVectors(*space, [Chunk(start=0, end=1, vector=row.tobytes())]) for row in rows]
        await self.recorder.record(
            append_messages(tenant=TENANT_DEFAULT, session_id="s", drafts=drafts, vectors=vectors, at_ms=1)
        )

    async def census(self) -> Mapping[EmbeddingSpace, int]:
        return (await self.node.store.count_by_space(after=0, limit=1000)).messages


async def at_once(seconds: float) -> None:
    await asyncio.sleep(0)


async def never(embedder: RemoteEmbedder) -> None:
    """Embed nothing that waits."""
    await asyncio.Event().wait()


@asynccontextmanager
async def working(embedders: EmbedderSwitcher) -> AsyncIterator[None]:
    task = asyncio.get_running_loop().create_task(embedders.run_as_leader(never))
    try:
        yield
    finally:
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task


async def until_over(embedders: EmbedderSwitcher) -> None:
    async def is_over() -> bool:
        return embedders.status().state != "running"

    await wait_until(is_over, "the move is over", within_s=20, every_s=0.001)


@pytest.fixture
async def rig(tmp_path: Path) -> AsyncIterator[Rig]:
    async with running_node(tmp_path) as node:
        recorder = node.services().recorder
        assert isinstance(recorder, Recorder)
        yield Rig(node, recorder)


def texts(count: int) -> list[str]:
    return [f"text {number}" for number in range(count)]


@pytest.mark.slow
async def test_old_embedder_is_released_only_after_all_is_reembedded(rig: Rig) -> None:
    await rig.write(texts(300), OLD)
    target = FakeRemoteEmbedder(NEW)
    embedders = rig.embedders(Near(OLD))

    async with working(embedders):
        began = await embedders.start_switch(target)
        await until_over(embedders)
    done = embedders.status()

    assert (began.state, began.done, began.total, began.others) == ("running", 128, 300, ("old",))
    assert (done.state, done.done, done.total, done.others, done.refused) == ("done", 300, 300, (), 0)
    assert await rig.census() == {NEW: 300}
    assert rig.around.noted == [NEW]
    assert rig.around.used == [(NEW, [OLD]), (NEW, [])]
    assert rig.around.closed == [OLD]
    assert rig.around.long_term == NEW
    assert sorted(target.received_texts) == sorted(
        ["Is anybody there?"] * target.received_texts.count("Is anybody there?") + texts(300)
    )


@pytest.mark.slow
async def test_switch_is_refused_during_another_or_to_the_current_embedder(rig: Rig) -> None:
    await rig.write(texts(300), OLD)
    embedders = rig.embedders(Near(OLD))

    with pytest.raises(ConflictError, match="old with 4 dimensions is in use already") as same:
        await embedders.start_switch(Near(OLD))
    await embedders.start_switch(FakeRemoteEmbedder(NEW))
    with pytest.raises(ConflictError, match="128 of 300 messages are") as second:
        await embedders.start_switch(FakeRemoteEmbedder(THIRD))

    assert (same.value.code, second.value.code) == ("embedder_in_use", "reembedding_running")
    assert embedders.space == NEW
    assert rig.around.closed == [OLD, THIRD]


async def test_switch_is_refused_until_the_current_embedder_is_known(rig: Rig) -> None:
    embedders = rig.embedders(Near(OLD), leads=False)

    with pytest.raises(NotReadyError, match="not known here yet which embedder is in use"):
        await embedders.start_switch(FakeRemoteEmbedder(NEW))

    assert (embedders.space, rig.around.closed, rig.around.noted) == (OLD, [NEW], [])


async def test_failure_on_the_first_batch_keeps_the_old_embedder(rig: Rig) -> None:
    await rig.write(texts(3), OLD)
    embedders = rig.embedders(Near(OLD))

    with pytest.raises(EmbedderError, match="cannot be reached"):
        await embedders.start_switch(FakeRemoteEmbedder(NEW, away=9))
    await embedders.poll()

    assert embedders.space == OLD
    assert await rig.census() == {OLD: 3}
    assert rig.around.noted == [NEW, OLD]
    assert rig.around.used[-1] == (OLD, [])
    assert embedders.status().state != "running"


@pytest.mark.slow
async def test_outage_during_a_switch_is_reported_and_waited_out(rig: Rig) -> None:
    await rig.write(texts(300), OLD)
    embedders = rig.embedders(Near(OLD))
    errors: set[str | None] = set()

    async with working(embedders):
        await embedders.start_switch(FakeRemoteEmbedder(NEW, away=50, works=1))

        async def is_over() -> bool:
            errors.add(embedders.status().error)
            return embedders.status().state != "running"

        await wait_until(is_over, "the move is over", within_s=20, every_s=0.001)

    assert "the embedder cannot be reached" in errors
    assert embedders.status().error is None
    assert await rig.census() == {NEW: 300}


async def test_refused_messages_keep_their_old_vectors_and_embedder(rig: Rig) -> None:
    await rig.write([*texts(3), "poison"], OLD)
    embedders = rig.embedders(Near(OLD))

    async with working(embedders):
        await embedders.start_switch(FakeRemoteEmbedder(NEW, poison="poison"))
        await until_over(embedders)
    await embedders.poll()
    status = embedders.status()

    assert (status.state, status.done, status.total, status.refused) == ("done", 3, 4, 1)
    assert await rig.census() == {NEW: 3, OLD: 1}
    assert rig.around.used[-1] == (NEW, [OLD])
    assert rig.around.long_term == NEW


async def test_messages_abandoned_by_the_old_embedder_are_retried(rig: Rig) -> None:
    await rig.write(texts(2), OLD)
    await rig.recorder.record(
        append_messages(tenant=TENANT_DEFAULT, session_id="s", drafts=[draft("odd", "odd")], vectors=[None], at_ms=1)
    )
    await rig.recorder.record(
        abandon_work(
            tenant="default", session_id="s", message_id="odd", work="embedding", error="refused", attempts=5, at_ms=1
        )
    )
    embedders = rig.embedders(Near(OLD))

    async def is_there() -> bool:
        return await rig.census() == {NEW: 3}

    async with working(embedders):
        await embedders.start_switch(FakeRemoteEmbedder(NEW))
        await wait_until(is_there, "all have vectors", within_s=20, every_s=0.001)

    assert (await rig.node.store.counts()).abandoned_embeddings == 0


async def test_follower_adopts_the_embedder_of_the_newest_vectors(rig: Rig) -> None:
    await rig.write(texts(3), OLD)
    follower = rig.embedders(Near(OLD), leads=False)
    await follower.poll()
    before = follower.status()
    await rig.write(texts(2), NEW)

    await follower.poll()
    status = follower.status()

    assert (before.state, before.model, before.total) == ("none", "old", 3)
    assert (status.state, status.model, status.done, status.total) == ("running", "new", 2, 5)
    assert rig.around.noted == [NEW]
    assert rig.around.used[-1] == (NEW, [OLD])


@pytest.mark.slow
async def test_leader_ignores_late_vectors_of_the_old_embedder(rig: Rig) -> None:
    await rig.write(texts(300), OLD)
    embedders = rig.embedders(Near(OLD))
    await embedders.start_switch(FakeRemoteEmbedder(NEW))
    await rig.recorder.record(
        append_messages(
            tenant=TENANT_DEFAULT,
            session_id="s",
            drafts=[draft("late", "late")],
            vectors=[MessageVectors(*OLD, [Chunk(start=0, end=1, vector=bytes(2 * OLD.dimension))])],
            at_ms=1,
        )
    )

    await embedders.poll()
    async with working(embedders):
        await until_over(embedders)

    assert embedders.space == NEW
    assert await rig.census() == {NEW: 301}


@pytest.mark.slow
async def test_next_leader_continues_the_switch(rig: Rig) -> None:
    await rig.write(texts(300), OLD)
    await rig.embedders(Near(OLD)).start_switch(FakeRemoteEmbedder(NEW))
    following = rig.embedders(Near(OLD))

    await following.adopt_newest_model()
    await following.poll()
    halfway = following.status()
    async with working(following):
        await until_over(following)

    assert (halfway.state, halfway.done, halfway.total) == ("running", 128, 300)
    assert await rig.census() == {NEW: 300}


async def test_vectors_of_an_embedder_that_this_node_cannot_have_stop_nothing(
    rig: Rig, caplog: pytest.LogCaptureFixture
) -> None:
    await rig.write(texts(2), OLD)
    await rig.write(texts(1), THIRD)
    follower = rig.embedders(Near(OLD), leads=False)

    for _ in range(3):
        await follower.poll()

    assert (follower.space, rig.around.lacks_embedder) == (OLD, True)
    assert not await follower.adopt_newest_model()
    assert caplog.text.count("messages with vectors of third with 4 dimensions are found by words only") == 1


async def test_status_is_recounted_after_adopting_another_embedder(rig: Rig) -> None:
    await rig.write(texts(2), OLD)
    following = rig.embedders(Near(OLD), leads=False)
    await following.poll()
    await rig.write(texts(1), THIRD)

    await following.adopt_newest_model()
    status = await following.refresh_status()

    assert (status.others, status.done, status.total) == (("third",), 2, 3)


async def test_stalled_switch_does_not_block_the_long_term_store(rig: Rig) -> None:
    await rig.write(texts(2), OLD)
    await rig.write(texts(1), NEW)
    follower = rig.embedders(Near(NEW), leads=False)

    await follower.poll()
    early = rig.around.long_term
    for _ in range(STALLED_COUNTS_MAX + 1):
        await follower.recount_messages()

    assert early is None
    assert rig.around.long_term == NEW


async def test_without_a_message_the_new_embedder_is_used_from_the_next_one_on(rig: Rig) -> None:
    embedders = rig.embedders(Near(OLD))

    status = await embedders.start_switch(FakeRemoteEmbedder(NEW))

    assert (status.state, status.model, status.total) == ("done", "new", 0)
    assert rig.around.noted == [NEW]
    assert rig.around.used[0] == (NEW, [OLD])
