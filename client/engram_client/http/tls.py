"""The certificate authorities that a client trusts for TLS."""

import os
import ssl
from pathlib import Path
from typing import Final

import httpx2

from engram_client.errors import InvalidError

UNKNOWN_AUTHORITY_CODES: Final = frozenset({2, 18, 19, 20})
"""OpenSSL's verify codes for a certificate that is self-signed, or whose issuer is unknown."""

Verify = ssl.SSLContext | str | Path | bool
"""As in httpx and requests: a context, the file or folder of the authorities to trust, or whether to verify certificates at all."""


def build_ssl_context(verify: Verify | None) -> ssl.SSLContext:
    """Return the context for `verify`; None: the authorities in the file that ENGRAM_CA_FILE names, else those of this machine.

    Raises:
        InvalidError: There are no certificates.
    """
    trust = verify if verify is not None else os.environ.get("ENGRAM_CA_FILE") or True
    if isinstance(trust, ssl.SSLContext):
        return trust
    if isinstance(trust, bool):
        return httpx2.create_ssl_context(verify=trust)
    path = Path(trust)
    try:
        if path.is_dir():
            return ssl.create_default_context(capath=path)
        return ssl.create_default_context(cafile=path)
    except OSError as error:  # ssl.SSLError is one
        name = "ENGRAM_CA_FILE" if verify is None else "verify"
        raise InvalidError(f"{name} is {str(path)!r}, which has no certificates: {error.strerror or error}") from None
