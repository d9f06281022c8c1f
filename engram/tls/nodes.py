"""TLS between nodes: both ends show a certificate of one private authority, which names the node and not its address."""

import re
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from engram.tls.reload import Made, Renewable

RAFT: Final = "raft"

ROOTS: Final = "ca.crt"
CERTIFICATE: Final = "node.crt"
KEY: Final = "node.key"

AUTHORITY_DAYS: Final = 3650
"""How long a new authority is valid, and so the certificates that it signs."""

_name = re.compile(r"node-([1-9][0-9]*)\.engram")


class NodePem(NamedTuple):
    """A node's trusted roots, certificate and key, in PEM."""

    roots: bytes
    certificate: bytes
    key: bytes


def name_of(node_id: int) -> str:
    """Return the name in the certificate of a node."""
    return f"node-{node_id}.engram"


def nodes_named(names: Iterable[str]) -> frozenset[int]:
    """Return the nodes that a certificate with these names is for."""
    return frozenset(int(found[1]) for name in names if (found := _name.fullmatch(name)))


class NodeTls:
    """The certificate of this node, and that of the authority of its cluster."""

    def __init__(self, folder: Path, node_id: int, *, takes_plain: bool) -> None:
        """Read `ca.crt`, `node.crt` and `node.key` in `folder`. May block.

        `takes_plain`: also connections without TLS, in both directions, while a cluster changes over.

        Raises:
            ConfigError: They cannot be used, or are those of another node.
        """
        self.takes_plain = takes_plain
        self._node_id = node_id
        paths = [folder / name for name in (ROOTS, CERTIFICATE, KEY)]
        self.certificate = Renewable(RAFT, paths, self._make)

    def _make(self, contents: Sequence[bytes]) -> Made[NodePem]:
        from engram.tls import x509  # noqa: PLC0415 - see engram/tls/__init__.py

        pem = NodePem(*contents)
        said = x509.read(pem.certificate, pem.key)
        if self._node_id not in nodes_named(said.names):
            named = ", ".join(sorted(said.names)) or "no host"
            raise ValueError(f"the certificate is for {named}, and this node needs one for {name_of(self._node_id)}")
        return Made(pem, min(said.expires_at_s, x509.issuer_expires_at_s(pem.certificate, pem.roots)))
