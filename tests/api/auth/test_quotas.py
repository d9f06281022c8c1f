"""A tenant gets no more than it may have, and keeps what it has."""

from typing import Any

import pytest

from tests.api.auth.keyed import KeyedClient
from tests.api.handlers.test_imports import build_export, message

pytestmark = pytest.mark.slow

SAYING = "/sessions/s1/messages"


async def tenant(keyed: KeyedClient, **limits: int) -> str:
    """Make a tenant with these limits; return the text of a key for it."""
    operator = keyed.keys["operator"]
    assert (await keyed.request("PUT", "/tenants/acme", operator, json=limits))[0] == 200
    return str((await keyed.create_key(operator, rights=["tenant"], tenant="acme"))[1]["key"])


async def get_usage(keyed: KeyedClient) -> tuple[int, int, int]:
    _, usage = await keyed.request("GET", "/tenants/acme", keyed.keys["operator"])
    return usage["sessions"], usage["messages"], usage["bytes"]


def build_batch(*texts: str) -> dict[str, Any]:
    return {"messages": [{"id": text, "role": "user", "content": text} for text in texts]}


@pytest.mark.parametrize(
    ("limits", "expected_detail"),
    [({"messages": 3}, "2 messages, and this would add 2; it may have 3"), ({"bytes": 7}, "5 bytes of text, and")],
)
async def test_a_write_over_the_quota_is_refused_as_a_whole(
    keyed: KeyedClient, limits: dict[str, int], expected_detail: str
) -> None:
    key = await tenant(keyed, **limits)
    assert (await keyed.request("POST", SAYING, key, json=build_batch("tea", "é")))[0] < 300

    status, problem = await keyed.request("POST", SAYING, key, json=build_batch("a", "hi"))

    assert (status, problem["code"]) == (403, "quota_reached")
    assert expected_detail in problem["detail"]
    assert await get_usage(keyed) == (1, 2, 5)
    assert (await keyed.request("POST", SAYING, key, json=build_batch("hi")))[0] < 300
    assert (await keyed.request("GET", SAYING, key))[0] == 200


async def test_a_repeated_write_is_recognized_as_a_duplicate(keyed: KeyedClient) -> None:
    key = await tenant(keyed, messages=1, sessions=1)

    responses = [await keyed.request("POST", SAYING, key, json=build_batch("tea")) for _ in range(2)]

    assert [(status, body["messages"][0]["status"]) for status, body in responses] == [
        (200, "created"),
        (200, "duplicate"),
    ]


async def test_deleting_frees_quota(keyed: KeyedClient) -> None:
    key = await tenant(keyed, messages=1)
    await keyed.request("POST", SAYING, key, json=build_batch("tea"))
    assert (await keyed.request("POST", SAYING, key, json=build_batch("milk")))[0] == 403

    assert (await keyed.request("DELETE", f"{SAYING}/tea", key))[0] == 204

    assert (await keyed.request("POST", SAYING, key, json=build_batch("milk")))[0] < 300


async def test_the_session_quota_does_not_block_existing_sessions(keyed: KeyedClient) -> None:
    key = await tenant(keyed, sessions=1)
    assert (await keyed.request("POST", SAYING, key, json=build_batch("tea")))[0] < 300

    for method, path, body in (
        ("POST", "/sessions", {"session_id": "s2"}),
        ("POST", "/sessions/s2/messages", build_batch("tea")),
        ("PUT", "/sessions/s2/core-memory", {"fact": "tea"}),
        ("PUT", "/sessions/s2/visibility", {"visibility": "Shared"}),
    ):
        assert (await keyed.request(method, path, key, json=body))[1]["code"] == "quota_reached"
    assert (await keyed.request("POST", SAYING, key, json=build_batch("milk")))[0] < 300
    assert await get_usage(keyed) == (1, 2, 7)


async def test_other_tenants_are_not_limited(keyed: KeyedClient) -> None:
    await tenant(keyed, messages=0)

    assert (await keyed.request("POST", SAYING, keyed.keys["write"], json=build_batch("tea")))[0] < 300


async def test_an_import_stops_at_the_quota(keyed: KeyedClient) -> None:
    key = await tenant(keyed, messages=2)
    lines = build_export(*([message(f"m{number}", "tea")] for number in range(5)))

    status, problem = await keyed.request(
        "POST", "/import", key, data=lines, headers={"Content-Type": "application/x-ndjson"}
    )

    assert (status, problem["code"]) == (403, "quota_reached")
    assert await get_usage(keyed) == (1, 2, 6)
