"""Certificates whose files change while they are in use."""

import asyncio
import logging
from pathlib import Path

import pytest

from engram.errors import ConfigError
from engram.tls.http import HttpTls
from engram.tls.reload import Renewal
from engram.tls.x509 import Issued
from engram.util.clock import SystemClock
from tests.certificates import Pair, issue, new_authority
from tests.log.nodes import until

AUTHORITY = new_authority()
FIRST, SECOND = issue(AUTHORITY), issue(AUTHORITY)
DAY_S = 86_400


@pytest.fixture
def pair(tmp_path: Path) -> Pair:
    pair = Pair(tmp_path / "tls.crt", tmp_path / "tls.key")
    pair.write(FIRST)
    return pair


@pytest.fixture
def tls(pair: Pair) -> HttpTls:
    return HttpTls(*pair)


BAD = {
    "half a certificate": (Issued(SECOND.certificate[:200], SECOND.key), "not a whole one"),
    "half a key": (Issued(SECOND.certificate, SECOND.key[:100]), "not a whole one"),
    "an empty certificate": (Issued(b"", SECOND.key), "the certificate is not one in PEM"),
    "the key of another": (Issued(SECOND.certificate, FIRST.key), "that of another certificate"),
    "a new key without its certificate": (Issued(FIRST.certificate, SECOND.key), "that of another certificate"),
}


@pytest.mark.parametrize("case", BAD)
def test_what_cannot_be_used_keeps_a_node_from_starting(case: str, pair: Pair) -> None:
    issued, problem = BAD[case]
    pair.write(issued)

    with pytest.raises(ConfigError, match=f"tls.crt, .*tls.key: .*{problem}"):
        HttpTls(*pair)


@pytest.mark.parametrize("case", BAD)
def test_what_cannot_be_used_leaves_the_old_one_and_is_said_once(
    case: str, tls: HttpTls, pair: Pair, caplog: pytest.LogCaptureFixture
) -> None:
    before = tls.certificate.value
    pair.write(BAD[case][0])

    tls.certificate.look()
    tls.certificate.look()

    errors = [record for record in caplog.records if record.levelno == logging.ERROR]
    assert tls.certificate.value is before
    assert BAD[case][1] in tls.certificate.trouble
    assert [BAD[case][1] in record.getMessage() for record in errors] == [True]


def test_files_that_are_gone_leave_the_old_one_until_they_are_back(tls: HttpTls, pair: Pair) -> None:
    pair.key.unlink()
    tls.certificate.look()
    gone = tls.certificate.trouble

    pair.write(FIRST)
    tls.certificate.look()

    assert "tls.key cannot be read: No such file" in gone
    assert tls.certificate.trouble == ""


def test_a_pair_that_is_complete_in_the_end_is_taken(tls: HttpTls, pair: Pair) -> None:
    before = tls.certificate.value
    pair.certificate.write_bytes(SECOND.certificate)
    tls.certificate.look()
    pair.key.write_bytes(SECOND.key)

    tls.certificate.look()

    assert tls.certificate.value is not before
    assert tls.certificate.trouble == ""


async def test_the_files_are_looked_at_when_somebody_says_that_they_are_new(tls: HttpTls, pair: Pair) -> None:
    before = tls.certificate.value
    renewal = Renewal([tls.certificate], SystemClock())
    async with asyncio.TaskGroup() as group:
        running = group.create_task(renewal.run())
        await asyncio.sleep(0)
        await asyncio.to_thread(pair.write, SECOND)

        renewal.look_now()

        await until(lambda: tls.certificate.value is not before)
        running.cancel()


class Clock(SystemClock):
    """A clock that is ahead."""

    ahead_days = 0

    def now_ms(self) -> int:
        return super().now_ms() + self.ahead_days * DAY_S * 1000


@pytest.mark.parametrize(
    ("ahead_days", "said"),
    [(0, []), (15, []), (17, ["a certificate expires in 13 days"]), (31, ["a certificate has expired"])],
)
async def test_the_end_of_a_certificate_is_warned_of_from_two_weeks_on(
    ahead_days: int, said: list[str], tls: HttpTls, caplog: pytest.LogCaptureFixture
) -> None:
    clock = Clock()
    clock.ahead_days = ahead_days
    renewal = Renewal([tls.certificate], clock)
    async with asyncio.TaskGroup() as group:
        running = group.create_task(renewal.run())
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        running.cancel()

    assert [record.getMessage() for record in caplog.records if record.levelno == logging.WARNING] == said
    assert renewal.left_s()["http"] == pytest.approx((30 - ahead_days) * DAY_S, abs=DAY_S / 2)
