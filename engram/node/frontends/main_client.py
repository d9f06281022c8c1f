"""A frontend's stubs for parts of the main process: the log, Redis, the long-term store, and models."""

import asyncio
from collections.abc import Collection, Sequence
from typing import Final, Never

import numpy as np
import numpy.typing as npt

from engram.api.handler_services import DependencyStatus
from engram.disk.database import Connection
from engram.disk.inline_queries import InlineReader
from engram.errors import FatalError, TimedOutError, UnavailableError
from engram.events import Event, encode
from engram.inference.pretrained.recall_model import EncodedQuestion
from engram.node.frontends.rpc_methods import (
    CATCH_UP,
    CLAIM_QUESTION,
    EMBED_QUERY,
    HAND_OVER_QUESTION,
    READ_LOG,
    RECORD,
    REPAIR_IN_REDIS,
    REPORT_REDIS_FAILURE,
    RERANK,
    WAIT_APPLIED,
    WAIT_FOR_REDIS,
)
from engram.node.frontends.shared_state import SharedState
from engram.observability import tracing
from engram.processes.rpc import RpcChannel
from engram.projections.entries import LogEntry
from engram.projections.feeds.rpc_methods import NEAREST
from engram.projections.lance.feed import NearestChunks
from engram.projections.lance.rows import SearchScope
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.rows import SessionName
from engram.projections.redis.layout import RedisState
from engram.recall.index.builtin_vectors import BUILTIN_SPACE
from engram.recall.models.question_cache import CLAIM_S, Claim, QuestionKey
from engram.recall.ranking.query_vectors import (
    FAILED_REMOTE_EMBEDDINGS,
    QUERY_CHARS_MAX,
    QueryEmbedder,
    RemoteEmbeddings,
)
from engram.util.clock import Clock
from engram.util.remote_wait import remote_wait
from engram.writes.recorder import Receipt

UNREACHABLE_INDEX: Final = 2**62

NO_CLAIM: Final = Claim(tokens=None, generation=-1)
"""The frontend reads the question, and the result is not kept."""


class FrontendReads(PrimaryReads):
    """The read models, in a file that the main process writes."""

    def __init__(self, reader: InlineReader, shared_state: SharedState) -> None:
        super().__init__(reader)
        self._shared_state = shared_state

    @property
    def applied_index(self) -> int:
        """Index of the last log entry that reads which begin now see."""
        return self._shared_state.applied_index

    async def drop_caches(self, session_keys: Collection[int]) -> None:
        """Return when all earlier reads have ended, and nothing that they read of these sessions is cached."""
        await self.run_query(_refresh_page_cache)
        self._cache.clear(session_keys)

    async def switch_reader(self, reader: InlineReader) -> None:
        """Switch to `reader`; return when earlier reads are answered and the old file is closed."""
        await self._swap_reader(reader).close()


def _refresh_page_cache(connection: Connection) -> None:
    """Begin a read: SQLite drops its pages when it finds that the file has changed."""
    connection.execute("SELECT applied_index FROM state").fetchall()


class RecorderStub:
    """Records events through the main process."""

    def __init__(self, channel: RpcChannel, clock: Clock) -> None:
        self._channel = channel
        self._clock = clock

    def next_timestamp_ms(self) -> int:
        """Return the time for new events. The main process changes it where its log has a later one."""
        return self._clock.now_ms()

    async def record(self, events: Sequence[Event], began_ms: int | None = None) -> Receipt:
        """Record `events`, all of one session, as one atomic entry; see `Recorder.record`."""
        return await self._channel.call(RECORD, (encode(events), began_ms))


class LogStub:
    """Reads the log through the main process. A prompt needs it only for what was written after its question."""

    def __init__(self, channel: RpcChannel) -> None:
        self._channel = channel

    async def read(self, after: int, limit: int) -> Sequence[LogEntry]:
        """Return the first committed entries after the index `after`, `limit` at most; none only at the end."""
        return await self._channel.call(READ_LOG, (after, limit))


class AppliedIndexStub:
    """Waits for entries. On a follower every read asks the main process to catch up."""

    def __init__(self, channel: RpcChannel, shared_state: SharedState) -> None:
        self._channel = channel
        self._shared_state = shared_state

    @property
    def catch_up_index(self) -> int:
        """The entry that a read should wait for briefly; 0: none."""
        return 0 if self._shared_state.is_leader else UNREACHABLE_INDEX

    async def catch_up(self) -> None:
        """Wait briefly until all committed entries are applied."""
        await self._channel.call(CATCH_UP)

    async def wait_applied(self, index: int, timeout_s: float) -> None:
        """Return when reads see the entry at `index`.

        Raises:
            NotReadyError: They did not within `timeout_s`.
        """
        if index > self._shared_state.applied_index:
            await self._channel.call(WAIT_APPLIED, (index, timeout_s))


class NeighboursStub:
    """The long-term store, which only the main process has open."""

    def __init__(self, channel: RpcChannel) -> None:
        self._channel = channel
        self.space = BUILTIN_SPACE
        """The vector space of the store; the frontend sets it when the main process reports a change."""

    async def search_nearest(
        self, vector: npt.NDArray[np.float32], scope: SearchScope, k: int, text: str = ""
    ) -> NearestChunks | None:
        """Return the `k` chunks of `scope` nearest to `vector`; None when the store cannot answer."""
        return await self._channel.call(NEAREST, (vector, scope, k, text))


class RedisFeedStub:
    """The feed of Redis, which knows whether a session is current there."""

    def __init__(self, channel: RpcChannel) -> None:
        self._channel = channel

    async def wait_until_current(self, names: Sequence[SessionName]) -> RedisState | None:
        """Return the oldest state with which Redis has these sessions as they are now; None: read from the primary store."""
        return await self._channel.call(WAIT_FOR_REDIS, list(names))

    def report_read_failure(self, error: str) -> None:
        """Stop the reads of all processes from Redis until it has been checked."""
        self._channel.notify(REPORT_REDIS_FAILURE, error)

    def repair_session(self, name: SessionName) -> None:
        """Have a session written again."""
        self._channel.notify(REPAIR_IN_REDIS, name)


class QueryVectorsStub(QueryEmbedder):
    """The vectors of queries; the main process makes those that the built-in embedder does not."""

    def __init__(self, channel: RpcChannel) -> None:
        super().__init__([])
        self.channel = channel

    async def embed_remotely(self, query: str, tenant: str) -> RemoteEmbeddings:
        """Let the main process ask the remote embedders. It caches their answers."""
        try:
            async with remote_wait():
                pools = await self.channel.call(
                    EMBED_QUERY, (query[:QUERY_CHARS_MAX], tenant, tracing.propagation_headers())
                )
        except UnavailableError:  # too many queries wait there
            return FAILED_REMOTE_EMBEDDINGS
        return pools


class QuestionCacheStub:
    """The `SharedQuestions` of a frontend."""

    def __init__(self, channel: RpcChannel) -> None:
        self._channel = channel

    async def claim(self, key: QuestionKey) -> Claim:
        """Ask the main process. A prompt goes on without its response if that is late."""
        try:
            async with asyncio.timeout(CLAIM_S):
                return await self._channel.call(CLAIM_QUESTION, key)
        except TimeoutError, TimedOutError:
            return NO_CLAIM

    def hand_over(self, key: QuestionKey, generation: int, question: EncodedQuestion | None) -> None:
        """Send the result to the main process."""
        self._channel.notify(HAND_OVER_QUESTION, (key, generation, question))


class RerankerStub:
    """The reranker, which only the main process has loaded."""

    def __init__(self, channel: RpcChannel) -> None:
        self._channel = channel

    async def logits(self, query: str, texts: Sequence[str]) -> Sequence[float]:
        """Return for each text how well it answers the query."""
        return await self._channel.call(RERANK, (query, list(texts)))

    def close(self) -> None:
        """Do nothing: the main process closes it."""


class MainOnlyStub:
    """Placeholder for parts that exist only in the main process. Requests that need them are proxied, so a call is a bug."""

    async def wait_erased(self, index: int) -> None:  # noqa: ARG002
        """Refuse."""
        self._raise_main_only()

    async def readiness(self) -> Sequence[DependencyStatus]:
        """Refuse."""
        self._raise_main_only()

    def _raise_main_only(self) -> Never:
        raise FatalError("a frontend was called for a part that only the main process has")
