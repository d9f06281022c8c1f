"""The main process's handlers for RPC calls from its frontends."""

from collections.abc import Coroutine, Sequence
from functools import partial
from typing import Any

import msgspec

from engram.api.leader_routing import redirect_to_leader
from engram.api.services import Services
from engram.errors import NotLeaderError
from engram.events import Event, decode
from engram.node.frontends import rpc_methods
from engram.observability import tracing
from engram.processes.rpc_method import Answer, Begun
from engram.projections.feeds.rpc_methods import NEAREST
from engram.projections.primary.rows import RecallBlob
from engram.recall.ranking.query_vectors import Pools
from engram.recall.scope_pruning import Neighbours
from engram.recorder import Receipt, Recorder


class MainHandlers:
    """Answers frontends with the parts of the node."""

    def __init__(self, node: Services, recorder: Recorder, neighbours: Neighbours) -> None:
        self._node = node
        self._recorder = recorder
        self._neighbours = neighbours

    def answers(self) -> Sequence[Answer]:
        """Return a handler for each RPC method that a frontend may call."""
        return [
            rpc_methods.RECORD.by(self._record),
            rpc_methods.WAIT.by(lambda wait: self._node.applied.wait_applied(*wait)),
            rpc_methods.CATCH_UP.by(self._node.applied.catch_up),
            NEAREST.by(lambda near: self._neighbours.nearest(*near)),
            rpc_methods.VECTORS.by(self._ask_embedders),
            rpc_methods.RERANK.by(self._rerank),
            rpc_methods.BUILT.by(self._keep),
            rpc_methods.RECALLED.by(self._node.recalls.note),
            rpc_methods.USED.by(self._node.entrance.note_used),
            rpc_methods.REDIRECT.by(self._redirect),
        ]

    def _record(self, data: bytes) -> Begun[Receipt] | Coroutine[Any, Any, Receipt]:
        events = self._stamped(data)
        cluster = self._node.cluster
        if cluster is None and (begun := self._recorder.begin(events)) is not None:
            log_index, verdicts = begun
            return Begun(verdicts, partial(Receipt, log_index))
        if cluster is not None and not cluster.is_leader:
            raise NotLeaderError(cluster.status().leader_id)
        return self._recorder.record(events)

    async def _ask_embedders(self, asked: tuple[str, str, dict[str, str]]) -> Pools:
        """Ask the embedders when it is the tenant's turn, as for a search in the main process: all processes share one limit."""
        query, tenant, headers = asked
        tracing.go_on(headers)
        places = self._node.turns.short
        if not places.take():
            await places.wait(tenant, len(query))
        try:
            return await self._node.searches.queries.ask(query, tenant)
        finally:
            places.leave()

    async def _rerank(self, asked: tuple[str, list[str]]) -> list[float]:
        reranker = self._node.searches.reranker
        assert reranker is not None, "frontends only call this if there is a reranker"
        return list(await reranker.logits(*asked))

    async def _keep(self, built: tuple[int, RecallBlob]) -> None:
        keep = self._node.searches.indexes.keep
        if keep is not None:
            await keep(*built)

    def _redirect(self, path: bytes) -> None:
        raise redirect_to_leader(self._node.cluster, path.decode("utf-8", "surrogateescape"))

    def _stamped(self, data: bytes) -> Sequence[Event]:
        """Return the events with the main process's time: timestamps of several frontends would not be in the order of the log."""
        events, at_ms = decode(data), self._recorder.stamp_ms()
        if events[0].at_ms == at_ms:
            return events
        return [msgspec.structs.replace(event, at_ms=at_ms) for event in events]
