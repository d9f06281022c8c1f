"""Tenants over HTTP: listed, and deleted with all that they have."""

import aiohttp
import pytest

from engram.api.auth import authenticator
from engram.api.auth.authenticator import Authenticator
from engram.events import DUTIES_LEVEL, KEYS_LEVEL, LIMITS_LEVEL
from engram.recorder import Recorder
from engram.workers.tenant_removal import TenantRemoval
from tests.api.auth.keyed import Keyed
from tests.api.fake_cluster import FakeCluster
from tests.api.node import Node, StoppedClock


def removal(node: Node) -> TenantRemoval:
    recorder = Recorder(node.log, node.projector, StoppedClock(), last_at_ms=lambda: 0, timeout_s=5)
    return TenantRemoval(node.store, recorder)


async def test_tenants_are_listed_in_order_of_their_making(keyed: Keyed) -> None:
    operator = keyed.keys["operator"]
    for name in ("zeta", "acme", "beta"):
        await keyed.ask("PUT", f"/tenants/{name}", operator)
    await keyed.ask("PUT", "/tenants/default", operator, json={"messages": 9})

    _, first = await keyed.ask("GET", "/tenants?limit=2", operator)
    _, second = await keyed.ask("GET", f"/tenants?limit=2&cursor={first['next_cursor']}", operator)

    names = [[tenant["name"] for tenant in page["tenants"]] for page in (first, second)]
    assert names == [["default", "zeta"], ["acme", "beta"]]
    assert second["next_cursor"] is None
    assert (await keyed.ask("GET", "/tenants", keyed.keys["tenant"]))[0] == 403


async def test_a_deleted_tenant_is_closed_at_once_and_gone_when_nothing_is_left(keyed: Keyed, node: Node) -> None:
    operator = keyed.keys["operator"]
    await keyed.ask("PUT", "/tenants/acme", operator, json={"messages": 5})
    _, made = await keyed.make(operator, rights=["tenant"], tenant="acme")
    for session_id in ("s1", "s2"):
        await keyed.ask("POST", "/sessions", made["key"], json={"session_id": session_id})

    status, deleted = await keyed.ask("DELETE", "/tenants/acme", operator)

    assert (status, deleted["deleted"], deleted["sessions"], deleted["keys"]) == (202, True, 2, 0)
    assert (await keyed.ask("GET", "/sessions", made["key"]))[0] == 401
    in_acme = {"headers": {"Engram-Tenant": "acme"}}
    assert (await keyed.ask("GET", "/sessions", operator, **in_acme))[1]["code"] == "tenant_not_found"
    assert (await keyed.ask("PUT", "/tenants/acme", operator))[1]["code"] == "tenant_deleted"
    assert (await keyed.ask("GET", "/tenants/acme", operator))[1] == deleted
    assert (await keyed.ask("DELETE", "/tenants/acme", operator)) == (202, deleted)

    assert removal(node).waiting() == ["acme"]
    await removal(node).remove("acme")
    await node.wait_erased(node.store.applied_index)

    assert removal(node).waiting() == []
    assert (await keyed.ask("GET", "/tenants/acme", operator))[0] == 404
    assert [each["name"] for each in (await keyed.ask("GET", "/tenants", operator))[1]["tenants"]] == ["default"]
    _, again = await keyed.ask("PUT", "/tenants/acme", operator)
    assert (again["sessions"], again["limits"]["messages"], again["deleted"]) == (0, None, False)
    assert (await keyed.ask("GET", "/keys", operator, **in_acme))[1] == {"keys": []}


@pytest.mark.parametrize(("name", "status"), [("default", 400), ("nobody", 404)])
async def test_what_cannot_be_deleted_says_why(keyed: Keyed, name: str, status: int) -> None:
    answer = await keyed.ask("DELETE", f"/tenants/{name}", keyed.keys["operator"])

    assert answer[0] == status
    assert repr(name) in answer[1]["detail"]


async def test_metrics_tell_what_the_largest_tenants_have_and_ask(
    keyed: Keyed, node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(authenticator, "SHOWN_MAX", 2)
    operator = keyed.keys["operator"]
    for name, messages in (("small", 1), ("acme", 2), ("tiny", 1)):
        await keyed.ask("PUT", f"/tenants/{name}", operator)
        for number in range(messages):
            said = {"id": f"m{number}", "role": "user", "content": "té"}
            headers = {"Engram-Tenant": name}
            await keyed.ask("POST", "/sessions/s/messages", operator, json=said, headers=headers)
    await keyed.ask("PUT", "/tenants/last", operator)  # who is largest is looked up when tenants change
    await keyed.ask("GET", "/sessions", operator, headers={"Engram-Tenant": "acme"})

    async with keyed.http.get("/metrics", headers={"Authorization": f"Bearer {operator}"}) as answer:
        told = await answer.text()
    assert 'engram_tenant_requests_total{tenant="acme"}' in told
    assert 'engram_tenant_requests_total{tenant="other"}' in told
    assert "tiny" not in told
    assert Authenticator(lambda: node.store.keyring).sizes() == {"acme": (2, 6), "small": (1, 3), "other": (1, 3)}


async def test_members_that_do_not_know_limits_yet_are_upgraded_first(
    cluster: FakeCluster, http: aiohttp.ClientSession
) -> None:
    asking = Keyed(http, {})
    cluster.levels = {2: KEYS_LEVEL, 3: LIMITS_LEVEL}
    assert (await asking.ask("PUT", "/tenants/acme"))[0] == 200

    for method, limits in (("PUT", {"messages": 1}), ("DELETE", None)):
        status, problem = await asking.ask(method, "/tenants/acme", json=limits)
        assert (status, problem["code"]) == (409, "nodes_too_old")
        assert "node 2 has" in problem["detail"]

    cluster.levels[2] = LIMITS_LEVEL
    assert (await asking.ask("PUT", "/tenants/acme", json={"messages": 1}))[0] == 200


async def test_members_that_do_not_know_a_right_yet_are_upgraded_first(
    cluster: FakeCluster, http: aiohttp.ClientSession
) -> None:
    asking = Keyed(http, {})
    cluster.levels = {2: LIMITS_LEVEL}
    _, admin = await asking.make(None, rights=["operator"])

    status, problem = await asking.make(admin["key"], rights=["metrics"])
    assert (status, problem["code"]) == (409, "nodes_too_old")

    cluster.levels[2] = DUTIES_LEVEL
    assert (await asking.make(admin["key"], rights=["metrics"]))[0] == 200
