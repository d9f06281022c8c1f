"""A frontend's stubs for parts of the main process: recording, waiting for entries, the long-term store, and models."""

from collections.abc import Sequence
from typing import Final, Never

import numpy as np
import numpy.typing as npt

from engram.api.handler_services import Dependency
from engram.disk.database import Connection
from engram.disk.inline_queries import Reader
from engram.errors import FatalError, UnavailableError
from engram.events import Event, encode
from engram.inference import builtin
from engram.node.frontends.rpc_methods import CATCH_UP, RECORD, RERANK, VECTORS, WAIT
from engram.node.frontends.shared_state import SharedState
from engram.observability import tracing
from engram.processes.rpc import Channel
from engram.projections.entries import LogEntry
from engram.projections.feeds.rpc_methods import NEAREST
from engram.projections.lance.feed import Nearest
from engram.projections.lance.rows import Scope
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.rows import Space
from engram.recall.ranking.query_vectors import FAILED, QUERY_CHARS_MAX, Pools, QueryVectors
from engram.recorder import Receipt
from engram.util.clock import Clock

FOREVER: Final = 2**62


class SharedReads(PrimaryReads):
    """The read models, in a file that the main process writes."""

    def __init__(self, reader: Reader, board: SharedState) -> None:
        super().__init__(reader)
        self._board = board

    @property
    def applied_index(self) -> int:
        """Index of the last log entry that reads which begin now see."""
        return self._board.applied_index

    async def renew(self) -> None:
        """Return when all earlier reads have ended, and nothing that they read is cached."""
        await self.ask(_look)
        self._remembered.forget()

    async def turn_to(self, reader: Reader) -> None:
        """Switch to `reader`; return when earlier reads are answered and the old file is closed."""
        await self._turn_to(reader).close()


def _look(connection: Connection) -> None:
    """Begin a read: SQLite drops its pages when it finds that the file has changed."""
    connection.execute("SELECT applied_index FROM state").fetchall()


class RecorderStub:
    """Records events through the main process."""

    def __init__(self, channel: Channel, clock: Clock) -> None:
        self._channel = channel
        self._clock = clock

    def stamp_ms(self) -> int:
        """Return the time for new events. The main process changes it where its log has a later one."""
        return self._clock.now_ms()

    async def record(self, events: Sequence[Event]) -> Receipt:
        """Record `events`, all of one session, as one atomic entry; see `Recorder.record`."""
        return await self._channel.ask(RECORD, encode(events))


class AppliedIndexStub:
    """Waits for entries. On a follower every read asks the main process to catch up."""

    def __init__(self, channel: Channel, board: SharedState) -> None:
        self._channel = channel
        self._board = board

    @property
    def due_index(self) -> int:
        """The entry that a read should wait for briefly; 0: none."""
        return 0 if self._board.leads else FOREVER

    async def catch_up(self) -> None:
        """Wait briefly until all committed entries are applied."""
        await self._channel.ask(CATCH_UP)

    async def wait_applied(self, index: int, timeout_s: float) -> None:
        """Return when reads see the entry at `index`.

        Raises:
            NotReadyError: They did not within `timeout_s`.
        """
        if index > self._board.applied_index:
            await self._channel.ask(WAIT, (index, timeout_s))


class NeighboursStub:
    """The long-term store, which only the main process has open."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel
        self.space = Space(builtin.MODEL, builtin.DIMENSION)
        """The vector space of the store; the frontend sets it when the main process reports a change."""

    async def nearest(self, vector: npt.NDArray[np.float32], scope: Scope, k: int) -> Nearest | None:
        """Return the `k` chunks of `scope` nearest to `vector`; None when the store cannot answer."""
        return await self._channel.ask(NEAREST, (vector, scope, k))


class QueryVectorsStub(QueryVectors):
    """The vectors of queries; the main process makes those that the built-in embedder does not."""

    def __init__(self, channel: Channel) -> None:
        super().__init__([])
        self.channel = channel

    async def ask(self, query: str, tenant: str) -> Pools:
        """Let the main process ask the remote embedders. It caches their answers."""
        try:
            pools = await self.channel.ask(VECTORS, (query[:QUERY_CHARS_MAX], tenant, tracing.headers()))
        except UnavailableError:  # too many queries wait there
            return FAILED
        return pools


class RerankerStub:
    """The reranker, which only the main process has loaded."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel

    async def logits(self, query: str, texts: Sequence[str]) -> Sequence[float]:
        """Return for each text how well it answers the query."""
        return await self._channel.ask(RERANK, (query, list(texts)))

    def close(self) -> None:
        """Do nothing: the main process closes it."""


def asking_models(channel: Channel, *, reads_again: bool) -> tuple[QueryVectorsStub, RerankerStub | None]:
    """Return what a frontend searches with; `reads_again`: the main process has a reranker."""
    return QueryVectorsStub(channel), RerankerStub(channel) if reads_again else None


class OnlyInCore:
    """Placeholder for parts that exist only in the main process. Requests that need them are proxied, so a call is a bug."""

    async def read(self, after: int, limit: int) -> Sequence[LogEntry]:  # noqa: ARG002
        """Refuse."""
        self._refuse()

    async def wait_erased(self, index: int) -> None:  # noqa: ARG002
        """Refuse."""
        self._refuse()

    async def readiness(self) -> Sequence[Dependency]:
        """Refuse."""
        self._refuse()

    def _refuse(self) -> Never:
        raise FatalError("a frontend was called for a part that only the main process has")
