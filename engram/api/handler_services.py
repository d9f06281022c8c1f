"""The parts of a node that handlers can use besides memory. None of them gives access to memory."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple, Protocol

from engram.api.audit import AuditLog
from engram.api.auth.authenticator import Authenticator
from engram.api.auth.origin_guard import OriginGuard
from engram.api.fair_queue import FairQueue
from engram.api.http.bodies import BODY_DEADLINE_S
from engram.api.http.open_streams import OpenStreams
from engram.api.read_queue import ReadQueue
from engram.file_formats.extractor import TextExtractor
from engram.observability.metrics import Metrics
from engram.observability.tracing import Tracer
from engram.projections.maintenance.periodic_digests import Digests
from engram.projections.maintenance.runner import MaintenanceRunner
from engram.recall.context.request import RecallMode
from engram.util.clock import Clock
from engram.workers.consolidation import ConsolidationWorker
from engram.workers.embedding.records import RecordEmbeddingWorker
from engram.workers.embedding.reembed_requests import ReembedRequestHandler
from engram.workers.expiry_clock import ExpiryClock
from engram.writes.ingest import TextPreparer

if TYPE_CHECKING:  # a standalone node does not load gRPC
    from engram.log.cluster import Cluster

REQUEST_WAIT_S = 5.0
"""How long a request waits for an index to be applied or an erasure to be done, before it answers with an error."""


class AppliedIndexWaiter(Protocol):
    """Waits for entries to be applied: the projector, or an earlier state of memory, which gets no new ones."""

    @property
    def catch_up_index(self) -> int:
        """The entry that a read should wait for briefly; 0: none."""

    async def catch_up(self) -> None:
        """Wait briefly for the entry at `catch_up_index`."""

    async def wait_applied(self, index: int, timeout_s: float) -> None:
        """Return when reads here see the entry at `index`.

        Raises:
            NotReadyError: They did not within `timeout_s`.
        """


LEADER_DEPENDENCY = "leader"
"""The dependency that only other nodes can provide."""


class DependencyStatus(NamedTuple):
    """The state of something that the node depends on."""

    name: str
    ready: bool
    detail: str
    required: bool = True
    """True: the node is not ready without it; False: the node works with reduced function."""


@dataclass(frozen=True, kw_only=True, slots=True)
class HandlerServices:
    """The services of a node that handlers may use directly."""

    applied: AppliedIndexWaiter
    ingest: TextPreparer
    clock: Clock
    metrics: Metrics
    new_id: Callable[[], str]
    readiness: Callable[[], Awaitable[Sequence[DependencyStatus]]]
    version: str
    cluster: Cluster | None = None
    """None: the node runs standalone."""
    digests: Callable[[], Digests | None] = lambda: None
    """The latest digests of the read models; None before the first."""
    maintenance: MaintenanceRunner | None = None
    """None: nothing is verified or rebuilt here."""
    expiry_clock: ExpiryClock | None = None
    """None: nothing expires here."""
    reembed_requests: ReembedRequestHandler | None = None
    """None: nothing is embedded here."""
    record_embedding: RecordEmbeddingWorker | None = None
    """None: no files and notes are embedded here."""
    consolidation_worker: ConsolidationWorker | None = None
    """None: nothing is summarized here."""
    read_only_reason: str | None = None
    """Why nothing can be written here; None: it can."""
    audit: AuditLog | None = None
    """None: reads are not audited."""
    tracer: Tracer | None = None
    """None: no traces are made."""
    origin_guard: OriginGuard = field(default_factory=OriginGuard)
    authenticator: Authenticator = field(default_factory=Authenticator)
    fair_queue: FairQueue = field(default_factory=FairQueue)
    read_queue: ReadQueue = field(default_factory=ReadQueue)
    text_extractor: TextExtractor = field(default_factory=TextExtractor)
    streams: OpenStreams = field(default_factory=OpenStreams)
    recall_mode: RecallMode = "broad"
    """Of a context whose request names none."""
    window_count: int | None = None
    """`SHORT_TERM_COUNT` if the operator has set it: only then does it limit a prompt."""
    floor_index: int = 0
    """The commit index when the node started. Until it is applied, reads would lack acknowledged writes."""
    wait_s: float = REQUEST_WAIT_S
    body_deadline_s: float = BODY_DEADLINE_S
