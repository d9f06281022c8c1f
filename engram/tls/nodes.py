"""TLS between nodes: both ends show a certificate of one private authority, which names the node and not its address."""

import re
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from engram.tls.reload import LoadedCertificate, ReloadableCertificate

RAFT_LISTENER: Final = "raft"

CA_FILE: Final = "ca.crt"
CERTIFICATE_FILE: Final = "node.crt"
KEY_FILE: Final = "node.key"

AUTHORITY_DAYS: Final = 3650
"""How long a new authority is valid, and so the certificates that it signs."""

_name = re.compile(r"node-([1-9][0-9]*)\.engram")


class NodePem(NamedTuple):
    """A node's trusted roots, certificate and key, in PEM."""

    roots: bytes
    certificate: bytes
    key: bytes


def node_host_name(node_id: int) -> str:
    """Return the name in the certificate of a node."""
    return f"node-{node_id}.engram"


def parse_node_ids(names: Iterable[str]) -> frozenset[int]:
    """Return the nodes that a certificate with these names is for."""
    return frozenset(int(match[1]) for name in names if (match := _name.fullmatch(name)))


class NodeTls:
    """The certificate of this node, and that of the authority of its cluster."""

    def __init__(self, folder: Path, node_id: int, *, accepts_plaintext: bool) -> None:
        """Read `ca.crt`, `node.crt` and `node.key` in `folder`. May block.

        `accepts_plaintext`: also connections without TLS, in both directions, while a cluster changes over.

        Raises:
            ConfigError: They cannot be used, or are those of another node.
        """
        self.accepts_plaintext = accepts_plaintext
        self._node_id = node_id
        paths = [folder / name for name in (CA_FILE, CERTIFICATE_FILE, KEY_FILE)]
        self.certificate = ReloadableCertificate(RAFT_LISTENER, paths, self._validate_pem_files)

    def _validate_pem_files(self, contents: Sequence[bytes]) -> LoadedCertificate[NodePem]:
        from engram.tls import x509  # noqa: PLC0415 - see engram/tls/__init__.py

        pem = NodePem(*contents)
        info = x509.parse_certificate(pem.certificate, pem.key)
        if self._node_id not in parse_node_ids(info.names):
            host_names = ", ".join(sorted(info.names)) or "no host"
            raise ValueError(
                f"the certificate is for {host_names}, and this node needs one for {node_host_name(self._node_id)}"
            )
        return LoadedCertificate(pem, min(info.expires_at_s, x509.issuer_expires_at_s(pem.certificate, pem.roots)))
