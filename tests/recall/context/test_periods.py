"""A request gets the period that it names, the block says which days those are, and a line keeps its day. Texts are model-written."""

import re

import pytest

from engram.recall.context.layout.period_notice import DOUBT_NOTICE
from engram.recall.context.layout.render import GUESSES_NOTICE
from tests.recall.context.users import TRIPS

pytestmark = pytest.mark.node

ALLERGY = "I am allergic to peanuts."
LAST_WEEK = {
    "03-09": "Repotted the fig.",
    "03-11": "The plumber has been here.",
    "03-13": "Finished the blue scarf.",
    "03-15": "Cycled to the quarry.",
}
FUNERAL = "Mum's funeral was today."


@pytest.fixture
def user(user):
    user.say("01-10T10:00", *({"role": "user", "content": text} for text in TRIPS))
    user.say("02-02T10:00", ALLERGY)
    for day, text in LAST_WEEK.items():
        user.say(f"{day}T10:00", text, "Noted.")
    return user


def say_at(user, timestamp, text):
    user.say("01-01T00:00", {"content": text, "timestamp": timestamp})


def find_day(prompt, text):
    return re.search(rf"\[([\d-]+)[^\n]*{re.escape(text)}", prompt["text"])[1]


def look_up_day(user, day, **options):
    body = {"since": day, "until": day, **options}
    return user.call("POST", f"/users/{user.user_id}/look_up", body)["text"]


@pytest.mark.parametrize("options", [{}, {"memory_tool": True}, {"recall": "strict"}, {"max_tokens": 1000}])
@pytest.mark.parametrize(
    "question", ["What did I do last week?", "Summarize last week.", "Draft a cheerful newsletter on 9 to 15 March."]
)
def test_a_request_gets_its_period_whatever_its_other_words(user, question, options):
    text = user.ask(question, **options)["text"]

    assert [each for each in LAST_WEEK.values() if each not in text] == []
    assert "from 2026-03-09 to 2026-03-15. All messages of the user" in text


def test_only_a_question_for_nothing_but_a_time_loses_the_guesses(user):
    assert ALLERGY not in user.ask("What did I do last week?", profile=False)["text"]
    assert ALLERGY in user.ask("Order me the same snack as last week.", profile=False)["text"]
    assert GUESSES_NOTICE in user.context("What did I do last week?", recall="full")["context"]


@pytest.mark.parametrize("question", ["What did I do last week, apart from Easter?", "What did I do on 03/11?"])
def test_a_doubtful_period_only_adds_messages_and_is_not_named(user, question):
    text = user.ask(question)["text"]

    assert [each for each in (LAST_WEEK["03-11"], ALLERGY, DOUBT_NOTICE) if each not in text] == []
    assert "were searched" not in text
    assert "All messages" not in text


def test_the_block_names_a_period_without_its_excepted_day(user):
    text = user.ask("What did I do last week except on Wednesday?")["text"]

    assert [day for day in ("03-09", "03-13", "03-15") if LAST_WEEK[day] not in text] == []
    assert "from 2026-03-09 to 2026-03-10 and from 2026-03-12 to 2026-03-15. All messages" in text


def test_a_period_without_messages_is_named_and_costs_no_guess(user):
    text = user.ask("What did I do on 3 March?")["text"]

    assert "searched on 2026-03-03. No messages of the user were found" in text
    assert ALLERGY in text


def test_a_block_without_lines_still_names_the_days(user):
    prompt = user.ask("What did I do before 2020?", recall="strict", today=False)

    assert "searched up to 2019-12-31. No messages" in prompt["text"]


def test_a_period_that_does_not_fit_is_spread_over_its_chats(user):
    for day in range(16, 20):
        user.say(
            f"03-{day}T09:00", *({"role": "user", "content": f"Day {day}: {text}"} for text in TRIPS[day : 4 * day])
        )

    text = user.ask("What have we talked about since Monday?")["text"]

    counts = [text.count(f"Day {day}:") for day in range(16, 20)]
    assert min(counts) >= max(counts) - 1 > 3
    assert "from 2026-03-16 to 2026-03-20. Only some messages" in text


def test_at_any_budget_the_block_says_truly_whether_it_has_the_whole_period(user):
    outcomes = set()
    for max_tokens in range(100, 400, 10):
        text = user.ask("What did I do last week?", max_tokens=max_tokens)["text"]
        outcomes.add((all(each in text for each in LAST_WEEK.values()), "All messages" in text))

    assert outcomes == {(False, False), (True, True)}


def test_a_private_message_changes_no_notice(user):
    user.say("03-03T10:00", {"content": "I sold the ring.", "private": True})

    prompt = user.ask("What did I do on 3 March?")

    assert "No messages of the user were found" in prompt["text"]
    assert "sold the ring" not in prompt["text"]
    assert "private" in [each["reason"] for each in prompt["omitted"]]


def test_a_trip_moves_no_day(user):
    say_at(user, "2026-02-10T19:00:00-08:00", FUNERAL)
    say_at(user, "2026-03-19T10:00:00+09:00", "Arrived in Tokyo.")

    for options in ({}, {"time_zone": "Asia/Tokyo"}, {"now": "2026-03-20T11:00:00+00:00"}):
        assert find_day(user.ask("What did I say on 10 February?", **options), FUNERAL) == "2026-02-10"
        assert "All messages" in user.ask("What did I say on 10 February?", **options)["text"]
        assert FUNERAL in look_up_day(user, "2026-02-10", **options)
        assert FUNERAL not in look_up_day(user, "2026-02-11", **options)


@pytest.mark.parametrize(
    ("timestamp", "time_zone", "day"),
    [
        ("2026-02-10T19:00:00+00:00", "Asia/Tokyo", "2026-02-11"),
        ("2026-02-10T19:00:00-05:00", "Asia/Tokyo", "2026-02-11"),
        ("2025-07-10T23:30:00+00:00", "Europe/London", "2025-07-11"),
    ],
)
def test_the_offset_of_a_server_does_not_override_the_time_zone(user, timestamp, time_zone, day):
    say_at(user, timestamp, FUNERAL)
    say_at(user, f"2026-03-18T10:00:00{timestamp[-6:]}", "Back at work.")

    assert find_day(user.ask("When was the funeral?", time_zone=time_zone), FUNERAL) == day
    assert FUNERAL in look_up_day(user, day, time_zone=time_zone)


def test_an_hour_on_another_clock_has_its_offset(user):
    say_at(user, "2026-03-20T09:00:00+09:00", "Took the tablet at the gate.")
    say_at(user, "2026-03-20T11:30:00+01:00", "Landed in Berlin.")

    text = user.ask("When did I take the tablet after landing?")["text"]

    assert "[2026-03-20 09:00 UTC+09:00] user: Took" in text
    assert "[2026-03-20 11:30] user: Landed" in text


def test_a_look_up_takes_no_entry_of_a_log_for_the_correction_of_another(user):
    rides = [f"The taxi to customer {number} was ${10 + number % 40}." for number in range(200)]
    user.say("02-20T10:00", *({"role": "user", "content": text} for text in rides))

    text = user.call("POST", f"/users/{user.user_id}/look_up", {"exact": "$49"})["text"]

    assert re.findall(r"was (\$\d+)", text) == ["$49"] * 5
