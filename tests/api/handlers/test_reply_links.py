"""`reply_to` in requests and responses."""

from typing import Any

import pytest
from aiohttp import ClientSession

URL = "/sessions/s1/messages"
QUESTION = {"role": "user", "content": "Where is the boat?", "id": "q", "name": "Ann"}
ANSWER = {"role": "assistant", "content": "At the lake.", "id": "a", "reply_to": "q"}
PICTURE = {"type": "image_url", "image_url": {"url": "https://example.com/boat.png"}}


async def get_json(http: ClientSession, url: str, **query: str) -> Any:
    return await (await http.get(url, params=query)).json()


async def test_each_view_of_a_reply_has_its_link_and_original_keeps_it(http: ClientSession) -> None:
    await http.post(URL, json=QUESTION)

    stored = await (await http.post(URL, json=ANSWER, headers={"Prefer": "return=representation"})).json()

    question, listed = (await get_json(http, URL))["messages"]
    assert stored["reply_to"] == "q"
    assert stored["original"] == {"role": "assistant", "content": "At the lake.", "reply_to": "q"}
    assert listed == stored == await get_json(http, f"{URL}/a")
    assert (await get_json(http, "/sessions/s1/diff"))["added"] == [question, stored]
    assert "reply_to" not in question


@pytest.mark.parametrize(
    ("value", "shown"), [(17, "17"), (True, "true"), (["q"], "an array"), ({"id": "q"}, "an object")]
)
async def test_a_link_that_is_no_string_is_refused(http: ClientSession, value: object, shown: str) -> None:
    response = await http.post(URL, json={**ANSWER, "reply_to": value})

    assert (await response.json())["detail"] == f"reply_to is {shown}; it takes a string"
    assert (await http.get(URL)).status == 404


async def test_an_empty_link_links_to_nothing(http: ClientSession) -> None:
    response = await http.post(URL, json={**ANSWER, "reply_to": ""})

    assert response.status == 204
    assert "reply_to" not in await get_json(http, f"{URL}/a")


@pytest.mark.parametrize("link", ["unknown", "a", "two\nlines", "x" * 5000])
async def test_no_string_fails_a_write(http: ClientSession, link: str) -> None:
    await http.post(URL, json={"messages": [QUESTION, {**ANSWER, "reply_to": link}]})

    assert (await get_json(http, f"{URL}/a"))["reply_to"] == link


async def test_a_visible_reply_has_its_link_and_original_only_for_a_picture(http: ClientSession) -> None:
    photo = {"role": "user", "content": [PICTURE]}
    await http.post(URL, json={"messages": [QUESTION, ANSWER, {**photo, "reply_to": "a"}]})

    messages = (await get_json(http, URL, visible="true"))["messages"]

    assert [(each.get("reply_to"), each.get("original")) for each in messages] == [
        (None, None),
        ("q", None),
        ("a", photo),
    ]


async def test_a_replacement_takes_a_link(http: ClientSession) -> None:
    await http.post(URL, json={"messages": [QUESTION, {"role": "assistant", "content": "No idea.", "id": "old"}]})

    await http.post("/sessions/s1/rewind", json={"to": "old", "replacement": [ANSWER]})

    assert (await get_json(http, f"{URL}/a"))["reply_to"] == "q"


async def test_a_hit_has_its_speaker_only_if_one_is_stored(http: ClientSession) -> None:
    await http.post(URL, json={"messages": [QUESTION, ANSWER]})

    hits = (await (await http.post("/sessions/s1/search", json={"query": "boat lake"})).json())["results"]

    assert {hit["id"]: hit.get("name", "left out") for hit in hits} == {"q": "Ann", "a": "left out"}
