"""Long texts are prepared in a process of their own, as they would be in the node's."""

import asyncio
import random

import pytest

from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.tokens import TokenCounter
from engram.node.long_text_process import ENTRY_POINT
from engram.observability.metrics import Metrics
from engram.processes.on_demand import OnDemandProcess
from engram.processes.rpc_method import RpcMethod
from engram.util.clock import SystemClock
from engram.writes.ingest import SUBPROCESS_CHARACTERS_MIN, PreparedTexts, TextPreparer
from tests.cluster.waiting import wait_until

TEXTS = ["Wir fahren über Köln nach 東京. " * (SUBPROCESS_CHARACTERS_MIN // 20), "", "short"]


class ObservedProcess(OnDemandProcess):
    """Remembers whether it answered."""

    has_answered = False

    async def call[RequestT, ResponseT](
        self, method: RpcMethod[RequestT, ResponseT], request: RequestT
    ) -> ResponseT | None:
        response = await super().call(method, request)
        self.has_answered = response is not None
        return response


@pytest.fixture(scope="module")
def loaded() -> tuple[TokenCounter, BuiltinEmbedder]:
    return TokenCounter(), BuiltinEmbedder()


@pytest.mark.slow
@pytest.mark.parametrize("embeds", [True, False])
async def test_child_process_computes_the_same_tokens_and_vectors(
    loaded: tuple[TokenCounter, BuiltinEmbedder], *, embeds: bool
) -> None:
    tokens, embedder = loaded
    clock, metrics = SystemClock(), Metrics(version="0")
    process = ObservedProcess("long texts", ENTRY_POINT, clock=clock, rng=random.Random(1))
    ingest = TextPreparer(
        embedder=embedder if embeds else None, tokens=tokens, clock=clock, metrics=metrics, long_text_process=process
    )
    from_child: list[PreparedTexts] = []

    async def is_prepared_aside() -> bool:
        from_child.append(await ingest.prepare(TEXTS))
        return process.has_answered

    async with asyncio.TaskGroup() as tasks:
        keeping = tasks.create_task(process.run())
        here = await ingest.prepare(TEXTS)
        assert not process.has_answered
        await wait_until(is_prepared_aside, "it is there", within_s=60)
        keeping.cancel()

    assert from_child[-1][:2] == here[:2]
    assert [vectors is not None for vectors in here.vectors] == [embeds, False, embeds]
