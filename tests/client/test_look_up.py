"""A look-up by itself. Texts are model-written."""

from datetime import date, datetime

import pytest

from engram_client import Engram, InvalidError, User
from tests.client.memory_tool_calls import look_up


@pytest.fixture
def user(engram: Engram, session_id: str) -> User:
    user = engram.user(session_id)
    user.add("The taxi was $38.", at=datetime.fromisoformat("2026-05-01T23:30Z"), agent_id="travel")
    user.add("Lunch was $12.", at=datetime.fromisoformat("2026-05-03T12:00Z"), agent_id="food")
    engram.user(f"other {session_id}").add("The hotel was $400.")
    return user


def list_texts(user: User, **options) -> list[str]:
    return [item.text for item in user.look_up(exact="$", **options).items]


def test_it_gives_what_a_model_gets_in_a_prompt(user: User) -> None:
    arguments = {
        "query": "",
        "exact": "$",
        "speaker": "user",
        "since": "",
        "until": "",
        "brief": False,
        "read": "",
        "offset": 0,
    }
    result = user.look_up(**arguments)
    chat = user.session(f"{user.user_id}-today")
    chat.add("Hello!")

    assert str(result) == look_up(chat, {"recall": "strict"}, **arguments)
    assert (result.message_count, result.passage_count, result.next_offset) == (2, 0, None)
    assert user.session(agent_id="food").message(result.items[0].id).content == "Lunch was $12."


def test_agents_days_and_the_time_zone_narrow_it(user: User) -> None:
    assert list_texts(user, agent_id="travel") == ["The taxi was $38."]
    assert len(list_texts(user, agent_id="travel", other_agent_ids=["food"])) == 2
    assert list_texts(user, since=date(2026, 5, 2)) == ["Lunch was $12."]
    assert len(list_texts(user, since="2026-05-02", time_zone="Europe/Berlin")) == 2


def test_it_reads_the_past_without_what_was_erased(user: User) -> None:
    before = user.look_up(exact="$")
    user.add("Coffee was $3.")
    user.session(agent_id="food").delete()

    assert list_texts(user, as_of=before.index) == ["The taxi was $38."]


def test_files_can_be_turned_off(user: User) -> None:
    user.add_file(b"The fee is $5.", name="fees.md")

    assert [user.look_up(exact="$", files=files).passage_count for files in (None, "off")] == [1, 0]


@pytest.mark.parametrize("arguments", [{}, {"query": "boat"}, {"exact": "$"}, {"speaker": "file"}])
def test_an_unknown_user_has_nothing(engram: Engram, arguments: dict) -> None:
    assert engram.user("nobody").look_up(**arguments).text.startswith("Found no ")


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"since": "last week"}, "since is 'last week'. Write a day as YYYY-MM-DD"),
        ({"exact": "x" * 201}, "exact has 201 characters, and may have 200"),
        ({"max_tokens": 249}, "max_tokens is 249.*250"),
        ({"other_agent_ids": ["food"]}, "needs agent_id"),
        ({"time_zone": "Mars/Olympus"}, "Mars/Olympus"),
    ],
)
def test_a_mistake_is_named(user: User, arguments: dict, message: str) -> None:
    with pytest.raises(InvalidError, match=message):
        user.look_up(**arguments)
