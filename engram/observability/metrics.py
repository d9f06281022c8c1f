"""The Prometheus metrics of a node, and their exposition.

Each attribute is named after its metric, without `engram_`. I/O code counts events on the instruments. Gauges (the log's indexes, the
queue of pending work) are read from one `NodeState` at each scrape, so pure modules never import this one. Each `Metrics` has its own
registry, so every test can make a fresh one.

Labels hold words from fixed lists, and tenant names, which operators choose; never text or ids from a client.
"""

import platform
import re
from collections.abc import Awaitable, Callable, Mapping
from functools import cache
from inspect import get_annotations
from typing import Annotated, Any, NamedTuple

from prometheus_client import (
    CollectorRegistry,
    Counter,
    Gauge,
    Histogram,
    Info,
    ProcessCollector,
    disable_created_metrics,
)
from prometheus_client.exposition import choose_encoder

from engram.observability.node_state import NodeState
from engram.observability.tracing import current_exemplar, record_stage

disable_created_metrics()  # type: ignore[no-untyped-call]
"""Else each counter gets a second series, `_created`, with the time when it was made. Dashboards do not use it."""

REQUEST_SECONDS = (0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10)
"""From a read out of memory to the deadline of a write."""

DISK_SECONDS = (0.0001, 0.00025, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.5, 1)
"""From a fast drive's flush to one that stalls."""

REMOTE_SECONDS = (0.001, 0.005, 0.01, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30)
"""From the built-in embedder to a remote one about to time out."""

BATCH_ENTRIES = (1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024)


_whole_number = re.compile(rb"^([^#\n][^\n]* \d+)\.0$", re.MULTILINE)


class Exposition(NamedTuple):
    """An answer to a scrape."""

    body: bytes
    content_type: str


class Metrics:
    """All instruments of one node. Each is declared with its help, the buckets of a histogram, and its labels."""

    memory_messages_added_total: Annotated[Counter, "Messages accepted, by role.", "role"]
    memory_context_requests_total: Annotated[Counter, "Contexts asked for."]
    context_duration_seconds: Annotated[Histogram, "Assembling one context.", REQUEST_SECONDS]
    search_duration_seconds: Annotated[Histogram, "One search, by stage.", REQUEST_SECONDS, "stage"]
    memory_vector_search_duration_seconds: Annotated[
        Histogram, "Finding candidates by vector, by store.", REQUEST_SECONDS, "store"
    ]
    memory_short_term_store_errors_total: Annotated[
        Counter, "Failures of Redis, by what was tried. No request fails for it.", "operation"
    ]
    work_abandoned_total: Annotated[Counter, "Work given up after its retries, by kind.", "work"]
    memory_embedding_duration_seconds: Annotated[
        Histogram, "One call of the embedder, by model.", REMOTE_SECONDS, "model"
    ]
    memory_embedding_failures_total: Annotated[Counter, "Requests to an embedding server that failed, by kind.", "kind"]
    memory_embedding_queue_size: Annotated[Gauge, "Messages without a vector, those in progress included."]
    consolidations_total: Annotated[Counter, "Summaries that this node, as the leader, put in place."]
    messages_consolidated_total: Annotated[Counter, "Messages covered by those summaries."]
    summarization_duration_seconds: Annotated[Histogram, "Making one summary.", REMOTE_SECONDS, "model"]
    summaries: Annotated[Gauge, "Stored summaries of all sessions."]
    consolidation_queue_size: Annotated[Gauge, "Sessions that wait for a summary, as last seen."]
    learning_calls_total: Annotated[Counter, "Calls of the chat model that writes notes and answers.", "outcome"]
    learning_tokens_total: Annotated[Counter, "Tokens of those calls.", "direction"]
    learning_messages_total: Annotated[Counter, "Messages that were read for notes."]
    learning_notes_total: Annotated[Counter, "Notes that were recorded.", "kind"]
    learning_dropped_total: Annotated[Counter, "Notes of the model that failed a check.", "check"]
    learning_pending_messages: Annotated[Gauge, "New messages that wait for the model."]
    memory_long_term_store_errors_total: Annotated[
        Counter, "Failures of LanceDB, by what was tried. No request fails for it.", "operation"
    ]
    memory_long_term_store_retries_total: Annotated[Counter, "Times that LanceDB was opened again after a failure."]
    memory_long_term_store_rows_total: Annotated[Counter, "Rows written to LanceDB."]
    memory_long_term_store_duration_seconds: Annotated[
        Histogram, "One call of LanceDB: a batch written, or its files merged.", REMOTE_SECONDS, "operation"
    ]
    raft_term: Annotated[Gauge, "Raft term."]
    raft_commit_index: Annotated[Gauge, "Highest committed log index."]
    raft_applied_index: Annotated[Gauge, "Log index that reads see."]
    raft_is_leader: Annotated[Gauge, "1 on the leader, else 0."]
    raft_members_away: Annotated[Gauge, "Members that the leader cannot reach."]
    raft_leader_changes_total: Annotated[Counter, "Elections whose outcome this node has seen."]
    snapshot_build_total: Annotated[Counter, "Snapshots of this node's own: its base moved."]
    snapshot_install_total: Annotated[Counter, "Snapshots of another node that took the place of the log."]
    history_reduced_entries_total: Annotated[Counter, "Old entries of which a part or all was left out."]
    history_reduced_bytes_total: Annotated[Counter, "Payload bytes of old entries that were left out."]
    snapshot_last_index: Annotated[Gauge, "Index of the newest snapshot."]
    log_fsync_duration_seconds: Annotated[Histogram, "Making one batch of entries durable.", DISK_SECONDS]
    log_batch_entries: Annotated[Histogram, "Entries that share one flush.", BATCH_ENTRIES]
    commit_duration_seconds: Annotated[Histogram, "From the proposal of an entry to its commit.", REQUEST_SECONDS]
    projection_lag_entries: Annotated[Gauge, "Committed entries not folded yet.", "projection"]
    reembedding_remaining: Annotated[
        Gauge, "Messages with vectors of another model than the one in use, as last counted."
    ]
    read_model_digest: Annotated[
        Gauge,
        "The last 32 bits of the digest of a read model: equal on nodes whose digests are of the same index.",
        "model",
    ]
    read_model_digest_index: Annotated[Gauge, "Log index that the digests were taken at."]
    verify_findings: Annotated[Gauge, "Faults that the last verification of this node found."]
    http_requests_total: Annotated[Counter, "Requests answered.", "method", "route", "status"]
    http_keyless_total: Annotated[Counter, "Requests without an API key.", "route"]
    tenant_messages: Annotated[Gauge, "Messages of a tenant.", "tenant"]
    tenant_bytes: Annotated[Gauge, "Bytes of their text.", "tenant"]
    tenant_requests_total: Annotated[Counter, "Authenticated requests, by tenant.", "tenant"]
    http_at_work: Annotated[Gauge, "Requests in progress."]
    http_turned_away_total: Annotated[Counter, "Requests rejected while queued, by reason.", "reason"]
    http_request_duration_seconds: Annotated[
        Histogram, "From a request's head to its answer.", REQUEST_SECONDS, "method", "route"
    ]
    fronts: Annotated[Gauge, "Frontend processes that serve HTTP."]
    disk_free_bytes: Annotated[Gauge, "Free disk space, by folder.", "folder"]
    last_backup_timestamp_seconds: Annotated[Gauge, "When a backup last completed."]
    spans_dropped_total: Annotated[Counter, "Spans of traces that the collector did not get."]
    tls_expires_seconds: Annotated[Gauge, "Time left of a certificate, by listener.", "listener"]
    event_loop_lag_seconds: Annotated[Histogram, "How late the event loop woke a timer.", REQUEST_SECONDS]

    def __init__(self, *, version: str) -> None:
        self.registry = self.exposed_registry = CollectorRegistry()
        self._read_state: Callable[[], Awaitable[NodeState]] | None = None
        for name, declared in get_annotations(Metrics).items():
            setattr(self, name, _create_instrument(f"engram_{name}", declared, self.registry))
        # `labels` validates and locks at each call, and these are needed for every write.
        self._messages_added_by_role = cache(self.memory_messages_added_total.labels)
        self._embedding_duration_by_model = cache(self.memory_embedding_duration_seconds.labels)
        self._failures: Mapping[str, int] = {}
        """Values at the last scrape."""
        self.build_info = Info("engram_build", "Versions of engram and Python.", registry=self.registry)
        self.build_info.info({"version": version, "python": platform.python_version()})
        ProcessCollector(registry=self.registry)

    def set_state_reader(self, read_state: Callable[[], Awaitable[NodeState]]) -> None:
        """Take the gauges from `read_state`, each time somebody scrapes."""
        self._read_state = read_state

    def observe_fsync(self, seconds: float, entries: int) -> None:
        """Note one flush of the log that made `entries` entries durable."""
        self.log_fsync_duration_seconds.observe(seconds)
        if entries:
            self.log_batch_entries.observe(entries)

    def observe_commit(self, seconds: float) -> None:
        """Note the time from an entry's proposal to its commit."""
        self.commit_duration_seconds.observe(seconds)

    def make_response_observer(self, method: str, route: str, status: int) -> Callable[[float], None]:
        """Return a function that counts an answer by its duration in seconds; `route` is the pattern, never the path that a client sent."""
        total = self.http_requests_total.labels(method, route, str(status))
        duration = self.http_request_duration_seconds.labels(method, route)

        def observe_response(seconds: float) -> None:
            total.inc()
            duration.observe(seconds, current_exemplar())

        return observe_response

    def observe_context(self, seconds: float) -> None:
        """Note the time that a context took."""
        self.context_duration_seconds.observe(seconds, current_exemplar())

    def count_messages_added(self, role: str, count: int) -> None:
        """Count messages that were accepted; duplicates are not."""
        self._messages_added_by_role(role).inc(count)

    def observe_search_stage(self, stage: str, seconds: float) -> None:
        """Note one stage of one search; the stage `rank` is also the vector search in the recall index."""
        self.search_duration_seconds.labels(stage).observe(seconds, current_exemplar())
        record_stage(stage, seconds)
        if stage == "rank":
            self.memory_vector_search_duration_seconds.labels("recall").observe(seconds)

    def observe_embedding(self, model: str, seconds: float) -> None:
        """Count a call of the embedder."""
        self._embedding_duration_by_model(model).observe(seconds, current_exemplar())
        record_stage("embed", seconds)

    def count_abandoned_work(self, work: str) -> None:
        """Count work that was given up for one message."""
        self.work_abandoned_total.labels(work).inc()

    def observe_summarization(self, model: str, seconds: float) -> None:
        """Note a call that gave a summary."""
        self.summarization_duration_seconds.labels(model).observe(seconds)

    def count_consolidation(self, messages: int) -> None:
        """Count a summary and the messages that it stands for."""
        self.consolidations_total.inc()
        self.messages_consolidated_total.inc(messages)

    def count_redis_failure(self, operation: str) -> None:
        """Count a failure of Redis."""
        self.memory_short_term_store_errors_total.labels(operation).inc()

    def stored(self, rows: int, seconds: float) -> None:
        """Count rows that were written to LanceDB in one batch."""
        self.memory_long_term_store_rows_total.inc(rows)
        self.memory_long_term_store_duration_seconds.labels("write").observe(seconds)

    def optimized(self, seconds: float) -> None:
        """Note how long merging LanceDB's files took."""
        self.memory_long_term_store_duration_seconds.labels("optimize").observe(seconds)

    def failed(self, operation: str) -> None:
        """Count a failure of LanceDB in `operation`."""
        self.memory_long_term_store_errors_total.labels(operation).inc()

    def retried(self) -> None:
        """Count another attempt after a failure of LanceDB."""
        self.memory_long_term_store_retries_total.inc()

    def count_leader_change(self, leader_id: int) -> None:
        """Count an election that this node has seen the outcome of; 0 only says that the leader is lost."""
        if leader_id:
            self.raft_leader_changes_total.inc()

    def count_snapshot_built(self) -> None:
        """Count a snapshot of this node's own."""
        self.snapshot_build_total.inc()

    def count_snapshot_installed(self) -> None:
        """Count a snapshot that another node sent."""
        self.snapshot_install_total.inc()

    def count_history_reduction(self, entries: int, bytes_saved: int) -> None:
        """Count old entries of which a part or all was left out."""
        self.history_reduced_entries_total.inc(entries)
        self.history_reduced_bytes_total.inc(bytes_saved)

    async def scrape(self, accept: str = "") -> Exposition:
        """Return all values as they are now, in the form that the Accept header asks for."""
        if self._read_state is not None:
            self._update_gauges(await self._read_state())
        return self.render(accept)

    def render(self, accept: str = "") -> Exposition:
        """Return the values as last read: OpenMetrics when `accept` asks for it, else Prometheus's text.

        That has whole numbers without `.0`, so that a shell can compare them.
        """
        encode, content_type = choose_encoder(accept)
        text = encode(self.exposed_registry)
        return Exposition(text if "openmetrics" in content_type else _whole_number.sub(rb"\1", text), content_type)

    def _update_gauges(self, state: NodeState) -> None:
        self.fronts.set(state.frontends)
        self.raft_term.set(state.term)
        self.raft_commit_index.set(state.commit_index)
        self.raft_applied_index.set(state.applied_index)
        self.raft_is_leader.set(state.is_leader)
        self.raft_members_away.set(state.unreachable_members)
        self.snapshot_last_index.set(state.base_index)
        self.memory_embedding_queue_size.set(state.embedding_queue_size)
        for kind, count in state.embedding_failures.items():
            self.memory_embedding_failures_total.labels(kind).inc(count - self._failures.get(kind, 0))
        self._failures = dict(state.embedding_failures)
        self.summaries.set(state.summaries)
        self.consolidation_queue_size.set(state.consolidation_queue_size)
        self.learning_pending_messages.set(state.learning_pending_messages)
        self.reembedding_remaining.set(state.reembedding_remaining)
        self.tenant_messages.clear()  # a tenant may have been deleted, or have grown less than others
        self.tenant_bytes.clear()
        for tenant, (messages, text_bytes) in state.tenants.items():
            self.tenant_messages.labels(tenant).set(messages)
            self.tenant_bytes.labels(tenant).set(text_bytes)
        for folder, free_bytes in state.disk_free_bytes.items():
            self.disk_free_bytes.labels(folder).set(free_bytes)
        for listener, left_s in state.certificates_left_s.items():
            self.tls_expires_seconds.labels(listener).set(left_s)
        for projection, entries in state.projection_lag_entries.items():
            self.projection_lag_entries.labels(projection).set(entries)
        self.read_model_digest_index.set(state.digest_index)
        for model, low_bits in state.digests.items():
            self.read_model_digest.labels(model).set(low_bits)


def _create_instrument(name: str, declared: Any, registry: CollectorRegistry) -> object:
    """Return the instrument that an annotation of `Metrics` declares."""
    kind, (help_text, *labels) = declared.__origin__, declared.__metadata__
    buckets = {"buckets": labels.pop(0)} if kind is Histogram else {}
    instrument = kind(name, help_text, labels, registry=registry, **buckets)
    if labels and kind is not Gauge:  # labels of gauges are removed and added again
        instrument.labels = cache(instrument.labels)  # looking up labels takes longer than counting
    return instrument
