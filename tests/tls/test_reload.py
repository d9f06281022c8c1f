"""Certificates whose files change while they are in use."""

import asyncio
import logging
from pathlib import Path

import pytest

from engram.errors import ConfigError
from engram.tls.http import HttpTls
from engram.tls.reload import CertificateReloader
from engram.tls.x509 import PemKeyPair
from engram.util.clock import SystemClock
from tests.certificates import CertificateFiles, issue_certificate, new_authority
from tests.log.nodes import until

AUTHORITY = new_authority()
FIRST, SECOND = issue_certificate(AUTHORITY), issue_certificate(AUTHORITY)
DAY_S = 86_400


@pytest.fixture
def pair(tmp_path: Path) -> CertificateFiles:
    pair = CertificateFiles(tmp_path / "tls.crt", tmp_path / "tls.key")
    pair.write(FIRST)
    return pair


@pytest.fixture
def tls(pair: CertificateFiles) -> HttpTls:
    return HttpTls(*pair)


BAD = {
    "half a certificate": (PemKeyPair(SECOND.certificate[:200], SECOND.key), "not a whole one"),
    "half a key": (PemKeyPair(SECOND.certificate, SECOND.key[:100]), "not a whole one"),
    "an empty certificate": (PemKeyPair(b"", SECOND.key), "the certificate is not one in PEM"),
    "the key of another": (PemKeyPair(SECOND.certificate, FIRST.key), "that of another certificate"),
    "a new key without its certificate": (PemKeyPair(FIRST.certificate, SECOND.key), "that of another certificate"),
}


@pytest.mark.parametrize("case", BAD)
def test_invalid_certificate_keeps_a_node_from_starting(case: str, pair: CertificateFiles) -> None:
    issued, problem = BAD[case]
    pair.write(issued)

    with pytest.raises(ConfigError, match=f"tls.crt, .*tls.key: .*{problem}"):
        HttpTls(*pair)


@pytest.mark.parametrize("case", BAD)
def test_invalid_new_certificate_keeps_the_old_one_and_is_logged_once(
    case: str, tls: HttpTls, pair: CertificateFiles, caplog: pytest.LogCaptureFixture
) -> None:
    before = tls.certificate.value
    pair.write(BAD[case][0])

    tls.certificate.reload_if_changed()
    tls.certificate.reload_if_changed()

    errors = [record for record in caplog.records if record.levelno == logging.ERROR]
    assert tls.certificate.value is before
    assert BAD[case][1] in tls.certificate.reload_error
    assert [BAD[case][1] in record.getMessage() for record in errors] == [True]


def test_old_certificate_stays_while_the_files_are_missing(tls: HttpTls, pair: CertificateFiles) -> None:
    pair.key.unlink()
    tls.certificate.reload_if_changed()
    error = tls.certificate.reload_error

    pair.write(FIRST)
    tls.certificate.reload_if_changed()

    assert "tls.key cannot be read: No such file" in error
    assert tls.certificate.reload_error == ""


def test_certificate_is_loaded_once_both_files_are_updated(tls: HttpTls, pair: CertificateFiles) -> None:
    before = tls.certificate.value
    pair.certificate.write_bytes(SECOND.certificate)
    tls.certificate.reload_if_changed()
    pair.key.write_bytes(SECOND.key)

    tls.certificate.reload_if_changed()

    assert tls.certificate.value is not before
    assert tls.certificate.reload_error == ""


async def test_files_are_checked_when_a_reload_is_requested(tls: HttpTls, pair: CertificateFiles) -> None:
    before = tls.certificate.value
    renewal, reload_requested = CertificateReloader([tls.certificate], SystemClock()), asyncio.Event()
    async with asyncio.TaskGroup() as group:
        running = group.create_task(renewal.run(reload_requested))
        await asyncio.sleep(0)
        await asyncio.to_thread(pair.write, SECOND)

        reload_requested.set()

        await until(lambda: tls.certificate.value is not before)
        running.cancel()


class Clock(SystemClock):
    """A clock that is ahead."""

    offset_days = 0

    def now_ms(self) -> int:
        return super().now_ms() + self.offset_days * DAY_S * 1000


@pytest.mark.parametrize(
    ("offset_days", "expected_warnings"),
    [(0, []), (15, []), (17, ["a certificate expires in 13 days"]), (31, ["a certificate has expired"])],
)
async def test_expiry_warning_starts_two_weeks_before(
    offset_days: int, expected_warnings: list[str], tls: HttpTls, caplog: pytest.LogCaptureFixture
) -> None:
    clock = Clock()
    clock.offset_days = offset_days
    renewal = CertificateReloader([tls.certificate], clock)
    async with asyncio.TaskGroup() as group:
        running = group.create_task(renewal.run(asyncio.Event()))
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        running.cancel()

    assert [record.getMessage() for record in caplog.records if record.levelno == logging.WARNING] == expected_warnings
    assert renewal.seconds_until_expiry()["http"] == pytest.approx((30 - offset_days) * DAY_S, abs=DAY_S / 2)
