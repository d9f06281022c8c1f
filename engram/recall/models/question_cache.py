"""What the recall models have made of recent questions, so that a node reads each of them once.

A prompt needs the tokens of its question, and the worker needs the vector of that message. The first to come claims the
question, and the others wait for its result. A node has one cache, in its main process.
"""

import asyncio
from hashlib import blake2b
from typing import Final, NamedTuple, Protocol

from engram.events import RecallModelName
from engram.inference.pretrained.recall_model import EncodedQuestion
from engram.inference.pretrained.sentence_model import QueryTokens
from engram.util.cache_sizes import CACHE_SIZES
from engram.util.lru import LRU

VECTORS_MAX: Final = 4_096
"""3 MB. They outlast the tokens, or a worker that is some seconds behind would read every question again."""

CLAIM_S = 1.0
"""A claim lapses after so long: its frontend may have ended."""


class QuestionKey(NamedTuple):
    """It has the tenant, or a fast response would reveal that another tenant has asked the same."""

    model: RecallModelName
    tenant: str
    digest: bytes


class Claim(NamedTuple):
    """The tokens of a question. If they are None, the caller reads the question, and then calls `hand_over`."""

    tokens: QueryTokens | None
    generation: int


def build_question_key(model: RecallModelName, tenant: str, text: str) -> QuestionKey:
    """Return the key of a text."""
    return QuestionKey(model, tenant, blake2b(text.encode(errors="surrogatepass"), digest_size=16).digest())


class SharedQuestions(Protocol):
    """The cache, as any process of the node reaches it."""

    async def claim(self, key: QuestionKey) -> Claim:
        """Wait while the question is being read; then return its tokens, or leave it to the caller."""

    def hand_over(self, key: QuestionKey, generation: int, question: EncodedQuestion | None) -> None:
        """End a claim; with None, without a result. A result from before a deletion is not kept."""


class QuestionCache:
    """The `SharedQuestions` of the main process. Only the event loop may use it."""

    def __init__(self) -> None:
        self._tokens: LRU[QuestionKey, QueryTokens] = LRU(CACHE_SIZES["question_tokens"].bytes_max)
        self._vectors: LRU[QuestionKey, bytes] = LRU(VECTORS_MAX)
        self._claims: dict[QuestionKey, tuple[asyncio.Event, asyncio.TimerHandle]] = {}
        self.generation = 0
        """How often it was cleared."""

    async def claim(self, key: QuestionKey) -> Claim:
        """See `SharedQuestions`."""
        generation = self.generation
        await self._wait_for_claim(key)
        tokens = self._tokens.get(key)
        if tokens is None and key not in self._claims:
            timer = asyncio.get_running_loop().call_later(CLAIM_S, self._end_claim, key)
            self._claims[key] = (asyncio.Event(), timer)
        return Claim(tokens, generation)

    def hand_over(self, key: QuestionKey, generation: int, question: EncodedQuestion | None) -> None:
        """See `SharedQuestions`."""
        if question is not None and generation == self.generation:
            self._tokens.put(key, question.tokens, question.tokens.outputs.nbytes, owner=key.tenant)
            if question.message_vector is not None:
                self._vectors.put(key, question.message_vector, owner=key.tenant)
        self._end_claim(key)

    async def find_vector(self, key: QuestionKey) -> bytes | None:
        """Return the vector to store for a text that was read as a question, or is being read."""
        await self._wait_for_claim(key)
        return self._vectors.get(key)

    def clear(self) -> None:
        """Drop all questions, also those that are being read: most are copies of messages."""
        self._tokens.clear()
        self._vectors.clear()
        self.generation += 1

    async def _wait_for_claim(self, key: QuestionKey) -> None:
        if key in self._claims:
            ended, _ = self._claims[key]
            await ended.wait()

    def _end_claim(self, key: QuestionKey) -> None:
        if key in self._claims:
            ended, timer = self._claims.pop(key)
            timer.cancel()
            ended.set()
