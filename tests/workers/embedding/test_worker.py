"""The worker that embeds what waits, against a server that fails in every way."""

import asyncio
import random
from collections.abc import AsyncIterator, Sequence

import numpy as np
import pytest

from engram.errors import NoLeaderError
from engram.events import Event, encode
from engram.inference.embedder import PROBE_TEXT
from engram.inference.remote.embedder import CHUNK_BYTES_MAX, DEADLINE_S, OpenAIEmbedder
from engram.inference.remote.limits import GROWTH_FACTOR, INITIAL_BATCH_SIZE
from engram.projections.state_machine.state import Outcome, Verdict
from engram.workers.embedding.batches import BATCH_CHUNKS_MAX
from engram.workers.embedding.worker import ATTEMPTS_MAX, EmbeddingWorker
from engram.workers.outage_backoff import BACKOFF_MAX_S
from engram.writes.recorder import Receipt
from tests.fake_openai import (
    FakeOpenAI,
    Fault,
    Limits,
    hangs,
    hangs_on_poison,
    refuses,
    resets,
    vector,
    waits_for_second_request,
    works,
)
from tests.workers.memory import AT_MS, Clock, Memory, Naps, Notes

pytestmark = pytest.mark.slow

DIMENSION = 8
LONG_S = 10_000.0


class Rig:
    """A worker with all that it needs."""

    def __init__(
        self, server: FakeOpenAI, *, deadline_s: float = DEADLINE_S, chunk_bytes_max: int | None = CHUNK_BYTES_MAX
    ) -> None:
        self.server = server
        self.clock = Clock()
        self.notes = Notes()
        self.naps = Naps()
        self.leads = True
        self.embedder = OpenAIEmbedder(
            model="fake-model",
            dimension=DIMENSION,
            sends_dimension=False,
            base_url=server.url,
            api_key=None,
            clock=self.clock,
            rng=random.Random(1),
            tries_max=1,
            deadline_s=deadline_s,
            chunk_bytes_max=chunk_bytes_max,
        )

    def worker(
        self, memory: Memory, *, claim_max: int = 1000, max_concurrency: int = 4, idle_s: float = LONG_S
    ) -> EmbeddingWorker:
        return EmbeddingWorker(
            memory,
            memory,
            self.embedder,
            self.clock,
            random.Random(2),
            max_concurrency=max_concurrency,
            claim_max=claim_max,
            metrics=self.notes,
            is_leader=lambda: self.leads,
            sleep=self.naps,
            idle_s=idle_s,
        )


@pytest.fixture
async def rig() -> AsyncIterator[Rig]:
    async with FakeOpenAI(DIMENSION) as server:
        instance = Rig(server)
        yield instance
        await instance.embedder.close()


def numbered(count: int) -> list[str]:
    return [f"text {number}" for number in range(count)]


async def test_every_message_that_waits_gets_its_vector(rig: Rig) -> None:
    memory = Memory(["one", "two"])

    assert await rig.worker(memory).embed_pending()

    event = memory.vectors["m1"]
    assert (event.model, event.dimension, event.source_index, event.at_ms) == ("fake-model", DIMENSION, 2, AT_MS)
    (chunk,) = event.chunks
    assert (chunk.start, chunk.end) == (0, 3)
    expected = vector("two", DIMENSION)
    np.testing.assert_allclose(np.frombuffer(chunk.vector, "<f2"), expected / np.linalg.norm(expected), atol=1e-3)


async def test_pass_without_pending_messages_does_nothing(rig: Rig) -> None:
    assert not await rig.worker(Memory()).embed_pending()
    assert rig.server.requests == []


async def test_follower_does_not_embed(rig: Rig) -> None:
    rig.leads = False

    assert not await rig.worker(Memory(["one"])).embed_pending()
    assert rig.server.requests == []


async def test_messages_are_embedded_together(rig: Rig) -> None:
    await rig.worker(Memory(numbered(2 * BATCH_CHUNKS_MAX + 1)), max_concurrency=1).embed_pending()

    first = [
        INITIAL_BATCH_SIZE,
        GROWTH_FACTOR * INITIAL_BATCH_SIZE,
        BATCH_CHUNKS_MAX - (1 + GROWTH_FACTOR) * INITIAL_BATCH_SIZE,
    ]
    assert [len(request.texts) for request in rig.server.requests] == [*first, BATCH_CHUNKS_MAX, 1]


async def test_pass_takes_at_most_claim_max_messages(rig: Rig) -> None:
    memory = Memory(numbered(10))

    await rig.worker(memory, claim_max=4).embed_pending()

    assert len(memory.waiting()) == 6


async def test_requests_in_flight_are_bounded(rig: Rig) -> None:
    memory = Memory(numbered(8 * BATCH_CHUNKS_MAX))
    rig.server.always = waits_for_second_request

    await rig.worker(memory, claim_max=10_000, max_concurrency=2).embed_pending()

    assert memory.waiting() == []
    assert rig.server.in_flight_max == 2


async def test_a_long_text_gets_a_vector_a_chunk_in_one_event(rig: Rig) -> None:
    text = "".join(f"Sentence {number} of a few words. " for number in range(1_000))
    memory = Memory([text])

    await rig.worker(memory).embed_pending()

    chunks = memory.vectors["m0"].chunks
    assert [text[chunk.start : chunk.end] for chunk in chunks] == rig.server.texts
    assert "".join(rig.server.texts) == text
    assert max(len(chunk) for chunk in rig.server.texts) <= CHUNK_BYTES_MAX


@pytest.mark.slow
@pytest.mark.parametrize("window", [128, 256, 512])
@pytest.mark.parametrize("sentence", ["Sentence {} of a few words. ", "{}, 17, 4; ", "我上周搬到了{}号。"])
async def test_a_server_that_cuts_texts_off_silently_gets_only_what_it_reads(
    rig: Rig, window: int, sentence: str
) -> None:
    rig.server.window = window
    probing = Rig(rig.server, chunk_bytes_max=None)
    text = "".join(map(sentence.format, range(300)))
    await probing.worker(Memory([text])).embed_pending()
    rig.server.requests.clear()

    await probing.worker(Memory([text])).embed_pending()
    await probing.embedder.close()

    assert probing.embedder.chunk_bytes_max == 3 * window
    assert [sent for sent in rig.server.texts if rig.server.read(sent) != sent] == []
    assert "".join(rig.server.texts) == text


@pytest.mark.parametrize(("limits", "probes"), [(Limits(), 2), (Limits(tokens=512), 1)])
async def test_a_server_is_tested_once_and_only_for_a_long_text(rig: Rig, limits: Limits, probes: int) -> None:
    rig.server.limits = limits
    probing = Rig(rig.server, chunk_bytes_max=None)
    long = "Many words. " * 100

    for text in ("Few words.", long, long):
        await probing.worker(Memory([text])).embed_pending()
    await probing.embedder.close()

    assert [rig.server.texts[0], *rig.server.texts[1 + probes :]] == ["Few words.", long, long]
    assert probing.embedder.chunk_bytes_max == CHUNK_BYTES_MAX


async def test_truncation_probe_is_repeated_after_an_outage(rig: Rig) -> None:
    rig.server.window = 128
    rig.server.faults.extend([refuses(503)] * 5)
    probing = Rig(rig.server, chunk_bytes_max=None)

    for _ in range(6):
        await probing.embedder.adapt_chunk_size(["Many words. " * 100])
    await probing.embedder.close()

    assert probing.embedder.chunk_bytes_max == 384


async def test_white_space_between_chunks_is_not_sent(rig: Rig) -> None:
    await rig.worker(Memory(["start" + " " * 3 * CHUNK_BYTES_MAX + "end"])).embed_pending()

    assert all(text.strip() for text in rig.server.texts)
    assert {text.strip() for text in rig.server.texts} == {"start", "end"}


async def test_an_entry_holds_messages_of_one_session(rig: Rig) -> None:
    memory = Memory(numbered(6), sessions=3)

    await rig.worker(memory).embed_pending()

    assert sorted(len(entry) for entry in memory.entries) == [2, 2, 2]
    assert all(encode(entry) for entry in memory.entries)


async def test_calls_are_measured_by_model(rig: Rig) -> None:
    await rig.worker(Memory(["one"])).embed_pending()

    assert rig.notes.calls == [("fake-model", 0.0)]


@pytest.mark.parametrize("index", [0, 37, 99])
async def test_a_poisoned_message_does_not_spoil_its_batch(index: int, rig: Rig) -> None:
    texts = numbered(100)
    texts[index] = "poison"
    rig.server.poison = "poison"
    memory = Memory(texts)

    await rig.worker(memory).embed_pending()

    assert set(memory.abandoned) == {f"m{index}"}
    assert len(memory.vectors) == 99
    assert rig.notes.abandoned_work == ["embedding"]
    assert len(rig.server.requests) < 20


async def test_a_long_message_is_embedded_without_the_part_that_is_refused(rig: Rig) -> None:
    sentence = "A sentence of a few words. "
    text = sentence * 200 + "poison. " + sentence * 200
    rig.server.poison = "poison"
    memory = Memory([text, "fine"])

    await rig.worker(memory).embed_pending()

    assert memory.abandoned == {}
    chunks = memory.vectors["m0"].chunks
    assert sum(chunk.end - chunk.start for chunk in chunks) >= len(text) - CHUNK_BYTES_MAX
    assert all("poison" not in text[chunk.start : chunk.end] for chunk in chunks)


@pytest.mark.slow
async def test_long_message_is_embedded_by_a_server_with_small_limits(rig: Rig) -> None:
    rig.server.limits = Limits(texts=10, tokens=512)
    memory = Memory(["".join(f"GET /orders/{number} took {number % 90} ms\n" for number in range(3000))])

    await rig.worker(memory).embed_pending()

    assert set(memory.vectors) == {"m0"}


async def test_error_of_an_abandoned_message_contains_none_of_its_text(rig: Rig) -> None:
    rig.server.poison = "secret"
    memory = Memory(["my secret"])

    await rig.worker(memory).embed_pending()

    event = memory.abandoned["m0"]
    assert event.error == "the embedder answered 400: it refuses the request"
    assert (event.work, event.attempts, event.at_ms) == ("embedding", 1, AT_MS)


async def test_a_message_that_may_yet_succeed_is_tried_again_later_then_given_up(rig: Rig) -> None:
    rig.server.poison, rig.server.poison_status = "poison", 500
    memory = Memory(["poison", "fine"])
    worker = rig.worker(memory)

    await worker.embed_pending()
    assert set(memory.vectors) == {"m1"}
    assert not await worker.embed_pending()
    for _ in range(ATTEMPTS_MAX - 1):
        assert memory.abandoned == {}
        rig.clock.now_s += LONG_S
        await worker.embed_pending()

    assert memory.abandoned["m0"].attempts == ATTEMPTS_MAX


async def test_a_message_that_succeeds_in_the_end_is_not_given_up(rig: Rig) -> None:
    rig.server.poison, rig.server.poison_status = "poison", 500
    memory = Memory(["poison"])
    worker = rig.worker(memory)
    await worker.embed_pending()

    rig.server.poison = None
    rig.clock.now_s += LONG_S
    await worker.embed_pending()

    assert set(memory.vectors) == {"m0"}
    assert memory.abandoned == {}


@pytest.mark.slow
@pytest.mark.parametrize("fault", [refuses(500), refuses(429), refuses(429, "40"), refuses(401), refuses(404), resets])
async def test_outage_does_not_count_against_messages(fault: Fault, rig: Rig) -> None:
    rig.server.always = fault
    memory = Memory(numbered(300))
    worker = rig.worker(memory, max_concurrency=1)

    for _ in range(2 * ATTEMPTS_MAX):
        rig.clock.now_s += LONG_S
        await worker.embed_pending()

    assert memory.abandoned == {}
    assert len(rig.server.requests) <= 4 * ATTEMPTS_MAX
    rig.server.always = None
    await worker.embed_pending()
    assert memory.waiting() == []


@pytest.mark.slow
async def test_a_message_that_is_never_answered_does_not_hold_up_the_others(rig: Rig) -> None:
    hasty = Rig(rig.server, deadline_s=0.1)
    rig.server.poison, rig.server.always = "poison", hangs_on_poison
    memory = Memory(["poison", *numbered(20)])
    worker = hasty.worker(memory)

    await worker.embed_pending()
    await worker.embed_pending()
    assert len(memory.vectors) == 20
    for _ in range(2 * ATTEMPTS_MAX):
        memory.append("fine")
        hasty.clock.now_s += LONG_S
        await worker.embed_pending()

    assert set(memory.abandoned) == {"m0"}
    await hasty.embedder.close()


@pytest.mark.slow
async def test_server_that_always_times_out_does_not_count_against_messages(rig: Rig) -> None:
    hasty = Rig(rig.server, deadline_s=0.05)
    rig.server.always = hangs
    memory = Memory(numbered(3))
    worker = hasty.worker(memory)

    for _ in range(ATTEMPTS_MAX + 1):
        hasty.clock.now_s += LONG_S
        await worker.embed_pending()

    assert memory.abandoned == {}
    assert PROBE_TEXT not in rig.server.texts
    await hasty.embedder.close()


async def test_what_was_embedded_before_an_outage_is_kept(rig: Rig) -> None:
    memory = Memory(numbered(3 * BATCH_CHUNKS_MAX))
    rig.server.faults.append(works)
    rig.server.always = refuses(500)

    await rig.worker(memory, max_concurrency=1).embed_pending()

    assert len(memory.vectors) == INITIAL_BATCH_SIZE
    assert rig.server.texts[-1] == PROBE_TEXT
    assert len(rig.server.requests) < 12


async def test_unavailable_log_leaves_all_messages_pending(rig: Rig) -> None:
    memory = Memory(numbered(10), sessions=5)
    memory.away = NoLeaderError("an election is under way")
    rig.server.poison = "text 3"
    worker = rig.worker(memory)

    await worker.embed_pending()

    assert len(memory.waiting()) == 10
    assert rig.notes.abandoned_work == []
    memory.away = None
    await worker.embed_pending()
    assert memory.waiting() == []


async def test_message_forgotten_during_embedding_is_dropped(rig: Rig) -> None:
    memory = Memory(["one", "two"])
    forgotten = memory.written[0]
    rig.server.faults.append(hangs)
    worker = rig.worker(memory)

    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(worker.embed_pending())
        tasks.create_task(forget_while_embedding(rig.server, memory))

    assert forgotten not in memory.written
    assert set(memory.vectors) == {"m1"}
    assert not await worker.embed_pending()


async def forget_while_embedding(server: FakeOpenAI, memory: Memory) -> None:
    await server.reached.wait()
    del memory.written[0]
    server.released.set()


class Deaf(Memory):
    """A ledger that takes no vectors."""

    async def record(self, events: Sequence[Event]) -> Receipt:
        self.entries.append(events)
        return Receipt(1, [Verdict(Outcome.CONFLICT, 0) for _ in events])


async def test_rejected_vectors_are_not_requested_forever(rig: Rig) -> None:
    worker = rig.worker(Deaf(["one"]))

    assert await worker.embed_pending()
    assert not await worker.embed_pending()
    assert len(rig.server.requests) == 1


async def test_the_worker_goes_on_after_a_restart_with_what_still_waits(rig: Rig) -> None:
    memory = Memory(numbered(10))
    await rig.worker(memory, claim_max=4).embed_pending()

    await run_until(rig.worker(memory), memory)

    assert sorted(rig.server.texts) == sorted(numbered(10))


async def run_until(worker: EmbeddingWorker, memory: Memory) -> None:
    """Run `worker` until nothing waits."""
    running = asyncio.get_running_loop().create_task(worker.run())
    try:
        await memory.changed.wait()
    finally:
        running.cancel()
    with pytest.raises(asyncio.CancelledError):
        await running


async def test_a_new_message_wakes_the_worker(rig: Rig) -> None:
    memory = Memory()
    worker = rig.worker(memory)

    async with asyncio.TaskGroup() as tasks:
        waiting = tasks.create_task(run_until(worker, memory))
        await memory.polled.wait()
        memory.append("one")
        worker.wake()
        await waiting

    assert set(memory.vectors) == {"m0"}


async def test_worker_polls_without_being_woken(rig: Rig) -> None:
    memory = Memory()

    async with asyncio.TaskGroup() as tasks:
        waiting = tasks.create_task(run_until(rig.worker(memory, idle_s=0.001), memory))
        await memory.polled.wait()
        memory.append("one")
        await waiting

    assert memory.looks >= 2


async def test_waits_grow_while_an_outage_lasts(rig: Rig) -> None:
    memory = Memory(["one"])
    rig.server.always = refuses(500)

    def recover_in_the_end() -> None:
        if len(rig.naps.taken_s) == 9:
            rig.server.always = None

    rig.naps = Naps(recover_in_the_end)
    await run_until(rig.worker(memory), memory)

    naps = rig.naps.taken_s
    assert len(naps) == 9
    assert 0.5 <= naps[0] <= 1.5
    assert 0.5 * BACKOFF_MAX_S <= naps[-1] <= 1.5 * BACKOFF_MAX_S
    assert set(memory.vectors) == {"m0"}


@pytest.mark.slow
async def test_a_server_that_asks_for_a_long_wait_gets_it(rig: Rig) -> None:
    rig.server.faults.append(refuses(429, "300"))
    memory = Memory(["one"])

    await run_until(rig.worker(memory), memory)

    assert rig.naps.taken_s == [300.0]
