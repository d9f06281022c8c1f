"""The notation of README.md is read as it says."""

from pathlib import Path

import pytest

from tests.everyday.reading import NotationError, load_situations
from tests.everyday.situation import Situation

BEFORE = "# A title\nIt matters.\n\n"


def parse_one(folder: Path, text: str) -> Situation:
    (folder / "theme.txt").write_text(BEFORE + text)
    [parsed] = load_situations(folder)
    return parsed


def test_a_date_starts_a_session_and_a_name_continues_one(tmp_path: Path) -> None:
    parsed = parse_one(
        tmp_path,
        "2026-03-01, session hut, user Ann\nuser: One\n  and a half.\n\n2026-03-02\nBen: Two.\n\n"
        "2026-03-03 18:30, session hut, user Ann\nuser:\n  - three\n    - four\n\nshows: x\n",
    )

    assert [(entry.session.name, entry.role, entry.name, entry.text) for entry in parsed.entries] == [
        ("hut", "user", None, "One and a half."),
        ("session 2", "user", "Ben", "Two."),
        ("hut", "user", None, "- three\n  - four"),
    ]
    assert parsed.query_session == parsed.entries[0].session
    assert parsed.query_time.isoformat() == "2026-03-03T18:31:00+00:00"


def test_placeholders_change_with_each_repetition(tmp_path: Path) -> None:
    parsed = parse_one(
        tmp_path,
        "2026-03-01\n3 times, a day apart:\n  user: Build {7+} is {red|blue}.\nuser: (2 times) {1+}\n\nshows: x\n",
    )

    assert [(entry.at.day, entry.text) for entry in parsed.entries] == [
        (1, "Build 7 is red."),
        (2, "Build 8 is blue."),
        (3, "Build 9 is red."),
        (4, "1 2"),
    ]


def test_filler_talk_has_the_given_number_of_messages(tmp_path: Path) -> None:
    parsed = parse_one(tmp_path, "2026-03-01\n90 messages of household, 30 a day\nuser: Hello\n\nshows: x\n")

    assert len(parsed.entries) == 91
    assert len({entry.session for entry in parsed.entries}) == 3
    assert len({entry.text for entry in parsed.entries}) > 60


@pytest.mark.parametrize(
    ("text", "error_text"),
    [
        ("2026-03-01\nshow: x\n", "cannot read 'show: x'"),
        ("2026-03-01\nuser: x\n", "what is expected"),
        ("2026-03-02\nuser: x\n2026-03-01\nuser: y\nshows: x\n", "is before"),
        ("2026-03-01\n3 messages of nothing\nshows: x\n", "there is no"),
    ],
)
def test_notation_error_names_its_line(tmp_path: Path, text: str, error_text: str) -> None:
    with pytest.raises(NotationError, match=rf"theme\.txt:\d+: .*{error_text}"):
        parse_one(tmp_path, text)
