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


@pytest.mark.parametrize("value", [17, True, "", ["q"], {"id": "q"}])
async def test_a_value_that_is_no_id_is_kept_and_links_to_nothing(http: ClientSession, value: object) -> None:
    response = await http.post(URL, json={**ANSWER, "reply_to": value})

    message = await get_json(http, f"{URL}/a")
    assert response.status == 204
    assert message["original"]["reply_to"] == value
    assert "reply_to" not in message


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


@pytest.mark.parametrize("schema", ["NewMessage", "ChatMessage"])
async def test_the_openapi_document_allows_any_value(http: ClientSession, schema: str) -> None:
    document = await get_json(http, "/api-docs/openapi.json")

    assert document["components"]["schemas"][schema]["properties"]["reply_to"].keys() <= {"description", "default"}
