"""The read models are verified each day, and what a disk has changed in them is noticed without anybody asking."""

import asyncio
from itertools import count
from pathlib import Path

import pytest

from engram.disk import files
from engram.observability.metrics import Metrics
from engram.settings.parsers import parse_hour
from engram.util.clock import SystemClock
from engram.workers import verification
from engram.workers.verification import run_maintenance, seconds_until_hour, verify_daily
from tests.projections.maintenance.test_runner import running_node

HOUR_MS = 3_600_000


@pytest.mark.parametrize(
    ("now_ms", "expected_s"),
    [(0, 3 * 3600), (2 * HOUR_MS, 3600), (3 * HOUR_MS, 24 * 3600), (4 * HOUR_MS, 23 * 3600), (27 * HOUR_MS - 500, 0.5)],
)
def test_wait_until_the_hour_is_always_positive(now_ms: int, expected_s: float) -> None:
    assert seconds_until_hour(now_ms, 3) == pytest.approx(expected_s)


@pytest.mark.slow
async def test_a_changed_byte_in_the_read_models_is_noticed_by_the_node_itself(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    metrics, days, is_over = Metrics(version="test"), count(), asyncio.Event()

    def next_day(*_: int) -> float:
        if next(days) == 0:
            return 0
        is_over.set()
        return 3600

    monkeypatch.setattr(verification, "seconds_until_hour", next_day)
    async with running_node(tmp_path) as node:
        await node.alter("UPDATE contents SET text = 'jello' WHERE text = 'hello'")

        running = asyncio.get_running_loop().create_task(
            run_maintenance(node.maintenance, node.path, SystemClock(), metrics, 3)
        )
        await is_over.wait()
        running.cancel()
        await asyncio.wait([running])

    assert metrics.registry.get_sample_value("engram_verify_findings") == 1
    (finding,) = {
        getattr(record, "first", None) for record in caplog.records if record.message == "maintenance job ended"
    }
    assert finding == "messages: session s, message m1, entry 2: text differs"


async def test_verification_is_skipped_without_disk_space_for_a_copy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(files, "free_bytes", lambda _: 1000)
    days = 0

    async def next_day(_: float) -> None:
        nonlocal days
        days += 1
        if days == 3:
            raise asyncio.CancelledError

    async with running_node(tmp_path) as node:
        with pytest.raises(asyncio.CancelledError):
            await verify_daily(node.maintenance, node.path, SystemClock(), 3, next_day)

        assert node.maintenance.last_verify is None


@pytest.mark.parametrize(("value", "expected"), [("off", None), ("OFF", None), ("0", 0), ("23", 23)])
def test_verify_hour_can_be_set_or_turned_off(value: str, expected: int | None) -> None:
    assert parse_hour(value) == expected


@pytest.mark.slow
@pytest.mark.parametrize("value", ["24", "-1", "three", ""])
def test_invalid_verify_hour_is_refused(value: str) -> None:
    with pytest.raises(ValueError, match="`off` or an hour from 0 to 23"):
        parse_hour(value)
