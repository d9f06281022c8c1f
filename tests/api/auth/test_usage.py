"""`GET /usage`: what counts, and who may see it."""

from typing import Any

import pytest

from tests.api.auth.keyed import KeyedClient
from tests.api.auth.test_tenants import removal
from tests.api.node import Node

HELLO = {"role": "user", "content": "hello"}


async def read_totals(keyed: KeyedClient, key: str, **sent: Any) -> tuple[int, int]:
    status, usage = await keyed.request("GET", "/usage", key, **sent)
    assert status == 200
    return sum(step["writes"] for step in usage["steps"]), sum(step["recalls"] for step in usage["steps"])


@pytest.mark.slow
async def test_stored_items_and_answered_recalls_count(keyed: KeyedClient) -> None:
    key = keyed.keys["tenant"]
    statements = {"statements": [{"relation": "owns", "object": "a boat"}]}
    for method, path, body in (
        ("POST", "/sessions/s/messages", {"messages": [HELLO, HELLO], "session": {"user_id": "ann"}}),
        ("PUT", "/users/ann/core-memory", {"fact": "Sails."}),
        ("POST", "/users/ann/knowledge", statements),
        ("PUT", "/documents/notes/boat", {"value": {"name": "Ida"}}),
        ("GET", "/sessions/s/context", None),
        ("POST", "/search", {"query": "boat", "user_id": "ann"}),
    ):
        assert (await keyed.request(method, path, key, json=body))[0] < 300, path

    assert await read_totals(keyed, key) == (5, 2)


async def test_retries_refusals_deletions_and_the_console_do_not_count(keyed: KeyedClient) -> None:
    key = keyed.keys["tenant"]
    for content in ("hello", "hello", "another text with the same id"):
        await keyed.request("POST", "/sessions/s/messages", key, json={"role": "user", "content": content, "id": "m"})
    in_browser = {"Sec-Fetch-Site": "same-origin"}
    assert (await keyed.request("GET", "/sessions/s/context", key, headers=in_browser))[0] == 200
    assert (await keyed.request("DELETE", "/sessions/s/messages/m", key))[0] == 204

    assert await read_totals(keyed, key) == (1, 0)


@pytest.mark.slow
async def test_a_tenant_sees_neither_another_nor_a_deleted_one_of_its_name(keyed: KeyedClient, node: Node) -> None:
    operator, in_acme = keyed.keys["operator"], {"Engram-Tenant": "acme"}
    await keyed.request("PUT", "/tenants/acme", operator)
    await keyed.request("POST", "/sessions/s/messages", operator, json=HELLO, headers=in_acme)
    await keyed.request("GET", "/sessions/s/context", operator, headers=in_acme)
    await keyed.request("PUT", "/tenants/acme", operator, json={"messages": 5})
    assert await read_totals(keyed, operator, headers=in_acme) == (1, 1)
    assert await read_totals(keyed, keyed.keys["tenant"]) == (0, 0)

    await keyed.request("DELETE", "/tenants/acme", operator)
    await removal(node).delete_sessions("acme")
    await node.wait_erased(node.store.applied_index)
    await keyed.request("PUT", "/tenants/acme", operator)

    assert await read_totals(keyed, operator, headers=in_acme) == (0, 0)


async def test_a_key_of_one_user_sees_no_usage(keyed: KeyedClient) -> None:
    _, created = await keyed.create_key(keyed.keys["tenant"], rights=["read", "write", "forget"], user_id="ann")

    assert (await keyed.request("GET", "/usage", created["key"]))[0] == 403


async def test_each_period_has_its_steps_and_another_is_refused(keyed: KeyedClient) -> None:
    key, periods = keyed.keys["tenant"], ("hour", "day", "month", "year")

    *found, (status, problem) = [await keyed.request("GET", f"/usage?period={name}", key) for name in periods]

    assert [(usage["step_s"], len(usage["steps"])) for _, usage in found] == [(60, 60), (3600, 24), (86400, 30)]
    assert status == 400
    assert "year" in problem["detail"]
