"""A cluster of real processes on this machine, each with a folder of its own, and the network between them."""

import asyncio
import os
import shutil
import signal
import subprocess
from collections.abc import AsyncIterator, Collection, Mapping
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any, Literal, get_args

import msgspec

from benchmarks.measurement.http_connection import HttpResponse
from benchmarks.speed.bench_revision import check_out
from engram.tls.nodes import node_host_name
from tests.certificates import (
    CertificateFiles,
    client_ssl_context,
    issue_certificate,
    new_authority,
    write_node_certificates,
)
from tests.cluster.connections import NO_KEY
from tests.cluster.http_requests import (
    REQUEST_TIMEOUT_S,
    UnexpectedResponseError,
    format_response,
    get_json,
    send_request,
)
from tests.cluster.proxy import ProxyNetwork
from tests.cluster.sockets import find_dialler
from tests.cluster.waiting import wait_until
from tests.forked import get_fork_server
from tests.server_process import ServerProcess, find_free_port, local_node_environ, log_tail
from tests.shifted_clock import ShiftedClock

START_S_MAX = 60.0
SETTLE_S_MAX = 90.0
CHANGE_S_MAX = 60.0
STOP_S_MAX = 30.0
INIT_ATTEMPTS = 5
OPERATOR_KEY = "the-operator-key-of-a-test-cluster"

Mode = Literal["plain", "keys", "tls"]
MODES: tuple[Mode, ...] = get_args(Mode)
DEFAULT_MODES: tuple[Mode, ...] = ("plain", "keys")


@dataclass(frozen=True, kw_only=True)
class ClusterOptions:
    """Configuration of a test cluster."""

    size: int = 3
    heartbeat_ms: int = 100
    election_ms: int = 1_500
    """Five times a node's default: other tests run on the same cores, and a write gets 503 during an election."""
    has_network: bool = False
    """Whether nodes communicate through a proxy network that can be partitioned. Direct connections are cheaper."""
    has_own_clocks: bool = False
    """Whether each node has a clock that can be set; needs Linux."""
    disk_bytes: int | None = None
    """Each node's data is in a file system of its own, of this size; needs root."""
    environ: Mapping[str, str] = field(default_factory=dict)
    revision: str | None = None
    """The git revision of engram that the nodes initially run; None for this checkout."""
    mode: Mode = "plain"
    """`keys`: every request needs a key. `tls`: that, and TLS between the nodes and for clients."""


FAST_ELECTIONS = ClusterOptions(heartbeat_ms=15, election_ms=100)
"""Only for tests whose clients retry: on a busy machine, the leader changes without any fault."""


class Node(ServerProcess):
    """One node's process. Its methods do not block the event loop."""

    def __init__(self, node_id: int, folder: Path, *, port: int, raft_port: int, announced_port: int) -> None:
        super().__init__(folder, port)
        self.node_id = node_id
        self.raft_port = raft_port
        self.announced_port = announced_port
        """The port that other nodes dial: the node's proxy ingress, or `raft_port` itself."""
        self.data = folder / "data"
        self.is_launched = False
        self.clock: ShiftedClock | None = None
        """None: it has the machine's."""
        self._log_length_at_launch = 0

    def launch(self, environ: Mapping[str, str]) -> None:
        """Start the process with these settings, without waiting for it."""
        self._environ = dict(environ)
        self._log_length_at_launch = len(self.log)
        if self.clock is None:
            self._process = self._spawn()
        else:
            self._process = get_fork_server().start(self._folder, self._environment(), self._log_path, self.clock)
        self.is_launched = True

    @property
    def log_since_launch(self) -> str:
        """The output of the current or most recent process."""
        return self.log[self._log_length_at_launch :]

    @property
    def exit_code(self) -> int | None:
        """The exit code: None while the process runs, negative if a signal killed it."""
        return None if self._process is None else self._process.poll()

    def signal(self, number: int) -> None:
        """Send a signal to the process."""
        os.kill(self.pid, number)

    async def kill_now(self) -> None:
        """Send SIGKILL and wait until the process has exited."""
        self.signal(signal.SIGKILL)
        await self.wait_ended()

    async def stop_now(self) -> int:
        """Send SIGTERM and return the exit code."""
        self.signal(signal.SIGTERM)
        return await self.wait_ended()

    async def wait_ended(self, within_s: float = STOP_S_MAX) -> int:
        """Wait until the process exits, and return its exit code.

        Raises:
            WaitTimeoutError: It does not exit within `within_s`.
        """
        await wait_until(self._has_ended, f"node {self.node_id} ends", within_s=within_s, every_s=0.005)
        assert self.exit_code is not None
        return self.exit_code

    async def _has_ended(self) -> bool:
        return self.exit_code is not None


class Cluster:
    """Nodes 1 to `size`, started and stopped one by one."""

    def __init__(self, folder: Path, plan: ClusterOptions, network: ProxyNetwork | None) -> None:
        self.plan = plan
        self.nodes: dict[int, Node] = {}
        self.ports: dict[int, int] = {}
        """HTTP ports of the members, by node id. Clients share this dict, so they see every change."""
        self.old_version_ids: set[int] = set()
        """Nodes that will run `plan.revision` at their next start."""
        self.settings: dict[int, dict[str, str]] = {}
        """Additional settings for each node's next start."""
        self.access = NO_KEY
        """How clients reach the members, once the cluster is formed. Their key has the right `tenant`."""
        self.operator_headers = (
            {} if plan.mode == "plain" else {"Authorization": f"Bearer {OPERATOR_KEY}", "Engram-Tenant": "default"}
        )
        self._authority = new_authority() if plan.mode == "tls" else None
        self._tls_ports: dict[int, int] = {}
        self._tls_settings: dict[int, dict[str, str]] = {}
        self._folder = folder
        self._network = network
        self._mounts: list[Path] = []
        self._source = folder / "source"

    @classmethod
    @asynccontextmanager
    async def running(cls, folder: Path, plan: ClusterOptions) -> AsyncIterator[Cluster]:
        """Start and initialize a cluster; kill all nodes on exit."""
        async with AsyncExitStack() as opened:
            network: ProxyNetwork | None = None
            cluster: Cluster | None = None
            if plan.has_network:
                network = await opened.enter_async_context(
                    ProxyNetwork(lambda near, to: _find_dialling_node(cluster, near, to))
                )
            cluster = cls(folder, plan, network)
            opened.callback(cluster.close)
            if plan.revision is not None:
                await asyncio.to_thread(check_out, plan.revision, cluster._source)
                cluster.old_version_ids.update(range(1, plan.size + 1))
            for node_id in range(1, plan.size + 1):
                cluster.ports[node_id] = (await cluster.add_node(node_id)).port
            for node_id in cluster.nodes:
                await cluster.launch(node_id)
            await cluster.initialize()
            yield cluster

    @property
    def network(self) -> ProxyNetwork:
        """The proxy network between the nodes; requires `plan.has_network`."""
        assert self._network is not None, "the plan has no network"
        return self._network

    async def add_node(self, node_id: int) -> Node:
        """Create a node without starting it."""
        port, raft_port = find_free_port(), find_free_port()
        announced_port = find_free_port() if self._network else raft_port
        folder = self._folder / f"node-{node_id}"
        node = Node(node_id, folder, port=port, raft_port=raft_port, announced_port=announced_port)
        if self._network is not None:
            await self._network.open(node_id, ingress_port=announced_port, port=raft_port)
        self.nodes[node_id] = node
        if self.plan.has_own_clocks:
            node.clock = await asyncio.to_thread(ShiftedClock, folder / "clock")
        if self.plan.disk_bytes is not None:
            self._mount(node.data, self.plan.disk_bytes)
        if self._authority is not None:
            await asyncio.to_thread(self._set_up_tls, node_id, folder / "tls")
        return node

    async def launch(self, node_id: int) -> None:
        """Start a node's process, without waiting for it."""
        await asyncio.to_thread(self.nodes[node_id].launch, self.environ(node_id))

    async def initialize(self) -> None:
        """Form a cluster from the running nodes, and wait until all are ready."""
        for node_id in self.nodes:
            await self.wait_responding(node_id)
        response: HttpResponse | None = None
        for _ in range(INIT_ATTEMPTS):  # on a busy machine the others may not answer one another in time
            response = await self.send(1, "POST", "/cluster/init", timeout_s=CHANGE_S_MAX)
            if response is not None and response.status != 503:
                break
        if response is None or response.status != 200:
            raise UnexpectedResponseError(f"cluster/init on node 1: {format_response(response)}")
        await self.wait_ready(self.nodes)
        if self.plan.mode != "plain":
            made = await self.post_to_leader("/keys", {"name": "clients", "rights": ["tenant"]})
            self.access = replace(NO_KEY, key=msgspec.json.decode(made.body)["key"], tls_ports=self._tls_ports)
        if self._authority is not None:
            self.access = replace(self.access, tls=await asyncio.to_thread(client_ssl_context, self._authority))

    async def send(
        self, node_id: int, method: str, path: str, body: object = None, *, timeout_s: float = REQUEST_TIMEOUT_S
    ) -> HttpResponse | None:
        """Send one request to a node as the operator; return None if no response arrives."""
        port = self.nodes[node_id].port
        return await send_request(port, method, path, body, timeout_s=timeout_s, headers=self.operator_headers)

    async def get_json(self, node_id: int, path: str) -> dict[str, Any] | None:
        """Return the body of the operator's GET request, or None unless the status is 200."""
        return await get_json(self.nodes[node_id].port, path, headers=self.operator_headers)

    async def status(self, node_id: int) -> dict[str, Any] | None:
        """Return the cluster status that a node reports, or None if it does not respond."""
        return await self.get_json(node_id, "/cluster")

    async def metric(self, node_id: int, name: str) -> float:
        """Return the value of a node's unlabelled metric, or 0 if the node does not report it."""
        response = await self.send(node_id, "GET", "/metrics")
        lines = [] if response is None else response.body.decode().splitlines()
        return next((float(line.split()[1]) for line in lines if line.startswith(f"{name} ")), 0.0)

    async def describe(self) -> str:
        """Return the status of all members in one line, for diagnosing timeouts."""
        return "; ".join(
            [f"node {node_id}: {_format_status(await self.status(node_id))}" for node_id in sorted(self.ports)]
        )

    async def find_leader(self, among: Collection[int] | None = None) -> int:
        """Wait until the nodes in `among` (default: all members) follow one leader, and return its id."""
        leader_id = 0

        async def is_followed() -> bool:
            nonlocal leader_id
            statuses = [await self.status(node_id) for node_id in (self.ports if among is None else among)]
            seen = [status for status in statuses if status is not None and status["role"] != "Learner"]
            leaders = [status["node_id"] for status in seen if status["role"] == "Leader"]
            leader_id = leaders[0] if len(leaders) == 1 else 0
            return leader_id != 0 and all(status["leader_id"] == leader_id for status in seen)

        await wait_until(is_followed, "one leader that all follow", within_s=SETTLE_S_MAX)
        return leader_id

    async def wait_responding(self, node_id: int) -> None:
        """Wait until a node responds to HTTP requests, whether it is ready or not."""

        async def is_responding() -> bool:
            self.check_alive(node_id)
            return await send_request(self.nodes[node_id].port, "GET", "/health") is not None

        await wait_until(is_responding, f"node {node_id} answers", within_s=START_S_MAX)

    async def wait_ready(self, node_ids: Collection[int]) -> None:
        """Wait until these nodes report that they are ready."""
        for node_id in node_ids:
            await wait_until(partial(self._is_ready, node_id), f"node {node_id} is ready", within_s=START_S_MAX)

    async def wait_complete(self, node_id: int) -> None:
        """Wait until all of a node's dependencies are ready: the long-term store opens after the node begins to serve."""

        async def is_complete() -> bool:
            self.check_alive(node_id)
            readiness = await self.get_json(node_id, "/ready")
            return readiness is not None and all(each["ready"] for each in readiness["dependencies"])

        await wait_until(is_complete, f"node {node_id} is complete", within_s=START_S_MAX, every_s=0.1)

    async def wait_caught_up(self, node_id: int, leader_id: int) -> None:
        """Wait until a node has reached the leader's current applied index and is ready."""
        leader = await self.status(leader_id)
        target_index = 0 if leader is None else leader["last_applied_index"]

        async def is_caught_up() -> bool:
            self.check_alive(node_id)
            status = await self.status(node_id)
            return status is not None and status["last_applied_index"] >= target_index

        await wait_until(is_caught_up, f"node {node_id} has applied entry {target_index}", within_s=SETTLE_S_MAX)
        await self.wait_ready([node_id])

    async def wait_settled(self, node_ids: Collection[int]) -> int:
        """Wait until these nodes have the same applied index and writes have ceased; return that index."""
        indexes: list[int] = []

        async def are_equal() -> bool:
            before = list(indexes)
            statuses = [await self.status(node_id) for node_id in node_ids]
            indexes[:] = [-1 if status is None else status["last_applied_index"] for status in statuses]
            return indexes == before and len(set(indexes)) == 1 and -1 not in indexes

        await self.find_leader(node_ids)
        try:
            await wait_until(are_equal, "all nodes have applied the same", within_s=SETTLE_S_MAX, every_s=0.1)
        except AssertionError as error:
            raise type(error)(f"{error}: {dict(zip(node_ids, indexes, strict=True))}") from None
        return indexes[0]

    async def post_to_leader(self, path: str, body: object) -> HttpResponse:
        """Send an operator request to the leader, retrying if leadership moves.

        Raises:
            UnexpectedResponseError: The request did not succeed.
        """
        response: HttpResponse | None = None
        deadline_s = asyncio.get_running_loop().time() + CHANGE_S_MAX
        while asyncio.get_running_loop().time() < deadline_s:
            leader_id = await self.find_leader()
            response = await self.send(leader_id, "POST", path, body, timeout_s=CHANGE_S_MAX)
            if response is not None and response.status == 200:
                return response
            if response is not None and response.status not in {307, 409, 503, 504}:
                break
        raise UnexpectedResponseError(f"{path} with {body} on the leader: {format_response(response)}")

    async def stop_all(self) -> dict[int, int]:
        """Send SIGTERM to all running nodes; return their exit codes."""
        running = [node for node in self.nodes.values() if node.is_launched and node.exit_code is None]
        async with asyncio.TaskGroup() as group:
            stops = {node.node_id: group.create_task(node.stop_now()) for node in running}
        return {node_id: stop.result() for node_id, stop in stops.items()}

    async def wipe(self, node_id: int) -> None:
        """Delete the data folder of a stopped node."""
        node = self.nodes[node_id]
        await asyncio.to_thread(node.end)  # the child processes of a killed node may still be writing
        await asyncio.to_thread(shutil.rmtree, node.data)

    async def undo_faults(self) -> None:
        """Heal partitions, resume paused members and restart killed ones."""
        if self._network is not None:
            self._network.heal(reset=True)
        for node_id in self.ports:
            if self.nodes[node_id].exit_code is None:
                self.nodes[node_id].signal(signal.SIGCONT)
            else:
                await self.launch(node_id)

    def close(self) -> None:
        """Kill all nodes and unmount their file systems."""
        for node in self.nodes.values():
            node.end()
        for folder in self._mounts:
            subprocess.run(["umount", "--lazy", str(folder)], check=False)

    def environ(self, node_id: int) -> dict[str, str]:
        """Return the settings of a node."""
        node = self.nodes[node_id]
        peers = {other.node_id: f"127.0.0.1:{other.announced_port}" for other in self.nodes.values()}
        http_peers = {other.node_id: f"127.0.0.1:{other.port}" for other in self.nodes.values()}
        return {
            "NODE_ID": str(node_id),
            "RAFT_ADDR": f"127.0.0.1:{node.raft_port}",
            "RAFT_ADVERTISE_ADDR": peers[node_id],
            "CLUSTER_PEERS": _format_peers(peers),
            "CLUSTER_HTTP_PEERS": _format_peers(http_peers),
            "ENGRAM_HEARTBEAT_MS": str(self.plan.heartbeat_ms),
            "ENGRAM_ELECTION_MS": str(self.plan.election_ms),
            "LOG_FORMAT": "json",
            "ENGRAM_REPLACE_LOST_DISKS": "off",  # the drills see what a lost disk does, and replace it themselves
            **({"PYTHONPATH": str(self._source)} if node_id in self.old_version_ids else local_node_environ()),
            **({} if self.plan.mode == "plain" else {"ENGRAM_OPERATOR_KEY": OPERATOR_KEY}),
            **self._tls_settings.get(node_id, {}),
            **self.plan.environ,
            **self.settings.get(node_id, {}),
        }

    async def _is_ready(self, node_id: int) -> bool:
        self.check_alive(node_id)
        response = await send_request(self.nodes[node_id].port, "GET", "/ready")
        return response is not None and response.status == 200

    def check_alive(self, node_id: int) -> None:
        """Raise UnexpectedResponseError, with the end of its output, if a node has ended."""
        node = self.nodes[node_id]
        if node.exit_code is not None:
            raise UnexpectedResponseError(
                f"node {node_id} ended with exit code {node.exit_code}:\n{log_tail(node.log)}"
            )

    def _set_up_tls(self, node_id: int, folder: Path) -> None:
        authority = self._authority
        assert authority is not None
        write_node_certificates(
            folder, issue_certificate(authority, node_host_name(node_id)), authority.pem.certificate
        )
        files = CertificateFiles(folder / "clients.crt", folder / "clients.key")
        files.write(issue_certificate(authority))
        self._tls_ports[node_id] = find_free_port()
        self._tls_settings[node_id] = {
            "RAFT_TLS": "required",
            "RAFT_TLS_DIR": str(folder),
            "ENGRAM_TLS_ADDR": f"127.0.0.1:{self._tls_ports[node_id]}",
            "ENGRAM_TLS_CERT": str(files.certificate),
            "ENGRAM_TLS_KEY": str(files.key),
        }

    def _mount(self, folder: Path, size_bytes: int) -> None:
        folder.mkdir(parents=True)
        options = f"size={size_bytes},mode=700"
        subprocess.run(["mount", "-t", "tmpfs", "-o", options, "tmpfs", str(folder)], check=True, capture_output=True)
        self._mounts.append(folder)


def _find_dialling_node(cluster: Cluster | None, near: int, to: int) -> int | None:
    if cluster is None:
        return None
    launched = [(node.node_id, node.pid) for node in list(cluster.nodes.values()) if node.is_launched]
    return find_dialler(launched, from_port=near, to_port=to)


def _format_status(status: Mapping[str, Any] | None) -> str:
    if status is None:
        return "no answer"
    return (
        f"{status['role']}, term {status['term']}, leader {status['leader_id']}, applied {status['last_applied_index']}"
    )


def _format_peers(addresses: Mapping[int, str]) -> str:
    return ",".join(f"{node_id}:{address}" for node_id, address in addresses.items())
