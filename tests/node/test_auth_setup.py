"""What a node says at its start of who may reach it."""

import asyncio
from dataclasses import replace
from pathlib import Path

import pytest

from engram.api.auth.key_format import generate_key
from engram.events import KeyMade
from engram.node import auth_setup as admission_module
from engram.node.auth_setup import AuthSetup, find_own_machine
from engram.node.storage import open_node_storage
from engram.observability.metrics import Metrics
from engram.settings.catalog import RaftTls
from engram.settings.config import Config
from engram.util.addresses import Address
from engram.util.clock import SystemClock
from tests.api.fake_cluster import FakeCluster
from tests.log.nodes import until
from tests.server_process import find_free_port

KEY = {"ENGRAM_OPERATOR_KEY": "k" * 32}
OPEN, CLOSED = Address("10.0.0.1", 9001), Address("127.0.0.1", 9001)


@pytest.mark.parametrize(
    ("environ", "bind", "tls", "is_warned"),
    [
        (KEY, OPEN, "off", True),
        (KEY, OPEN, "both", True),
        (KEY, OPEN, "required", False),
        (KEY, CLOSED, "off", False),
        ({}, OPEN, "off", False),
    ],
)
async def test_exposed_raft_port_with_keys_logs_a_warning(
    environ: dict[str, str],
    bind: Address,
    tls: RaftTls,
    tmp_path: Path,
    caplog: pytest.LogCaptureFixture,
    *,
    is_warned: bool,
) -> None:
    settings = {"NODE_ID": "1", "RAFT_ADDR": f"127.0.0.1:{find_free_port()}", "ENGRAM_DATA_DIR": str(tmp_path / "data")}
    config = Config.from_env({**settings, **environ})
    clock = SystemClock()
    async with open_node_storage(config, clock=clock, metrics=Metrics(version="0")) as storage:
        changed_config = replace(config, raft_bind=bind, raft_tls=tls)
        auth = await asyncio.to_thread(AuthSetup, changed_config, storage, clock, clock)
        async with asyncio.TaskGroup() as group:
            running = group.create_task(auth.run())
            for _ in range(5):
                await asyncio.sleep(0)
            running.cancel()

    warnings = [record.getMessage() for record in caplog.records if record.name == "engram.node.auth_setup"]
    assert [message.startswith("requests need keys, but whoever reaches RAFT_ADDR") for message in warnings] == [
        True
    ] * is_warned


async def handle_client_request(_: bytes) -> bytes:
    raise AssertionError("what a node tells of keys is no client's request")


@pytest.mark.parametrize("role", ["leader", "follower"])
async def test_key_use_is_recorded_once_a_day_from_any_node(
    role: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(admission_module, "KEY_USAGE_INTERVAL_S", 0.001)
    config, clock = Config.from_env({"ENGRAM_DATA_DIR": str(tmp_path / "data")}), SystemClock()
    async with open_node_storage(config, clock=clock, metrics=Metrics(version="0")) as storage:
        leading = await asyncio.to_thread(AuthSetup, config, storage, clock, clock)
        cluster = FakeCluster()
        cluster.leader_id, cluster.leader = 2, leading.wrap_peer_handler(handle_client_request)
        following = await asyncio.to_thread(AuthSetup, config, replace(storage, cluster=cluster), clock, clock)
        text, credential = generate_key()
        key_event = KeyMade(session_id="", at_ms=clock.now_ms(), name="a key", rights=["read"], **credential._asdict())
        await storage.recorder.record([key_event])
        one, keys = leading if role == "leader" else following, storage.store.keyring.keys

        async with asyncio.TaskGroup() as group:
            running = group.create_task(one.run())
            assert one.authenticator.authenticate_cached({"X-API-Key": text}).is_authenticated
            await until(lambda: keys[credential.key_id].used_at_ms > 0)
            noted = storage.store.applied_index
            assert one.authenticator.authenticate_cached({"X-API-Key": text}).is_authenticated
            assert not one.authenticator.pop_used_keys()
            running.cancel()

    assert noted == index_after(keys[credential.key_id].made_index)


def index_after(index: int) -> int:
    """Return the entry after the one that made a key."""
    return index + 1


@pytest.mark.parametrize(("host", "is_local"), [("127.0.0.1", True), ("[::1]", True), ("0.0.0.0", False), ("", False)])
def test_only_a_port_that_is_published_on_loopback_opens_a_container(host: str, *, is_local: bool) -> None:
    config = Config.from_env({"ENGRAM_PUBLISHED_HOST": host})

    assert find_own_machine(config).is_published_locally == is_local


def test_the_addresses_that_a_node_listens_on_are_its_own() -> None:
    tls = {"ENGRAM_TLS_ADDR": "[2001:DB8:0::1]:3443", "ENGRAM_TLS_CERT": "tls.crt", "ENGRAM_TLS_KEY": "tls.key"}
    config = Config.from_env({"ENGRAM_BIND_ADDR": "192.0.2.1:3000", **tls})

    assert find_own_machine(config).bound_addresses == {"192.0.2.1", "2001:db8::1"}
