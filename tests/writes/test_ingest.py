"""Text preparation: concurrent requests share a batch, and each gets its own results back."""

import asyncio
from collections.abc import Sequence

import numpy as np
import pytest

from engram.inference.embedder import Matrix
from engram.observability.metrics import Metrics
from engram.writes.ingest import INLINE_CHARACTERS_MAX, TextPreparer
from tests.api.node import Letters, StoppedClock, Words


class Watched(Letters):
    """An embedder that records each batch of texts, and raises if one of them is "fail"."""

    def __init__(self) -> None:
        self.calls: list[list[str]] = []

    def embed(self, texts: Sequence[str]) -> Matrix:
        self.calls.append(list(texts))
        if "fail" in texts:
            raise ValueError("cannot embed this")
        return super().embed(texts)


def ingest(embedder: Letters | None) -> TextPreparer:
    return TextPreparer(embedder=embedder, tokens=Words(), clock=StoppedClock(), metrics=Metrics(version="0"))


async def test_requests_of_one_moment_share_a_call_and_get_their_own_texts_back() -> None:
    embedder = Watched()
    shared = ingest(embedder)

    first, second = await asyncio.gather(shared.prepare(["a b", "c"]), shared.prepare(["e e e"]))

    assert embedder.calls == [["a b", "c", "e e e"]]
    assert (first.tokens, second.tokens) == ([2, 1], [3])
    assert [vectors is not None and vectors.chunks[0].end for vectors in first.vectors] == [3, 1]
    expected = Letters().embed(["e e e"]).astype("<f2").tobytes()
    assert second.vectors[0] is not None
    assert second.vectors[0].chunks[0].vector == expected


async def test_single_request_does_not_wait_for_a_batch() -> None:
    prepared = await asyncio.wait_for(ingest(Watched()).prepare(["a"]), timeout=60)

    assert prepared.tokens == [1]


async def test_a_request_that_is_alone_is_done_in_the_same_turn_of_the_loop() -> None:
    turned: list[bool] = []
    asyncio.get_running_loop().call_soon(turned.append, True)  # noqa: FBT003 - it takes no name

    prepared = await ingest(Watched()).prepare(["a b"], is_only_request=True)

    assert (prepared.tokens, turned) == ([2], [])


async def test_a_group_is_bounded() -> None:
    embedder = Watched()
    shared = ingest(embedder)
    half = "a" * (INLINE_CHARACTERS_MAX // 2 + 1)

    await asyncio.gather(shared.prepare([half]), shared.prepare([half]), shared.prepare(["b"]))

    assert [sum(map(len, call)) <= INLINE_CHARACTERS_MAX for call in embedder.calls] == [True, True]


async def test_a_long_text_does_not_hold_up_the_others() -> None:
    embedder = Watched()
    shared = ingest(embedder)

    await asyncio.gather(shared.prepare(["a" * (INLINE_CHARACTERS_MAX + 1)]), shared.prepare(["b"]))

    assert sorted(map(len, embedder.calls)) == [1, 1]


async def test_failure_affects_only_its_batch() -> None:
    shared = ingest(Watched())

    results = await asyncio.gather(shared.prepare(["fail"]), shared.prepare(["b"]), return_exceptions=True)
    later = await shared.prepare(["c"])

    assert [type(result) for result in results] == [ValueError, ValueError]
    assert later.tokens == [1]


async def test_cancelled_request_does_not_cancel_its_batch() -> None:
    shared = ingest(Watched())
    async with asyncio.TaskGroup() as tasks:
        abandoned = tasks.create_task(shared.prepare(["a"]))
        waiting = tasks.create_task(shared.prepare(["b"]))
        await asyncio.sleep(0)
        abandoned.cancel()

    assert abandoned.cancelled()
    assert waiting.result().tokens == [1]


@pytest.mark.parametrize("texts", [["a"], ["a", "b c"]])
async def test_without_a_local_model_there_are_no_vectors_yet(texts: list[str]) -> None:
    prepared = await ingest(None).prepare(texts)

    assert prepared.vectors == [None] * len(texts)
    assert np.sum(prepared.tokens) == sum(map(Words().count, texts))
