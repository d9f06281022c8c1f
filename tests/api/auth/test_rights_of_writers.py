"""A key that may only write, or only forget, reads nothing; one that may not forget erases nothing."""

from typing import Any

import pytest

from tests.api.auth.keyed import KeyedClient

PLAN = "/documents/notes/plan"


@pytest.mark.slow
async def test_a_writer_does_not_learn_what_its_statement_ends_or_joins(keyed: KeyedClient) -> None:
    def statements(value: str) -> Any:
        return {"statements": [{"relation": relation, "object": value} for relation in ("address", "likes")]}

    await keyed.request("POST", "/users/ann/knowledge", keyed.keys["tenant"], json=statements("Harbour Road"))

    _, response = await keyed.request("POST", "/users/ann/knowledge", keyed.keys["write"], json=statements("x"))

    assert [(each["ended"], each["beside"], each.get("warning")) for each in response["statements"]] == [
        ([], [], None)
    ] * 2


@pytest.mark.slow
@pytest.mark.parametrize(
    ("right", "method", "path", "body"),
    [
        ("write", "PUT", "/sessions/s/visibility", {"visibility": "Private"}),
        ("write", "POST", "/sessions/s/messages", {"role": "user", "content": "x", "session": {"user_id": "bob"}}),
        ("write", "PUT", PLAN, {"value": {}, "user_id": "bob"}),
        ("forget", "DELETE", "/sessions/s/messages/m", None),
        ("forget", "DELETE", "/sessions/s?user_id=bob", None),
    ],
)
async def test_no_response_shows_memory_without_the_right_to_read(
    keyed: KeyedClient, right: Any, method: str, path: str, body: Any
) -> None:
    message = {"id": "m", "role": "user", "content": "secret", "session": {"user_id": "secret"}}
    await keyed.request("POST", "/sessions/s/messages", keyed.keys["tenant"], json=message)
    await keyed.request("PUT", PLAN, keyed.keys["tenant"], json={"value": {}, "user_id": "secret"})

    status, response = await keyed.request(
        method, path, keyed.keys[right], json=body, headers={"Prefer": "return=representation"}
    )

    assert status in {204, 409}
    assert "secret" not in str(response)


@pytest.mark.parametrize(
    ("before_s", "after_s", "status"),
    [(None, 0.001, 403), (None, 9e6, 403), (60, 59, 403), (60, 60, 204), (60, None, 204)],
)
async def test_an_earlier_expiry_needs_the_right_to_forget(
    keyed: KeyedClient, before_s: float | None, after_s: float | None, status: int
) -> None:
    writer = keyed.keys["write"]
    assert (await keyed.request("PUT", PLAN, writer, json={"value": {"n": 1}, "expires_in_s": before_s}))[0] == 204

    body = {"value": {"n": 2}, "expires_in_s": after_s}

    assert (await keyed.request("PUT", PLAN, writer, json=body))[0] == status
    assert (await keyed.request("PUT", PLAN, keyed.keys["tenant"], json=body))[0] == 204


async def test_a_touch_shortens_nothing_without_the_right_to_forget(keyed: KeyedClient) -> None:
    await keyed.request("PUT", PLAN, keyed.keys["write"], json={"value": {}, "expires_in_s": 60})
    touch = {"touch": {"namespace": ["notes"], "key": "plan", "expires_in_s": 0.001}}

    _, response = await keyed.request("POST", "/documents/batch", keyed.keys["write"], json={"ops": [touch]})

    assert response["results"][0]["problem"]["code"] == "forbidden"
