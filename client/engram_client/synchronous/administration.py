# Made from asynchronous/administration.py by tools/generate_sync_client.py: change it there.
"""Administration of a node, and of a cluster."""

from collections.abc import Generator, Sequence
from typing import Any

from engram_client.http import routes
from engram_client.http.call import ApiCall, Route, encode_json, make_json_reader
from engram_client.synchronous.backup_export import stream_download
from engram_client.synchronous.transport import Transport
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

_read_cluster = make_json_reader(ClusterView)
_read_job = make_json_reader(JobView)
_read_reembed_status = make_json_reader(MoveView)
_read_snapshot = make_json_reader(SnapshotTaken)
_read_transfer = make_json_reader(Transferred)


class Admin:
    """Operator commands. Commands for a single node go to the node that serves reads; to choose it, give the client only its URL."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def start_verify(self) -> JobView:
        """Start to compare every read model of a node with its log.

        Raises:
            ConflictError: A verification or a rebuild is under way.
        """
        return self._start_job(routes.START_VERIFY)

    def get_verify(self) -> JobView:
        """Return the progress of the running verification, or the result of the last one."""
        return self._transport.request(ApiCall(route=routes.GET_VERIFY, read_response=_read_job))

    def start_rebuild(self, what: str) -> JobView:
        """Start to drop `redis`, `lancedb`, `projections` or `all` on a node, and to rebuild it from the log.

        Raises:
            ConflictError: A verification or a rebuild is under way.
        """
        return self._start_job(routes.START_REBUILD, {"what": what})

    def get_rebuild(self) -> JobView:
        """Return the progress of the running rebuild, or the result of the last one."""
        return self._transport.request(ApiCall(route=routes.GET_REBUILD, read_response=_read_job))

    def start_reembed(
        self, embedder: str, *, model: str | None = None, dimension: int | None = None, base_url: str | None = None
    ) -> MoveView:
        """Start to re-embed every message with another embedder: `builtin`, `minilm` or `openai`.

        Raises:
            ConflictError: Another re-embedding is running, or this embedder is in use already.
        """
        request = ReembedWanted(embedder=embedder, model=model, dimension=dimension, base_url=base_url)
        call = ApiCall(
            route=routes.START_REEMBED,
            read_response=_read_reembed_status,
            body=encode_json(request),
            is_repeatable=False,
        )
        return self._transport.request(call)

    def get_reembed(self) -> MoveView:
        """Return the progress of the re-embedding."""
        return self._transport.request(ApiCall(route=routes.GET_REEMBED, read_response=_read_reembed_status))

    def init_cluster(self) -> ClusterView:
        """Form the cluster from the members in the nodes' settings."""
        return self._change_cluster(routes.INIT_CLUSTER)

    def add_learner(self, node_id: int, addr: str, *, http_addr: str | None = None) -> ClusterView:
        """Add a node as a learner, and return once it has the whole log."""
        return self._change_cluster(routes.ADD_LEARNER, NewLearner(node_id=node_id, addr=addr, http_addr=http_addr))

    def change_membership(
        self, members: Sequence[int], *, retain: bool = False, remove: Sequence[int] = ()
    ) -> ClusterView:
        """Make `members` the voters. Other voters are removed, or become learners with `retain`; learners in `remove` are removed.

        Raises:
            ConflictError: Another change is under way.
        """
        request = Membership(members=list(members), retain=retain, remove=list(remove))
        return self._change_cluster(routes.CHANGE_MEMBERSHIP, request)

    def transfer_leadership(self, node_id: int | None = None) -> int:
        """Transfer the leadership to `node_id`, or else to the voter with the longest log. Return the id of the new leader."""
        call = ApiCall(
            route=routes.TRANSFER_LEADERSHIP, read_response=_read_transfer, body=encode_json({"node_id": node_id})
        )
        return (self._transport.request(call)).leader_id

    def take_snapshot(self) -> int:
        """Move the base of the leader's log, from which new followers start, up to the applied index; return that index."""
        return (self._transport.request(ApiCall(route=routes.TAKE_SNAPSHOT, read_response=_read_snapshot))).base_index

    def backup(self) -> Generator[bytes]:
        """Yield a copy of the whole log, for `engram restore`."""
        return stream_download(self._transport, routes.GET_BACKUP, {})

    def _start_job(self, route: Route, body: Any = None) -> JobView:
        data = None if body is None else encode_json(body)
        return self._transport.request(ApiCall(route=route, read_response=_read_job, body=data, is_repeatable=False))

    def _change_cluster(self, route: Route, body: Any = None) -> ClusterView:
        return self._transport.request(
            ApiCall(route=route, read_response=_read_cluster, body=None if body is None else encode_json(body))
        )
