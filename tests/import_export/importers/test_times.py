import pytest

from engram.import_export.importers.times import UNREADABLE_TIME, parse_time_ms

NINE_MS = 1_777_626_000_000
"""1 May 2026, 09:00 UTC."""


@pytest.mark.parametrize(
    "value",
    [
        "2026-05-01T09:00:00Z",
        "2026-05-01T11:00:00.000+02:00",
        " 2026-05-01 09:00:00 UTC",
        "2026-5-1 9:00",
        "2026/05/01 09:00:00",
        "01.05.2026 09:00",
        "May 1, 2026 9:00 AM",
        "Fri, 01 May 2026 09:00:00 GMT",
        "2026-05-01 02:00:00 AM PDT-0700",
        "1777626000.000",
        1_777_626_000,
        NINE_MS,
        NINE_MS * 1000,
        NINE_MS * 1_000_000,
    ],
)
def test_a_time_is_the_same_however_it_is_written(value: object) -> None:
    assert parse_time_ms(value) == NINE_MS


@pytest.mark.parametrize(
    ("text", "expected"), [("25/12/2026", "2026-12-25"), ("12/25/2026, 1:00 PM", "2026-12-25 13:00")]
)
def test_unambiguous_numeric_date_is_parsed(text: str, expected: str) -> None:
    assert parse_time_ms(text) == parse_time_ms(expected)


@pytest.mark.parametrize("value", ["01/02/2026", "yesterday", "12:30"])
def test_ambiguous_time_is_not_guessed(value: str) -> None:
    assert parse_time_ms(value) == UNREADABLE_TIME


@pytest.mark.parametrize("value", [None, "", 0, -5, True, float("nan"), [1], "1950-01-01"])
def test_value_that_is_not_a_time_gives_none(value: object) -> None:
    assert parse_time_ms(value) is None


def test_the_first_time_that_can_be_read_counts() -> None:
    assert parse_time_ms(None, "01/02/2026", "2026-05-01T09:00:00Z", 5) == NINE_MS


@pytest.mark.parametrize("value", [46143.375, "46143.3750", "46143,3749999999", "46143 09:00", "46143 0.375"])
def test_a_serial_number_of_excel_is_a_date(value: object) -> None:
    assert parse_time_ms(value) == NINE_MS
