"""The TLS certificates of a node, and how long they are valid."""

from collections.abc import Coroutine, Mapping, Sequence
from typing import Any

from engram.api.handler_services import Dependency
from engram.api.handlers import readiness
from engram.api.http.tls import TlsAddress
from engram.log.cluster import Cluster
from engram.settings.config import Config
from engram.tls.http import HttpTls
from engram.tls.nodes import NodeTls
from engram.tls.reload import Renewable, Renewal
from engram.util.clock import Clock


def tls_of(config: Config) -> NodeTls | None:
    """Return the TLS configuration for connections between nodes; None: they use no TLS. May block.

    Raises:
        ConfigError: The certificate cannot be used.
    """
    if config.node_id is None or config.raft_tls_dir is None or config.raft_tls == "off":
        return None
    return NodeTls(config.raft_tls_dir, config.node_id, takes_plain=config.raft_tls == "both")


class Certificates:
    """The certificates of one node; most nodes have none."""

    def __init__(self, config: Config, nodes: NodeTls | None, cluster: Cluster | None, clock: Clock) -> None:
        """Load the certificate for HTTP; `nodes` has the one for connections between nodes. May block.

        Raises:
            ConfigError: The certificate for HTTP cannot be used.
        """
        self.http: TlsAddress | None = None
        """Where HTTP is served over TLS; None: nowhere."""
        self._all: list[Renewable[Any]] = []
        if config.tls_bind is not None and config.tls_cert is not None and config.tls_key is not None:
            tls = HttpTls(config.tls_cert, config.tls_key)
            self.http = TlsAddress(config.tls_bind.host, config.tls_bind.port, tls.context)
            self._all.append(tls.certificate)
        if nodes is not None:
            self._all.append(nodes.certificate)
        self._takes_plain = nodes is not None and nodes.takes_plain
        self._cluster = cluster
        self._renewal = Renewal(self._all, clock)

    def work(self) -> Sequence[Coroutine[Any, Any, None]]:
        """Return the background tasks, which run as long as the node."""
        return [self._renewal.run()] if self._all else []

    def look_now(self) -> None:
        """Check all certificate files for changes now, in the background."""
        self._renewal.look_now()

    def left_s(self) -> Mapping[str, float]:
        """Return for how many seconds each certificate is still valid, by listener."""
        return self._renewal.left_s()

    def dependencies(self) -> Sequence[Dependency]:
        """Return the state of the certificates for GET /ready."""
        left_s = self.left_s()
        said = [readiness.certificate(each.listener, left_s[each.listener], each.trouble) for each in self._all]
        if self._takes_plain and self._cluster is not None:
            said.append(readiness.plain_text(self._cluster.plain_peers))
        return said
