"""Long texts are prepared in a process of their own, as they would be in the node's."""

import asyncio
import random

import pytest

from engram.inference.builtin import BuiltinEmbedder
from engram.inference.tokens import TokenCounter
from engram.ingest import ASIDE_CHARACTERS_MIN, Ingest, Prepared
from engram.node.long_text_process import TARGET
from engram.observability.metrics import Metrics
from engram.processes.on_demand import OnDemandProcess
from engram.processes.rpc_method import Asked, RpcMethod, Told
from engram.util.clock import SystemClock
from tests.cluster.waiting import wait_until

TEXTS = ["Wir fahren über Köln nach 東京. " * (ASIDE_CHARACTERS_MIN // 20), "", "short"]


class Watched(OnDemandProcess):
    """Remembers whether it answered."""

    has_answered = False

    async def ask(self, topic: RpcMethod[Asked, Told], question: Asked) -> Told | None:
        answer = await super().ask(topic, question)
        self.has_answered = answer is not None
        return answer


@pytest.fixture(scope="module")
def loaded() -> tuple[TokenCounter, BuiltinEmbedder]:
    return TokenCounter(), BuiltinEmbedder()


@pytest.mark.thorough
@pytest.mark.parametrize("embeds", [True, False])
async def test_a_long_text_gets_the_same_tokens_and_vectors_aside(
    loaded: tuple[TokenCounter, BuiltinEmbedder], *, embeds: bool
) -> None:
    tokens, embedder = loaded
    clock, metrics = SystemClock(), Metrics(version="0")
    aside = Watched("long texts", TARGET, clock=clock, rng=random.Random(1))
    ingest = Ingest(embedder=embedder if embeds else None, tokens=tokens, clock=clock, metrics=metrics, aside=aside)
    there: list[Prepared] = []

    async def is_prepared_aside() -> bool:
        there.append(await ingest.prepare(TEXTS))
        return aside.has_answered

    async with asyncio.TaskGroup() as tasks:
        keeping = tasks.create_task(aside.run())
        here = await ingest.prepare(TEXTS)
        assert not aside.has_answered
        await wait_until(is_prepared_aside, "it is there", within_s=60)
        keeping.cancel()

    assert there[-1][:2] == here[:2]
    assert [vectors is not None for vectors in here.vectors] == [embeds, False, embeds]
