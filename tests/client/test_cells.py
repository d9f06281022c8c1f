"""Clients in front of two clusters: extra headers, and the log index of the other cluster."""

import asyncio
from collections.abc import Iterator
from typing import Any

import pytest

from engram_client import AsyncEngram, ConflictError, Engram, InvalidError
from engram_client.client_types import to_sync_client
from engram_client.http.log_position import LogPosition
from tests.cells.relay import Relay
from tests.server_process import ServerProcess, find_free_port


@pytest.fixture(scope="module")
def other_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path_factory.mktemp("other"), find_free_port()) as server:
        yield server


@pytest.fixture
def relay(node: ServerProcess, other_node: ServerProcess) -> Iterator[Relay]:
    with Relay({"a": node.port, "b": other_node.port}) as relay:
        yield relay


@pytest.mark.node
async def test_headers_choose_the_cell_in_both_clients(relay: Relay, session_id: str) -> None:
    async with AsyncEngram(relay.url, headers={"X-Cell": "b"}) as engram:
        await engram.session(session_id).add("In b.")
        twin = to_sync_client(engram, engram)

    with twin, Engram(relay.url, headers={"X-Cell": "a"}) as other:
        counts = await asyncio.to_thread(
            lambda: [len(list(each.sessions(prefix=session_id))) for each in (twin, other)]
        )
    assert counts == [1, 0]


@pytest.fixture
def rerouted(relay: Relay, session_id: str) -> Iterator[Engram]:
    """Return a client that has written to one cluster, and now reaches another with a shorter log."""
    with Engram(relay.url, headers={"X-Cell": "a"}, timeout_s=3) as engram:
        for number in range(20):
            engram.session(session_id).add(f"Message {number}")
        relay.ports["a"] = relay.ports["b"]
        yield engram


@pytest.mark.node
def test_another_clusters_index_is_refused_once_without_a_retry(
    rerouted: Engram, relay: Relay, session_id: str
) -> None:
    requests: list[str] = []
    relay.before = requests.append

    with pytest.raises(ConflictError, match="one client for each cluster") as raised:
        list(rerouted.sessions())

    assert (raised.value.code, len(requests)) == ("foreign_index", 1)
    assert list(rerouted.sessions(prefix=session_id)) == []


@pytest.mark.node
def test_a_write_to_the_other_cluster_replaces_the_index(rerouted: Engram, session_id: str) -> None:
    rerouted.session(session_id).pin("A fact.")

    assert [fact.fact for fact in rerouted.session(session_id).facts()] == ["A fact."]


@pytest.mark.parametrize(
    ("seen", "reported", "is_write", "expected"),
    [
        pytest.param((9, "a"), (5, "a"), True, (9, "a"), id="a late answer"),
        pytest.param((9, "a"), (5, "b"), False, (9, "a"), id="a follower of the grown cluster that lags"),
        pytest.param((9, "a"), (9, "b"), False, (9, "b"), id="the grown cluster"),
        pytest.param((9, "a"), (5, "b"), True, (5, "b"), id="a write after a restore"),
        pytest.param((9, "a"), (12, ""), True, (12, "a"), id="an older node"),
        pytest.param((9, "a"), (5, ""), True, (9, "a"), id="a late answer of an older node"),
        pytest.param((9, ""), (5, "a"), True, (9, ""), id="a late answer of the first upgraded node"),
    ],
)
def test_position_follows_the_responses(seen: Any, reported: Any, expected: Any, *, is_write: bool) -> None:
    assert LogPosition(*seen).advance_to(LogPosition(*reported), is_write=is_write) == expected


@pytest.mark.parametrize(
    ("headers", "problem"),
    [
        ({"X Cell": "secret"}, "a name that no header can have"),
        ({"X-Cell": "secret\r\nHost: x"}, "'X-Cell' takes printable ASCII"),
        ({"X-Cell": 7}, "'X-Cell' takes printable ASCII"),
        ({"authorization": "Bearer secret"}, "the client sets itself"),
        ({"Idempotency-Key": "secret"}, "the client sets itself"),
        (["X-Cell: secret"], "it takes a dict"),
    ],
)
def test_a_header_that_cannot_be_sent_is_refused_without_its_value(headers: Any, problem: str) -> None:
    with pytest.raises(InvalidError, match=problem) as raised:
        Engram("http://127.0.0.1:1", key="key", headers=headers)

    assert "secret" not in str(raised.value)
