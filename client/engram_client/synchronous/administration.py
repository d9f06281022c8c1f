# Made from asynchronous/administration.py by tools/client_twin.py: change it there.
"""Administration of a node, and of a cluster."""

from collections.abc import Generator, Sequence
from typing import Any

from engram_client import routes
from engram_client.call import Call, Route, encode, reader
from engram_client.synchronous.backup_export import read_copy
from engram_client.synchronous.transport import Exchange
from engram_client.wire import (
    ClusterView,
    JobView,
    Membership,
    MoveView,
    NewLearner,
    ReembedWanted,
    SnapshotTaken,
    Transferred,
)

_cluster = reader(ClusterView)
_job = reader(JobView)
_move = reader(MoveView)
_snapshot = reader(SnapshotTaken)
_transferred = reader(Transferred)


class Admin:
    """Operator commands. Commands for a single node go to the node that serves reads; to choose it, give the client only its URL."""

    def __init__(self, exchange: Exchange) -> None:
        self._exchange = exchange

    def start_verify(self) -> JobView:
        """Start to compare every read model of a node with its log.

        Raises:
            ConflictError: A verification or a rebuild is under way.
        """
        return self._start(routes.START_VERIFY)

    def get_verify(self) -> JobView:
        """Return the progress of the running verification, or the result of the last one."""
        return self._exchange.ask(Call(route=routes.GET_VERIFY, read=_job))

    def start_rebuild(self, what: str) -> JobView:
        """Start to drop `redis`, `lancedb`, `projections` or `all` on a node, and to rebuild it from the log.

        Raises:
            ConflictError: A verification or a rebuild is under way.
        """
        return self._start(routes.START_REBUILD, {"what": what})

    def get_rebuild(self) -> JobView:
        """Return the progress of the running rebuild, or the result of the last one."""
        return self._exchange.ask(Call(route=routes.GET_REBUILD, read=_job))

    def start_reembed(
        self, embedder: str, *, model: str | None = None, dimension: int | None = None, base_url: str | None = None
    ) -> MoveView:
        """Start to re-embed every message with another embedder: `builtin`, `minilm` or `openai`.

        Raises:
            ConflictError: Another re-embedding is running, or this embedder is in use already.
        """
        wanted = ReembedWanted(embedder=embedder, model=model, dimension=dimension, base_url=base_url)
        call = Call(route=routes.START_REEMBED, read=_move, body=encode(wanted), is_repeatable=False)
        return self._exchange.ask(call)

    def get_reembed(self) -> MoveView:
        """Return the progress of the re-embedding."""
        return self._exchange.ask(Call(route=routes.GET_REEMBED, read=_move))

    def init_cluster(self) -> ClusterView:
        """Form the cluster from the members in the nodes' settings."""
        return self._change(routes.INIT_CLUSTER)

    def add_learner(self, node_id: int, addr: str, *, http_addr: str | None = None) -> ClusterView:
        """Add a node as a learner, and return once it has the whole log."""
        return self._change(routes.ADD_LEARNER, NewLearner(node_id=node_id, addr=addr, http_addr=http_addr))

    def change_membership(
        self, members: Sequence[int], *, retain: bool = False, remove: Sequence[int] = ()
    ) -> ClusterView:
        """Make `members` the voters. Other voters are removed, or become learners with `retain`; learners in `remove` are removed.

        Raises:
            ConflictError: Another change is under way.
        """
        wanted = Membership(members=list(members), retain=retain, remove=list(remove))
        return self._change(routes.CHANGE_MEMBERSHIP, wanted)

    def transfer_leadership(self, node_id: int | None = None) -> int:
        """Transfer the leadership to `node_id`, or else to the voter with the longest log. Return the id of the new leader."""
        call = Call(route=routes.TRANSFER_LEADERSHIP, read=_transferred, body=encode({"node_id": node_id}))
        return (self._exchange.ask(call)).leader_id

    def take_snapshot(self) -> int:
        """Move the base of the leader's log, from which new followers start, up to the applied index; return that index."""
        return (self._exchange.ask(Call(route=routes.TAKE_SNAPSHOT, read=_snapshot))).base_index

    def backup(self) -> Generator[bytes]:
        """Yield a copy of the whole log, for `engram restore`."""
        return read_copy(self._exchange, routes.GET_BACKUP, {})

    def _start(self, route: Route, body: Any = None) -> JobView:
        data = None if body is None else encode(body)
        return self._exchange.ask(Call(route=route, read=_job, body=data, is_repeatable=False))

    def _change(self, route: Route, body: Any = None) -> ClusterView:
        return self._exchange.ask(Call(route=route, read=_cluster, body=None if body is None else encode(body)))
