"""Forms of a context."""

from engram.recall.context.layout.render import (
    format_memory_prefix,
    format_summary_prefix,
    format_timestamp,
    is_continuation,
)
from engram.util.time_zones import make_fixed_zone
from tests.recall.rows import NOON_MS, message, summary

HOUR_MS = 3_600_000


def test_dates_follow_the_utc_offset() -> None:
    evening = message(1, "x", at_ms=NOON_MS + 8 * HOUR_MS)

    assert format_memory_prefix(evening, make_fixed_zone(9 * 60)) == "- [2026-05-02] user: "
    assert format_memory_prefix(evening, make_fixed_zone(-3 * 60)) == "- [2026-05-01] user: "
    assert is_continuation(evening._replace(ordinal=2, occurred_at_ms=NOON_MS + 10 * HOUR_MS), evening)
    assert not is_continuation(
        evening._replace(ordinal=2, occurred_at_ms=NOON_MS + 10 * HOUR_MS), evening, make_fixed_zone(3 * 60)
    )
    assert format_summary_prefix(summary(1, "x"), make_fixed_zone(-13 * 60)) == "- [2026-04-30] "


def test_any_year_that_a_client_can_send_has_a_date() -> None:
    assert (
        format_memory_prefix(message(1, "x", at_ms=-62_135_596_800_000), make_fixed_zone(-60))
        == "- [0001-01-01] user: "
    )
    assert (
        format_memory_prefix(message(1, "x", at_ms=253_402_300_799_999), make_fixed_zone(60)) == "- [9999-12-31] user: "
    )
    assert format_timestamp(1_777_636_800_001) == "2026-05-01T12:00:00.001Z"
