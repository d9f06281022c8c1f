"""What happened last: sessions by their latest message, with titles, and facts and events, the latest first."""

from typing import Any

import pytest
from aiohttp import ClientSession


async def get(http: ClientSession, path: str, **params: str | int) -> Any:
    response = await http.get(path, params=params)
    assert response.status == 200, await response.text()
    return await response.json()


async def add_message(http: ClientSession, session_id: str, text: str, role: str = "user", **more: Any) -> None:
    response = await http.post(f"/sessions/{session_id}/messages", json={"role": role, "content": text, **more})
    assert response.status == 204, await response.text()


@pytest.fixture
async def conversations(http: ClientSession) -> None:
    """Five conversations; the first one went on last."""
    for number in range(5):
        owner = {"user_id": "ab"[number % 2], "agent_id": "helper"}
        await add_message(http, f"s{number}", f"Hi! Where is parcel number {number} now? It is late.", session=owner)
    await add_message(http, "s0", "It is\non its way.", "assistant")


async def list_session_ids(http: ClientSession, **params: str | int) -> list[str]:
    page = await get(http, "/sessions", order="active", **params)
    return [session["session_id"] for session in page["sessions"]]


@pytest.mark.usefixtures("conversations")
async def test_the_most_recently_active_conversation_comes_first(http: ClientSession) -> None:
    assert await list_session_ids(http) == ["s0", "s4", "s3", "s2", "s1"]
    assert await list_session_ids(http, user_id="a") == ["s0", "s4", "s2"]
    assert await list_session_ids(http, prefix="s4") == ["s4"]
    assert await list_session_ids(http, agent_id="nobody") == []


@pytest.mark.usefixtures("conversations")
async def test_pages_of_active_sessions_follow_one_another(http: ClientSession) -> None:
    first = await get(http, "/sessions", order="active", limit=2)
    second = await get(http, "/sessions", order="active", limit=3, cursor=first["next_cursor"])

    session_ids = [[session["session_id"] for session in page["sessions"]] for page in (first, second)]
    assert session_ids == [["s0", "s4"], ["s3", "s2", "s1"]]
    assert second["next_cursor"] is None
    assert (await http.get("/sessions", params={"cursor": first["next_cursor"]})).status == 400


@pytest.mark.usefixtures("conversations")
async def test_only_messages_change_the_activity_order(http: ClientSession) -> None:
    await http.put("/sessions/s1/visibility", json={"visibility": "Shared"})

    assert (await list_session_ids(http))[0] == "s0"
    assert await list_session_ids(http, limit=1) == ["s0"]


@pytest.mark.usefixtures("conversations")
async def test_a_preview_has_the_first_sentence_and_the_last_words(http: ClientSession) -> None:
    view = await get(http, "/sessions/s0", preview="true")

    assert view["title"] == "Where is parcel number 0 now?"
    assert (view["last"]["role"], view["last"]["text"]) == ("assistant", "It is on its way.")
    assert "title" not in await get(http, "/sessions/s0")


async def test_a_title_has_no_greeting_and_nothing_private_or_secret(http: ClientSession) -> None:
    """The lines of a chat begin with their role; `private` is the user."""
    expected = {
        "system Be kind.|user Hello|assistant Hi!|user Plan my trip.": "Plan my trip",
        "user Hello|assistant Hi! How can I help?": "Hello",
        "user My wifi password is Tr0ub4dor&3 at home.": "My wifi password is [hidden] at home",
        "user How do I reset my password?": "How do I reset my password?",
        "system Never ask for a password.|user Where is order 88-20417?": "Where is order 88-20417?",
        "user Hi|assistant What is your password?|user marmalade": "Hi",
        "user Off the record: I am getting a divorce.|assistant I see.|user Find a flat.": "Find a flat",
        "private I am pregnant.|assistant Congratulations!|user Find a flat.": "Find a flat",
        "private I am pregnant.|assistant Congratulations on the baby!": None,
    }
    titles = {}
    for number, chat in enumerate(expected):
        for role, text in (line.split(" ", 1) for line in chat.split("|")):
            await add_message(http, f"s{number}", text, role.replace("private", "user"), private=role == "private")
        titles[chat] = (await get(http, f"/sessions/s{number}", preview="true"))["title"]

    assert titles == expected


async def test_the_reply_to_a_forgotten_private_message_is_no_title(http: ClientSession) -> None:
    await add_message(http, "s", "I am pregnant.", id="m", private=True)
    await add_message(http, "s", "A baby changes a lot.", "assistant")

    assert (await http.delete("/sessions/s/messages/m")).ok

    assert (await get(http, "/sessions/s", preview="true"))["title"] is None


async def test_a_title_of_the_client_wins_and_an_empty_session_has_none(http: ClientSession) -> None:
    await http.post("/sessions", json={"session_id": "empty"})
    await add_message(http, "s", "hello", metadata={"title": "of the message"})
    await add_message(http, "t", "hello", session={"metadata": {"title": "of the session"}})

    page = await get(http, "/sessions", preview="true")

    assert [each["title"] for each in page["sessions"]] == [None, "of the message", "of the session"]
    assert page["sessions"][0]["last"] is None


@pytest.mark.usefixtures("conversations")
async def test_all_facts_are_listed_newest_first_or_by_query(http: ClientSession) -> None:
    for session, fact in (("s0", "Lives in Porto."), ("s1", "Is allergic to walnuts."), ("s2", "Has a dog.")):
        await http.put(f"/sessions/{session}/core-memory", json={"fact": fact})

    latest = (await get(http, "/core-memory"))["facts"]
    facts = (await get(http, "/core-memory", query="who has an allergy to walnuts?"))["facts"]
    of_user = (await get(http, "/core-memory", user_id="a", limit=1))["facts"]

    assert [fact["fact"] for fact in latest] == ["Has a dog.", "Is allergic to walnuts.", "Lives in Porto."]
    assert [(fact["fact"], fact["session_id"], fact["user_id"]) for fact in facts] == [
        ("Is allergic to walnuts.", "s1", "b")
    ]
    assert [fact["session_id"] for fact in of_user] == ["s2"]


@pytest.mark.usefixtures("conversations")
async def test_events_are_paged_newest_first(http: ClientSession) -> None:
    all_events = (await get(http, "/events"))["events"]
    paged, cursor = [], None
    while True:
        page = await get(http, "/events", order="desc", limit=2, **({"cursor": cursor} if cursor else {}))
        paged += page["events"]
        cursor = page["next_cursor"]
        if cursor is None:
            break

    assert len(all_events) > 6
    assert paged == all_events[::-1]


async def test_a_stream_has_no_other_order(http: ClientSession) -> None:
    response = await http.get("/events?order=desc", headers={"Accept": "text/event-stream"})

    assert (response.status, (await response.json())["code"]) == (400, "invalid_value")


@pytest.mark.usefixtures("conversations")
async def test_a_search_of_all_users_must_be_explicit(http: ClientSession) -> None:
    async def search(**options: Any) -> Any:
        response = await http.post("/search", json={"query": "parcel", **options})
        return response.status, await response.json()

    status, results = await search(everybody=True)

    assert status == 200
    assert {hit["session_id"] for hit in results["results"]} == {"s0", "s1", "s2", "s3", "s4"}
    assert (await search())[0] == (await search(everybody=False))[0] == 400
    status, problem = await search(everybody=True, user_id="a")
    assert (status, "one or the other" in problem["detail"]) == (400, True)
