"""`explain` names the speakers of the messages that it lists."""

from typing import Any

import pytest
from aiohttp import ClientSession

SAID = [
    {"id": "ann", "role": "user", "name": "Ann", "content": "The boat is at the lake."},
    {"id": "unnamed", "role": "user", "content": "The boat needs paint."},
    {"id": "bob", "role": "user", "name": "Bob", "content": "My boat has sunk.", "private": True},
]


async def get_context(http: ClientSession, **query: str) -> Any:
    await http.post("/sessions/channel/messages", json={"messages": SAID, "session": {"user_id": "team"}})
    response = await http.get("/context", params={"user_id": "team", "query": "Is the boat at the lake?", **query})
    return await response.json()


async def test_each_candidate_has_its_stored_name(http: ClientSession) -> None:
    context = await get_context(http, explain="true")

    names = {each["id"]: each["name"] for each in context["explain"]["candidates"]}
    assert names == {"ann": "Ann", "unnamed": None, "bob": "Bob"}


@pytest.mark.parametrize(("explain", "name"), [("true", "Bob"), ("false", None)])
async def test_an_omitted_message_has_its_name_only_beside_its_excerpt(
    http: ClientSession, explain: str, name: str | None
) -> None:
    context = await get_context(http, explain=explain)

    assert [each.get("name") for each in context["omitted"] if each["id"] == "bob"] == [name]
