"""A request for a key or for quotas never ignores a field that was meant as a restriction."""

import aiohttp
import pytest

from tests.api.auth.keyed import KeyedClient

NEW_KEY = {"name": "a test", "rights": ["operator"]}


@pytest.mark.parametrize(
    "field", ["user", "userId", "agent", "prefix", "tenant", "expires", "ttl", "days", "usr_id", "readOnly"]
)
async def test_a_restriction_under_a_wrong_name_makes_no_key(http: aiohttp.ClientSession, field: str) -> None:
    client = KeyedClient(http, {})

    status, problem = await client.request("POST", "/keys", json={**NEW_KEY, field: "x"})

    assert status == 400
    assert field in problem["detail"]
    assert await client.request("GET", "/keys") == (200, {"keys": []})


async def test_other_unknown_fields_are_ignored_and_listed(http: aiohttp.ClientSession) -> None:
    body = {**NEW_KEY, "description": "for the shop", "tenant": "default", "user": None}

    status, key = await KeyedClient(http, {}).request("POST", "/keys", json=body)

    assert (status, key["ignored_fields"]) == (200, ["description"])


async def test_a_rotation_refuses_to_narrow_a_key(http: aiohttp.ClientSession) -> None:
    client = KeyedClient(http, {})
    _, key = await client.request("POST", "/keys", json=NEW_KEY)

    status, _ = await client.request("POST", f"/keys/{key['id']}/rotate", key["key"], json={"rights": ["read"]})

    assert status == 400


@pytest.mark.parametrize("field", ["max_messages", "mesages"])
async def test_a_quota_under_a_wrong_name_makes_no_tenant(http: aiohttp.ClientSession, field: str) -> None:
    client = KeyedClient(http, {})

    assert (await client.request("PUT", "/tenants/acme", json={field: 10}))[0] == 400
    assert (await client.request("GET", "/tenants/acme"))[0] == 404


async def test_other_unknown_fields_of_quotas_are_ignored_and_listed(http: aiohttp.ClientSession) -> None:
    status, tenant = await KeyedClient(http, {}).request("PUT", "/tenants/acme", json={"messages": 10, "plan": "gold"})

    assert (status, tenant["limits"]["messages"], tenant["ignored_fields"]) == (200, 10, ["plan"])
