"""A tenant gets no more than it may have, and keeps what it has."""

from typing import Any

import pytest

from tests.api.auth.keyed import Keyed
from tests.api.handlers.test_imports import export_of, message

SAYING = "/sessions/s1/messages"


async def tenant(keyed: Keyed, **limits: int) -> str:
    """Make a tenant with these limits; return the text of a key for it."""
    operator = keyed.keys["operator"]
    assert (await keyed.ask("PUT", "/tenants/acme", operator, json=limits))[0] == 200
    return str((await keyed.make(operator, rights=["tenant"], tenant="acme"))[1]["key"])


async def has(keyed: Keyed) -> tuple[int, int, int]:
    _, found = await keyed.ask("GET", "/tenants/acme", keyed.keys["operator"])
    return found["sessions"], found["messages"], found["bytes"]


def said(*texts: str) -> dict[str, Any]:
    return {"messages": [{"id": text, "role": "user", "content": text} for text in texts]}


@pytest.mark.parametrize(
    ("limits", "told"),
    [({"messages": 3}, "2 messages, and this would add 2; it may have 3"), ({"bytes": 7}, "5 bytes of text, and")],
)
async def test_what_would_be_too_much_is_refused_as_a_whole(keyed: Keyed, limits: dict[str, int], told: str) -> None:
    key = await tenant(keyed, **limits)
    assert (await keyed.ask("POST", SAYING, key, json=said("tea", "é")))[0] < 300

    status, problem = await keyed.ask("POST", SAYING, key, json=said("a", "hi"))

    assert (status, problem["code"]) == (403, "quota_reached")
    assert told in problem["detail"]
    assert await has(keyed) == (1, 2, 5)
    assert (await keyed.ask("POST", SAYING, key, json=said("hi")))[0] < 300
    assert (await keyed.ask("GET", SAYING, key))[0] == 200


async def test_a_write_that_is_repeated_is_known_again(keyed: Keyed) -> None:
    key = await tenant(keyed, messages=1, sessions=1)

    answers = [await keyed.ask("POST", SAYING, key, json=said("tea")) for _ in range(2)]

    assert [(status, body["messages"][0]["status"]) for status, body in answers] == [
        (200, "created"),
        (200, "duplicate"),
    ]


async def test_deleting_makes_room(keyed: Keyed) -> None:
    key = await tenant(keyed, messages=1)
    await keyed.ask("POST", SAYING, key, json=said("tea"))
    assert (await keyed.ask("POST", SAYING, key, json=said("milk")))[0] == 403

    assert (await keyed.ask("DELETE", f"{SAYING}/tea", key))[0] == 204

    assert (await keyed.ask("POST", SAYING, key, json=said("milk")))[0] < 300


async def test_sessions_are_limited_and_those_that_are_there_go_on(keyed: Keyed) -> None:
    key = await tenant(keyed, sessions=1)
    assert (await keyed.ask("POST", SAYING, key, json=said("tea")))[0] < 300

    for method, path, body in (
        ("POST", "/sessions", {"session_id": "s2"}),
        ("POST", "/sessions/s2/messages", said("tea")),
        ("PUT", "/sessions/s2/core-memory", {"fact": "tea"}),
        ("PUT", "/sessions/s2/visibility", {"visibility": "Shared"}),
    ):
        assert (await keyed.ask(method, path, key, json=body))[1]["code"] == "quota_reached"
    assert (await keyed.ask("POST", SAYING, key, json=said("milk")))[0] < 300
    assert await has(keyed) == (1, 2, 7)


async def test_others_are_not_limited(keyed: Keyed) -> None:
    await tenant(keyed, messages=0)

    assert (await keyed.ask("POST", SAYING, keyed.keys["write"], json=said("tea")))[0] < 300


async def test_an_import_ends_where_the_quota_does(keyed: Keyed) -> None:
    key = await tenant(keyed, messages=2)
    lines = export_of(*([message(f"m{number}", "tea")] for number in range(5)))

    status, problem = await keyed.ask(
        "POST", "/import", key, data=lines, headers={"Content-Type": "application/x-ndjson"}
    )

    assert (status, problem["code"]) == (403, "quota_reached")
    assert await has(keyed) == (1, 2, 6)
