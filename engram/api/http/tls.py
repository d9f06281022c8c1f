"""TLS for HTTP: a listener of its own, beside the plain one."""

import ssl
from typing import Final, NamedTuple

HANDSHAKE_S: Final = 10.0
"""How long a client may take for the handshake."""


class TlsAddress(NamedTuple):
    """The address of the TLS listener, and its SSL context."""

    host: str
    port: int
    context: ssl.SSLContext
