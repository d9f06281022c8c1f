"""TLS for HTTP: the context of a listener, whose certificate can be renewed."""

import ssl
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from engram.tls.reload import LoadedCertificate, ReloadableCertificate

HTTP_LISTENER: Final = "http"


class HttpTls:
    """The certificate that HTTP clients are shown."""

    def __init__(self, certificate: Path, key: Path) -> None:
        """Read both files, in PEM; the certificate's may have those of its issuers after it. May block.

        Raises:
            ConfigError: They cannot be used.
        """
        self._paths = certificate, key
        self.certificate = ReloadableCertificate(HTTP_LISTENER, self._paths, self._build_ssl_context)
        self.context = self.certificate.value
        """For the listener; it is never changed. A key that does not fit, once loaded, would keep all clients out."""
        self.context.sni_callback = self._use_current_context

    def _use_current_context(self, connection: ssl.SSLObject, _name: str | None, _context: ssl.SSLContext) -> None:
        connection.context = self.certificate.value

    def _build_ssl_context(self, contents: Sequence[bytes]) -> LoadedCertificate[ssl.SSLContext]:
        from engram.tls import x509  # noqa: PLC0415 - see engram/tls/__init__.py

        certificate, key = contents
        info = x509.parse_certificate(certificate, key)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.minimum_version = ssl.TLSVersion.TLSv1_2
        context.set_alpn_protocols(["http/1.1"])
        try:
            context.load_cert_chain(
                *self._paths, password=""
            )  # the key has none; without this OpenSSL would ask for one
        except OSError as error:  # ssl.SSLError is one
            raise ValueError(f"OpenSSL does not take them: {error.strerror or error}") from None
        return LoadedCertificate(context, info.expires_at_s)
