"""The TLS certificates of a node, and how long they are valid."""

import asyncio
from collections.abc import Coroutine, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from engram.api.handler_services import DependencyStatus
from engram.api.handlers import readiness
from engram.api.http.tls import TlsAddress
from engram.settings.config import Config
from engram.tls.http import HttpTls
from engram.tls.nodes import NodeTls
from engram.tls.reload import CertificateReloader, ReloadableCertificate
from engram.util.clock import Clock

if TYPE_CHECKING:  # a standalone node does not load gRPC
    from engram.log.cluster import Cluster


def load_node_tls(config: Config) -> NodeTls | None:
    """Return the TLS configuration for connections between nodes; None: they use no TLS. May block.

    Raises:
        ConfigError: The certificate cannot be used.
    """
    if config.node_id is None or config.raft_tls_dir is None or config.raft_tls == "off":
        return None
    return NodeTls(config.raft_tls_dir, config.node_id, accepts_plaintext=config.raft_tls == "both")


class NodeCertificates:
    """The certificates of one node; most nodes have none."""

    def __init__(
        self,
        config: Config,
        nodes: NodeTls | None,
        cluster: Cluster | None,
        clock: Clock,
        reload_requested: asyncio.Event,
    ) -> None:
        """Load the certificate for HTTP; `nodes` has the one for connections between nodes. May block.

        Setting `reload_requested` has all certificate files checked for changes at once.

        Raises:
            ConfigError: The certificate for HTTP cannot be used.
        """
        self.http: TlsAddress | None = None
        """Where HTTP is served over TLS; None: nowhere."""
        self._certificates: list[ReloadableCertificate[Any]] = []
        if config.tls_bind is not None and config.tls_cert is not None and config.tls_key is not None:
            tls = HttpTls(config.tls_cert, config.tls_key)
            self.http = TlsAddress(config.tls_bind.host, config.tls_bind.port, tls.context)
            self._certificates.append(tls.certificate)
        if nodes is not None:
            self._certificates.append(nodes.certificate)
        self._accepts_plaintext = nodes is not None and nodes.accepts_plaintext
        self._cluster = cluster
        self._reload_requested = reload_requested
        self._reloader = CertificateReloader(self._certificates, clock)

    def background_tasks(self) -> Sequence[Coroutine[Any, Any, None]]:
        """Return the background tasks, which run as long as the node."""
        return [self._reloader.run(self._reload_requested)] if self._certificates else []

    def seconds_until_expiry(self) -> Mapping[str, float]:
        """Return for how many seconds each certificate is still valid, by listener."""
        return self._reloader.seconds_until_expiry()

    def dependencies(self) -> Sequence[DependencyStatus]:
        """Return the state of the certificates for GET /ready."""
        left_s = self.seconds_until_expiry()
        dependencies = [
            readiness.certificate_status(certificate.listener, left_s[certificate.listener], certificate.reload_error)
            for certificate in self._certificates
        ]
        if self._accepts_plaintext and self._cluster is not None:
            dependencies.append(readiness.raft_plain_text_status(self._cluster.plaintext_peers))
        return dependencies
