"""What is said again and again is found once."""

from collections.abc import Sequence

from benchmarks.recall.ranking import rank_indexes
from engram.recall.ranking.rank import RankedRow, parse_query
from tests.recall.conversation import DAY_MS, START_MS, build_index, make_message


def search(texts: Sequence[str], query: str, *, repeats: bool = False, top_k: int = 5) -> list[RankedRow]:
    messages = [
        make_message(position, text, "user", when_ms=START_MS + position * DAY_MS)
        for position, text in enumerate(texts)
    ]
    return rank_indexes([build_index(messages)], parse_query(query, START_MS), lambda _: None, top_k, repeats=repeats)


REMINDERS = [
    *(f"The standup meeting is at 9:30 in room {4 if day < 35 else 7}." for day in range(40)),
    "Petra leads the standup.",
]


def test_the_latest_of_what_is_repeated_is_found_with_how_often_it_was_said() -> None:
    assert {(row.ordinal, row.repeat_count) for row in search(REMINDERS, "Where is the standup?")} == {
        (39, 40),
        (40, 1),
    }


def test_all_repeats_are_found_on_request() -> None:
    assert len(search(REMINDERS, "Where is the standup?", repeats=True, top_k=50)) == len(REMINDERS)


def test_the_one_that_the_query_means_by_its_number_is_found() -> None:
    invoices = [f"Invoice {number} to the bakery is paid." for number in range(40, 60)]

    assert [(row.ordinal, row.repeat_count) for row in search(invoices, "Is invoice 47 paid?")] == [(7, 1), (19, 19)]


def test_a_few_messages_that_differ_in_a_number_are_not_repeats() -> None:
    days = [f"Day {day}: we walk to hut {7 * day}." for day in range(12)]

    assert len(search(days[:11], "Which huts do we walk to?", top_k=20)) == 11
    assert [(row.ordinal, row.repeat_count) for row in search(days, "Which huts do we walk to?", top_k=20)] == [
        (11, 12)
    ]


def test_equal_messages_collapse_from_the_fourth_repeat_on() -> None:
    texts = ["The bus leaves at 8 today.", *["The bus leaves at 9 today."] * 4]

    assert {(row.ordinal, row.repeat_count) for row in search(texts, "When does the bus leave?")} == {(0, 1), (4, 4)}
    assert {row.repeat_count for row in search(texts[:4], "When does the bus leave?")} == {1}


def test_short_answers_with_other_numbers_are_not_the_same() -> None:
    assert {row.repeat_count for row in search(["room 4", "room 5", "room 6", "room 7", "room 8"], "room")} == {1}


def test_a_long_diary_does_not_hide_the_few_other_messages() -> None:
    diary = [f"I paid {number} for my {thing}." for number in range(300) for thing in ("coffee", "taxi")]
    texts = ["The bus leaves at 8.", "The bus leaves at 9.", *diary]

    found = [(texts[row.ordinal], row.repeat_count) for row in search(texts, "What have I paid for coffee?")]

    assert found[0] == ("I paid 299 for my coffee.", 300)
    assert sorted(count for _, count in found) == [1, 1, 300, 300]
