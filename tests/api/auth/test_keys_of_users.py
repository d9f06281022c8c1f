"""Keys that are restricted to a user: what they see of users, and how they end."""

import pytest

from engram.events import Right
from tests.api.auth.keyed import KeyedClient


@pytest.mark.slow
async def test_a_key_for_one_user_sees_and_forgets_that_user_alone(keyed: KeyedClient) -> None:
    tenant = keyed.keys["tenant"]
    for user_id in ("ann", "ben"):
        body = {"role": "user", "content": "hello", "session": {"user_id": user_id}}
        await keyed.request("POST", f"/sessions/of-{user_id}/messages", tenant, json=body)
    rights: list[Right] = ["read", "write", "forget"]
    _, anns = await keyed.create_key(tenant, rights=rights, user_id="ann", name="Ann's phone")
    _, agents = await keyed.create_key(tenant, rights=rights, agent_id="helper")
    _, prefixed = await keyed.create_key(tenant, rights=rights, session_prefix="of-")

    assert await keyed.request("GET", "/users", anns["key"]) == (
        200,
        {"users": [{"user_id": "ann"}], "next_cursor": None},
    )
    for method, path in (("GET", "/users/ben"), ("DELETE", "/users/ben"), ("GET", "/users/ben/core-memory")):
        status, problem = await keyed.request(method, path, anns["key"])
        assert (status, problem["code"]) == (404, "user_not_found"), path
    for key in (agents["key"], prefixed["key"]):
        for method, path in (("GET", "/users"), ("DELETE", "/users/ann"), ("GET", "/users/ann/core-memory")):
            assert (await keyed.request(method, path, key))[0] == 403, path

    status, deleted = await keyed.request("DELETE", "/users/ann", anns["key"])

    assert (status, deleted["sessions"], deleted["keys"]) == (200, ["of-ann"], [anns["id"]])
    assert (await keyed.request("GET", "/users", anns["key"]))[0] == 401
    _, key_view = await keyed.request("GET", f"/keys/{anns['id']}", tenant)
    assert (key_view["revoked"], key_view["user_id"], key_view["name"]) == (True, None, "key of a forgotten user")
    assert (await keyed.request("GET", "/users", tenant))[1]["users"] == [{"user_id": "ben"}]
