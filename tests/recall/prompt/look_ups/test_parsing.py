"""Whatever a model sends or a user has written, arguments are read, exact words are found, and excerpts are true."""

import json
import sqlite3
from contextlib import closing
from datetime import date

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from engram.projections.primary.text_scan import find_messages_with
from engram.recall.prompt.look_ups.arguments import ArgumentError, LookUp, parse_look_up
from engram.recall.prompt.look_ups.definition import PARAMETERS
from engram.recall.prompt.look_ups.excerpts import cut_around, find_end
from engram.recall.prompt.look_ups.notes import NO_ROOM
from engram.recall.prompt.look_ups.prompt_reader import FAILED
from engram.recall.prompt.look_ups.room import LIMIT_NOTICE, REPEAT_NOTICE
from engram.recall.prompt.look_ups.steps import NOT_KEPT
from engram.recall.text.values import iter_values
from tests.recall.rows import TOKENS

SCALARS = st.none() | st.booleans() | st.integers() | st.floats() | st.text() | st.text("0129-T٣", max_size=12)
VALUES = SCALARS | st.lists(SCALARS, max_size=2) | st.dictionaries(st.text(), SCALARS, max_size=1)
SIGNS = "aAbuüÜ\u0308iİßя猫1\" \n$%_\\*?[]^-'\u2019"
WORDS = ["the", "price,", "$1,299.00", "INV-2026-000417-AB/77-longer-than-a-word", "ann@mail.example", "end.\n"]
TEXTS = st.lists(st.sampled_from(WORDS), min_size=1, max_size=80).map(" ".join)


@given(st.dictionaries(st.sampled_from([*PARAMETERS, "input", "limit"]), VALUES, max_size=3))
def test_any_arguments_give_a_look_up_or_a_short_error(arguments):
    try:
        look_up = parse_look_up(arguments)
    except ArgumentError as error:
        message = str(error)
    else:
        message = ""
        assert look_up.offset >= 0
        assert look_up.pattern.fullmatch(look_up.exact)
    assert len(message) < 600


def test_a_month_or_a_year_stands_for_all_its_days():
    assert parse_look_up({"since": 2024, "until": "2024-02"}) == LookUp(since=date(2024, 1, 1), until=date(2024, 2, 29))
    assert parse_look_up({"until": "2025"}) == LookUp(until=date(2025, 12, 31))


def scan(exact, texts, originals=()):
    """Return the positions of the texts, and then of the originals, that the store finds."""
    with closing(sqlite3.connect(":memory:")) as connection:
        connection.executescript(
            "CREATE TABLE contents (slot, text, original);"
            "CREATE VIEW messages AS SELECT slot, 1 session_key, slot ordinal, 'assistant' role, NULL said_index FROM contents"
        )
        rows = [*((text, None) for text in texts), *(("", original) for original in originals)]
        connection.executemany("INSERT INTO contents VALUES (?, ?, ?)", [(slot, *row) for slot, row in enumerate(rows)])
        return sorted(ordinal for _, ordinal in find_messages_with(connection, 1, [1], exact))


@given(st.text(SIGNS, min_size=1, max_size=3), st.text(SIGNS, max_size=6))
@example(" ", "1")
def test_the_store_finds_the_same_texts_as_the_pattern(exact, other):
    texts = [exact, exact.swapcase(), other, other + exact, exact + other]

    assert [texts[each] for each in scan(exact, texts)] == list(filter(LookUp(exact=exact).pattern.search, texts))


@given(st.text(SIGNS, min_size=1, max_size=3), st.booleans())
def test_the_store_finds_the_arguments_of_a_call_however_they_are_escaped(exact, is_ascii):
    arguments = {"k": f"1{exact}"}
    calls = [
        json.dumps({"k": each}, ensure_ascii=False)
        for each in (arguments, json.dumps(arguments, ensure_ascii=is_ascii))
    ]

    assert scan(exact, [], calls) == [0, 1]


@pytest.mark.parametrize(
    ("exact", "text", "is_found"),
    [
        ("Jose", "José", True),
        ("José", "JOSE", True),
        ("jose maria", "Jose\u0301 Mari\u0301a", True),
        ("istanbul", "İstanbul", True),
        ("Lodz", "Łódź", True),
        ("ελλαδα", "ΕΛΛΆΔΑ", True),
        ("sica", "Música", False),
        ("か", "が", False),
        ("=", "≠", False),
    ],
)
def test_exact_words_ignore_case_and_accents(exact, text, is_found):
    assert scan(exact, [text]) == [0] * is_found


@given(TEXTS, st.lists(st.integers(0, 2_000), min_size=1, max_size=4), st.integers(50, 400))
def test_an_excerpt_splits_no_value_and_marks_what_it_lacks(text, positions, length):
    excerpt = cut_around(text, sorted(each % len(text) for each in positions), length)
    end = find_end(text, 0, length, TOKENS.count)

    assert set(iter_values(f"{excerpt} | {text[:end]}")) <= set(iter_values(text))
    assert "[…]" in excerpt or excerpt == text.strip()
    assert 0 < TOKENS.count(text[:end]) <= length


@given(TEXTS, st.integers(0, 2_000), st.integers(50, 400), st.sampled_from(["", ".", " in all."]))
def test_an_excerpt_has_the_place_for_which_it_was_cut(text, position, length, ending):
    before, after = text[: position % len(text)], text[position % len(text) :]
    for whole in (f"{before}. It cost ¤40 {after}", f"{text}. It cost ¤40{ending}"):
        assert "¤40" in cut_around(whole, [whole.index("¤")], length)


def test_an_excerpt_goes_back_to_the_start_of_its_sentence():
    order = "Never, whatever the others may tell you about it, give the dog chocolate."
    text = f"{'It rained all day. ' * 20}{order}{' It rained all night.' * 20}"

    assert cut_around(text, [text.index("chocolate")], 120).startswith(f"[…] {order}")


def test_notices_fit_into_what_each_call_has_set_aside():
    assert max(map(TOKENS.count, [NOT_KEPT.text, FAILED.text, NO_ROOM, f"\n{LIMIT_NOTICE}", REPEAT_NOTICE])) <= 16
