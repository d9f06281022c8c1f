"""Cluster administration over HTTP, and reads that need more than what this node has."""

from typing import Any

import pytest
from aiohttp import ClientSession

from engram.api.handler_services import DependencyStatus
from engram.api.handlers.cluster import check_address
from engram.errors import (
    CatchUpError,
    ConflictError,
    EngramError,
    InvalidError,
    NoLeaderError,
    NotReadyError,
    TimedOutError,
    TransferError,
)
from engram.events import SessionCreated, encode
from engram.log.election_history import Election
from engram.log.status import StateDigest
from engram.projections.maintenance.periodic_digests import Digests
from tests.api.fake_cluster import FakeCluster
from tests.api.node import Node


async def test_the_cluster_view_is_that_of_this_node(cluster: FakeCluster, http: ClientSession, node: Node) -> None:
    node.digests = Digests(1, {"messages": "ab12"})
    cluster.refusals = {9: "it has another cluster id", 4: "its disk is another"}
    await http.post("/sessions/s1/messages", json={"role": "user", "content": "hello"})

    response = await http.get("/cluster")

    view = await response.json()
    assert (response.status, response.headers["Engram-Index"]) == (200, "1")
    members = view.pop("members")
    assert view == {
        "digests": {"index": 1, "models": {"messages": "ab12"}},
        "node_id": 1,
        "cluster_id": "c1",
        "role": "Leader",
        "leader_id": 1,
        "term": 3,
        "commit_index": 7,
        "last_log_index": 8,
        "last_applied_index": 1,
        "base_index": 1,
        "is_joint": False,
        "refusals": [
            {"node_id": 4, "reason": "its disk is another"},
            {"node_id": 9, "reason": "it has another cluster id"},
        ],
        "trouble": None,
        "elections": [],
    }
    assert [member["id"] for member in members] == [1, 2, 3, 4]
    assert members[1] == {
        "id": 2,
        "addr": "node-2:9001",
        "http_addr": "127.0.0.1:3002",
        "voter": True,
        "last_log_index": 7,
        "active": True,
        "state": "replicate",
        "away": None,
        "digest_index": None,
        "agrees": None,
    }
    assert (members[3]["http_addr"], members[3]["voter"]) == (None, False)


async def test_the_cluster_view_has_elections_and_digest_agreement(
    cluster: FakeCluster, http: ClientSession, node: Node
) -> None:
    node.digests = Digests(5, {"messages": "ab12"})
    cluster.elections = [Election(1, 3, 1_700_000_000_000), Election(2, 1, 1_700_000_060_000)]
    cluster.folded = {
        2: StateDigest(5, node.digests.combined_digest()),
        3: StateDigest(5, "another"),
        4: StateDigest(4, "of another index"),
    }

    view = await (await http.get("/cluster")).json()

    assert view["elections"] == [
        {"term": 2, "leader_id": 1, "at": "2023-11-14T22:14:20.000Z"},
        {"term": 1, "leader_id": 3, "at": "2023-11-14T22:13:20.000Z"},
    ]
    assert [(member["digest_index"], member["agrees"]) for member in view["members"]] == [
        (5, True), (5, True), (5, False), (4, None),
    ]  # fmt: skip


async def test_leader_only_fields_are_null_on_a_follower(cluster: FakeCluster, http: ClientSession) -> None:
    cluster.leader_id = 2

    view = await (await http.get("/cluster", allow_redirects=False)).json()

    assert (view["role"], view["leader_id"]) == ("Follower", 2)
    assert {member["last_log_index"] for member in view["members"]} == {None}


async def test_a_node_without_a_cluster_has_no_members_and_no_leader(cluster: FakeCluster, http: ClientSession) -> None:
    cluster.cluster_id, cluster.leader_id = "", 0

    view = await (await http.get("/cluster")).json()

    assert (view["cluster_id"], view["leader_id"], view["members"]) == (None, None, [])


async def test_the_cluster_is_formed_by_whichever_node_is_asked(cluster: FakeCluster, http: ClientSession) -> None:
    for leader_id, cluster_id in ((0, ""), (1, "c1"), (2, "c1")):
        cluster.leader_id, cluster.cluster_id = leader_id, cluster_id
        response = await http.post("/cluster/init", allow_redirects=False)
        assert (response.status, (await response.json())["node_id"]) == (200, 1)

    assert cluster.done == [("initialize",)] * 3


async def test_an_add_learner_error_does_not_reveal_what_listens_at_the_address(
    cluster: FakeCluster, http: ClientSession, caplog: pytest.LogCaptureFixture
) -> None:
    reason = "node 4 does not answer at 127.0.0.1:1: Trying to connect an http1.x server"
    cluster.refuse_with = NotReadyError(reason)

    response = await http.post("/cluster/add-learner", json={"node_id": 4, "addr": "127.0.0.1:1"})

    assert response.status == 503
    assert "node 4 does not answer at 127.0.0.1:1" in await response.text()
    assert "http1" not in await response.text()
    assert [vars(record)["error"] for record in caplog.records] == [reason]


ADDRESSES = ["node-4:9001", "10.0.0.4:1", "[fd00::4]:65535", "a_b.example:9001"]


@pytest.mark.parametrize("address", ADDRESSES)
async def test_a_learner_is_added_at_any_address(cluster: FakeCluster, http: ClientSession, address: str) -> None:
    for body in (
        {"node_id": 4, "addr": address},
        {"node_id": 4, "addr": address, "http_addr": None, "whatever": 1},
        {"node_id": 4, "addr": address, "http_addr": address},
    ):
        response = await http.post("/cluster/add-learner", json=body)
        assert (response.status, (await response.json())["leader_id"]) == (200, 1)

    assert cluster.done == [
        ("add_learner", 4, address, None),
        ("add_learner", 4, address, None),
        ("add_learner", 4, address, address),
    ]


@pytest.mark.parametrize(
    ("body", "done"),
    [
        ({"members": [1, 2, 3]}, ([1, 2, 3], False, [])),
        ({"members": [4, 1], "retain": True, "unknown": {}}, ([4, 1], True, [])),
        ({"members": [1, 2, 3], "remove": [4, 17]}, ([1, 2, 3], False, [4, 17])),
    ],
)
async def test_the_voters_are_set(
    cluster: FakeCluster, http: ClientSession, body: dict[str, Any], done: tuple[object, ...]
) -> None:
    response = await http.post("/cluster/change-membership", json=body)

    assert (response.status, (await response.json())["is_joint"]) == (200, False)
    assert cluster.done == [("change_membership", *done)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("body", "expected_target", "leader_id"),
    [(None, None, 2), ({}, None, 2), ({"node_id": None}, None, 2), ({"node_id": 3}, 3, 3)],
)
async def test_leadership_is_handed_over(
    cluster: FakeCluster, http: ClientSession, body: object, expected_target: int | None, leader_id: int
) -> None:
    sent = {} if body is None else {"json": body}
    response = await http.post("/cluster/transfer-leadership", **sent)  # type: ignore[arg-type]

    assert (response.status, await response.json()) == (200, {"leader_id": leader_id})
    assert cluster.done == [("transfer_leadership", expected_target)]


async def test_a_snapshot_returns_the_new_base_index(cluster: FakeCluster, http: ClientSession) -> None:
    response = await http.post("/cluster/snapshot")

    assert (response.status, await response.json()) == (200, {"base_index": 7})
    assert cluster.done == [("snapshot",)]


REFUSALS: list[tuple[str, EngramError, int, str | None]] = [
    ("init", ConflictError("node 2 belongs to cluster c9", code="already_clustered"), 409, None),
    ("init", NotReadyError("node 2 at node-2:9001 cannot be reached"), 503, "1"),
    ("add-learner", CatchUpError("node 4 is a learner and has 70 of 100 entries"), 504, None),
    ("add-learner", ConflictError("node 4 is a member at node-4:9001", code="member_conflict"), 409, None),
    ("add-learner", ConflictError("node 5 is being added", code="membership_change_pending"), 409, None),
    ("change-membership", ConflictError("node 5 is being added", code="membership_change_pending"), 409, None),
    ("change-membership", InvalidError("node 3 is no member any more"), 400, None),
    ("change-membership", TimedOutError("not committed within 5 s"), 504, None),
    ("transfer-leadership", TransferError("node 2 did not take over within 0.3 s"), 503, "1"),
    ("snapshot", NoLeaderError("leadership was lost"), 503, "1"),
]
BODIES = {"add-learner": {"node_id": 4, "addr": "node-4:9001"}, "change-membership": {"members": [1, 2]}}


@pytest.mark.parametrize(("route", "error", "status", "retry_after"), REFUSALS)
async def test_a_cluster_error_is_returned_with_its_reason(
    cluster: FakeCluster, http: ClientSession, route: str, error: EngramError, status: int, retry_after: str | None
) -> None:
    cluster.refuse_with = error

    response = await http.post(f"/cluster/{route}", json=BODIES.get(route, {}))

    problem = await response.json()
    assert (response.status, problem["code"], problem["detail"]) == (status, error.code, str(error))
    assert response.headers.get("Retry-After") == retry_after


LINEARIZABLE = [{"params": {"consistency": "linearizable"}}, {"headers": {"Engram-Consistency": "linearizable"}}]


@pytest.mark.slow
@pytest.mark.parametrize("how", LINEARIZABLE)
@pytest.mark.usefixtures("impatient")
async def test_a_linearizable_read_waits_for_the_leaders_read_index(
    cluster: FakeCluster, http: ClientSession, node: Node, how: dict[str, Any]
) -> None:
    cluster.leader_id, cluster.readable_at = 2, 1

    early = await http.get("/sessions/s1", **how)
    node.log.propose(encode([SessionCreated(session_id="s1", at_ms=1)]))
    later = await http.get("/sessions/s1", **how)

    assert (early.status, (await early.json())["code"], early.headers["Retry-After"]) == (503, "not_ready", "1")
    assert (later.status, later.headers["Engram-Index"]) == (200, "1")
    assert cluster.done == [("read_index",)] * 2


async def test_a_linearizable_search_asks_the_leader_too(cluster: FakeCluster, http: ClientSession) -> None:
    cluster.leader_id = 2
    response = await http.post(
        "/sessions/s1/search?consistency=linearizable", json={"query": "tea", "top_k": 1}, allow_redirects=False
    )

    assert (response.status, cluster.done) == (200, [("read_index",)])


async def test_a_linearizable_read_needs_a_leader_and_a_local_one_does_not(
    cluster: FakeCluster, http: ClientSession
) -> None:
    cluster.leader_id, cluster.refuse_with = 0, NoLeaderError("an election is under way")

    linearizable = await http.get("/sessions", params={"consistency": "linearizable"})
    local = await http.get("/sessions", params={"consistency": "local"})

    assert (linearizable.status, linearizable.headers["Retry-After"]) == (503, "1")
    assert (await linearizable.json())["code"] == "no_leader"
    assert local.status == 200


@pytest.mark.slow
@pytest.mark.usefixtures("impatient")
async def test_a_lagging_node_reports_the_requested_and_applied_index(
    cluster: FakeCluster, http: ClientSession, node: Node
) -> None:
    cluster.leader_id = 2
    for number in range(3):
        node.log.propose(encode([SessionCreated(session_id=f"s{number}", at_ms=1)]))

    response = await http.get("/sessions", params={"min_index": "5"})

    assert (response.status, response.headers["Retry-After"], response.headers["Engram-Index"]) == (503, "1", "3")
    assert (await response.json())["detail"] == "entry 5 was not applied here within 0.2 s; entry 3 was"


@pytest.mark.slow
@pytest.mark.usefixtures("impatient")
async def test_min_index_wins_over_an_older_index_of_the_leader(
    cluster: FakeCluster, http: ClientSession, node: Node
) -> None:
    cluster.readable_at = 1
    node.log.propose(encode([SessionCreated(session_id="s1", at_ms=1)]))

    response = await http.get("/sessions", params={"min_index": "2", "consistency": "linearizable"})

    assert response.status == 503


async def test_a_balancer_can_ask_for_the_leader(cluster: FakeCluster, http: ClientSession) -> None:
    assert (await http.get("/ready?role=leader")).status == 200

    cluster.leader_id = 2
    response = await http.get("/ready?role=leader")

    assert (response.status, (await response.json())["detail"]) == (503, "not ready: role")
    assert (await http.get("/ready")).status == 200
    assert (await http.get("/ready?role=follower")).status == 400


async def test_an_orchestrator_can_ask_whether_a_node_waits_only_for_others(node: Node, http: ClientSession) -> None:
    node.dependencies = [DependencyStatus("leader", ready=False, detail="none")]
    assert (await http.get("/ready")).status == 503

    response = await http.get("/ready?waiting=true")
    assert (response.status, (await response.json())["status"]) == (200, "waiting")

    node.dependencies.append(DependencyStatus("projections", ready=False, detail="9 entries behind"))
    assert (await http.get("/ready?waiting=true")).status == 503


GOOD = ["node-4:9001", "10.0.0.4:1", "[::1]:65535", "[fd00::192.0.2.1]:9001", "a_b.example:09001"]

BAD = {
    "": "it takes host:port",
    "node-4": "it takes host:port",
    ":9001": "it takes host:port",
    "node-4:": "it takes host:port",
    "node-4:http": "it takes host:port",
    "node-4:90011111": "it takes host:port",
    "node 4:9001": "it takes host:port",
    "http://node-4:9001": "it takes host:port",
    "me@node-4:9001": "it takes host:port",
    "node-4/path:9001": "it takes host:port",
    "node-4:9001\n": "it takes host:port",
    "::1:9001": "it takes host:port, an IPv6 host in brackets",
    "[::1::]:9001": "it takes host:port, an IPv6 host in brackets",
    "[node-4]:9001": "it takes host:port",
    "nöde:9001": "it takes host:port",
    "node-4:٣": "it takes host:port",
    f"{'a' * 254}:9001": "it takes host:port",
    "node-4:0": "its port must be from 1 to 65535",
    "node-4:65536": "its port must be from 1 to 65535",
    "0.0.0.0:9001": "which other nodes cannot reach",
    "[::]:9001": "which other nodes cannot reach",
}


@pytest.mark.parametrize("text", GOOD)
def test_a_valid_member_address_is_kept_unchanged(text: str) -> None:
    assert check_address("addr", text) == text


@pytest.mark.parametrize(("text", "takes"), BAD.items())
def test_an_invalid_or_unreachable_member_address_is_refused(text: str, takes: str) -> None:
    with pytest.raises(InvalidError) as refused:
        check_address("addr", text)

    assert str(refused.value).startswith("addr is '")
    assert takes in str(refused.value)
    assert len(str(refused.value)) < 200
