"""The days and hours of a prompt are those of its user. Texts are model-written."""

from datetime import datetime
from uuid import uuid4
from zoneinfo import ZoneInfo

import pytest

from engram_client import Engram, InvalidError, Session, User
from tests.client.memory_tool_calls import look_up

FALL = "Dad fell in the bathroom."
QUESTION = "When was Dad in the bathroom?"


def say(user: User, text: str, timestamp: str | None = None, role: str = "user", **owner: str) -> Session:
    chat = user.session(uuid4().hex, **owner)
    chat.add_all([{"role": role, "content": text, "timestamp": timestamp}])
    return chat


@pytest.mark.parametrize("zone", ["Europe/Berlin", ZoneInfo("Europe/Berlin")])
def test_each_date_has_the_offset_of_its_season_whatever_now_says(user: User, zone: str) -> None:
    say(user, FALL, "2026-01-10T22:30:00Z")
    say(user, "Dad is in the bathroom.", "2026-08-01T23:00:00Z")
    say(user, "Dad painted the bathroom.", "2026-07-10T22:30:00Z")

    prompt = str(say(user, QUESTION).prompt(time_zone=zone, now=datetime.fromisoformat("2026-08-01T20:00:00-04:00")))

    assert f"[2026-01-10] user: {FALL}" in prompt
    assert "[2026-07-11] user: Dad painted" in prompt
    assert ("Sunday, 2026-08-02" in prompt, "02:00 UTC+02:00" in prompt) == (True, True)


def test_the_day_on_which_the_clocks_go_back_has_25_hours(user: User) -> None:
    times = {"apples": "24T21:59", "bread": "24T22:00", "cheese": "25T22:59", "dates": "25T23:00"}
    for food, time in times.items():
        say(user, f"I bought {food}.", f"2026-10-{time}:00Z")
    options = {"time_zone": "Europe/Berlin", "recall": "strict", "now": datetime.fromisoformat("2026-10-26T12:00:00Z")}

    result = look_up(say(user, "Hello!"), options, since="2026-10-25", until="2026-10-25")
    prompt = str(say(user, "What did we talk about yesterday?").prompt(**options))

    assert [food for food in times if food in result] == ["bread", "cheese"]
    assert [food for food in times if food in prompt] == ["bread", "cheese"]


def test_a_new_chat_has_the_users_latest_offset_and_a_past_prompt_keeps_its_own(engram: Engram, user: User) -> None:
    say(user, FALL, "2026-10-26T18:00:00Z", agent_id="care")
    say(user, "I am in Auckland.", "2026-11-01T07:00:00+13:00", agent_id="travel")
    say(user, "An imported remark.", "2020-01-01T07:00:00-08:00")
    say(user, "A server's reply.", "2026-11-02T07:00:00-08:00", "assistant")
    say(engram.user(uuid4().hex), "I am in Lima.", "2026-11-03T07:00:00-05:00")
    chat = say(user, QUESTION)
    first = chat.prompt()

    assert f"[2026-10-27] user: {FALL}" in str(first)
    assert f"[2026-10-27] user: {FALL}" in user.context(QUESTION).text
    assert f"[2026-10-27] user: {FALL}" in str(say(user, QUESTION, agent_id="care").prompt())

    moved = say(user, "I am in Denver now.", "2026-11-05T07:00:00-07:00")

    assert f"[2026-10-26] user: {FALL}" in str(say(user, QUESTION).prompt())
    assert chat.prompt(as_of=first.context.index) == first

    moved.delete()

    assert f"[2026-10-27] user: {FALL}" in str(say(user, QUESTION).prompt())


@pytest.mark.parametrize(
    ("name", "day"), [("+06:30", 27), ("+0630", 27), ("+05:30", 26), ("+06", 27), ("-08:00", 26), ("Etc/Unknown", 27)]
)
def test_a_browsers_offset_is_taken_and_its_unknown_zone_counts_as_none(user: User, name: str, day: int) -> None:
    say(user, FALL, "2026-10-26T18:00:00Z")
    say(user, "I am in Auckland.", "2026-11-01T07:00:00+13:00")

    assert f"[2026-10-{day}] user: {FALL}" in str(say(user, QUESTION).prompt(time_zone=name))


@pytest.mark.parametrize(
    "name",
    [
        "",
        "Berlin",
        "Europe",
        "../../etc/passwd",
        "localtime",
        "+24:00",
        "+2",
        "Etc/Unknow",
        "a\0",
        pytest.param("x" * 999, id="long"),
    ],
)
def test_an_unknown_zone_is_named(user: User, name: str) -> None:
    with pytest.raises(InvalidError, match=r"time_zone is '.*'; it takes an IANA name"):
        user.prompt(time_zone=name)


@pytest.mark.parametrize("zone", ["Pacific/Kiritimati", "Pacific/Pago_Pago"])
@pytest.mark.parametrize("time", ["0001-01-01T00:00:00Z", "9999-12-31T23:59:59Z"])
def test_the_ends_of_the_calendar_are_no_error(user: User, zone: str, time: str) -> None:
    say(user, FALL, time)
    options = {"time_zone": zone, "now": datetime.fromisoformat(time)}

    assert look_up(say(user, "What did Dad do today?"), options, since="0001-01-01", until="9999-12-31")
