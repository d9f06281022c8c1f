"""A whole node that serves over TLS, in a process of its own."""

import json
import os
import signal
import ssl
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.certificates import HOST, CertificateFiles, client_ssl_context, issue_certificate, new_authority
from tests.server_process import ServerDiedError, ServerProcess, find_free_port

pytestmark = pytest.mark.node

AUTHORITY = new_authority()
FIRST, SECOND = issue_certificate(AUTHORITY), issue_certificate(AUTHORITY)


class Served:
    """A node, and the files of its certificate."""

    def __init__(self, folder: Path) -> None:
        self.port = find_free_port()
        self.pair = CertificateFiles(folder / "tls.crt", folder / "tls.key")
        self.pair.write(FIRST)
        self.process = ServerProcess(
            folder,
            find_free_port(),
            {
                "ENGRAM_TLS_ADDR": f"127.0.0.1:{self.port}",
                "ENGRAM_TLS_CERT": str(self.pair.certificate),
                "ENGRAM_TLS_KEY": str(self.pair.key),
            },
        )

    def get(self, path: str) -> str:
        with urllib.request.urlopen(
            f"https://{HOST}:{self.port}{path}", context=client_ssl_context(AUTHORITY)
        ) as response:
            return str(response.read().decode())

    def presented_certificate(self) -> str:
        return ssl.get_server_certificate(("127.0.0.1", self.port))

    def tls_readiness(self) -> dict[str, object]:
        """Return what GET /ready says of the certificate."""
        [dependency] = [each for each in json.loads(self.get("/ready"))["dependencies"] if each["name"] == "http_tls"]
        return dict(dependency)

    def renew(self, holds: Callable[[], bool]) -> None:
        """Tell the node to look at its files, and return once `holds`; the test's own timeout bounds the wait."""
        os.kill(self.process.pid, signal.SIGHUP)
        while not holds():
            self.process.leave_alone()


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Served]:
    served = Served(tmp_path_factory.mktemp("tls"))
    with served.process:
        while "serving over TLS" not in served.process.log:  # the plain address answers a moment earlier
            served.process.leave_alone()
        yield served


def test_node_reports_how_long_its_certificate_is_valid(served: Served) -> None:
    [left] = [line for line in served.get("/metrics").splitlines() if line.startswith("engram_tls_expires_seconds")]

    assert left.startswith('engram_tls_expires_seconds{listener="http"} ')
    assert 29 * 86_400 < float(left.split()[-1]) <= 30 * 86_400
    assert served.tls_readiness()["detail"] == "the certificate expires in 30 days"


def test_a_new_certificate_is_taken_without_a_restart_and_a_bad_one_is_not(served: Served) -> None:
    served.pair.key.write_bytes(SECOND.key)
    served.renew(lambda: not served.tls_readiness()["ready"])
    presented = served.presented_certificate()
    served.pair.certificate.write_bytes(SECOND.certificate)

    served.renew(lambda: served.presented_certificate() == SECOND.certificate.decode())

    assert presented == FIRST.certificate.decode()
    assert "the key is that of another certificate" in served.process.log
    assert served.tls_readiness()["ready"]


def test_node_with_an_invalid_certificate_exits_with_the_reason(tmp_path: Path) -> None:
    served = Served(tmp_path)
    served.pair.key.write_bytes(SECOND.key)

    with pytest.raises(
        ServerDiedError, match=r"exit code 2:\n(.*\n)*.*tls.key: the key is that of another certificate"
    ):
        served.process.start()
