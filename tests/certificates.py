"""Test certificates, issued by engram's own certificate authority."""

import ssl
from pathlib import Path
from typing import NamedTuple

from engram.tls.nodes import CA_FILE, CERTIFICATE_FILE, KEY_FILE
from engram.tls.x509 import CertificateAuthority, PemKeyPair
from engram.util.clock import SystemClock

HOST = "localhost"
DAY_MS = 86_400_000


class CertificateFiles(NamedTuple):
    """The files of a certificate and its key."""

    certificate: Path
    key: Path

    def write(self, issued: PemKeyPair) -> None:
        """Overwrite the files with the certificate and key of `issued`."""
        self.certificate.write_bytes(issued.certificate)
        self.key.write_bytes(issued.key)


def new_authority() -> CertificateAuthority:
    return CertificateAuthority.generate("tests", now_ms=SystemClock().now_ms(), days=30)


def issue_certificate(authority: CertificateAuthority, name: str = HOST, *, has_expired: bool = False) -> PemKeyPair:
    """Return a certificate that is valid for 30 days or, with `has_expired`, one that expired yesterday."""
    since_ms = SystemClock().now_ms() - (31 * DAY_MS if has_expired else 0)
    return authority.issue(name, now_ms=since_ms, days=30)


def client_ssl_context(authority: CertificateAuthority) -> ssl.SSLContext:
    """Return a client SSL context that trusts only `authority`."""
    return ssl.create_default_context(cadata=authority.pem.certificate.decode())


def write_node_certificates(folder: Path, issued: PemKeyPair, roots: bytes) -> None:
    """Write a node's TLS files to `folder`, under the names that `engram cluster certs` uses."""
    folder.mkdir(parents=True, exist_ok=True)
    for name, data in ((CA_FILE, roots), (KEY_FILE, issued.key), (CERTIFICATE_FILE, issued.certificate)):
        (folder / name).write_bytes(data)
