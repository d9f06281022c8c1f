"""Erasure reaches Redis, including its files on disk, even if Redis was down at the time."""

import random
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.drills.subjects import Subject
from tests.drills.test_forgetting import Node
from tests.redis_server import HAS_REDIS, NO_REDIS, RedisServer
from tests.server_process import ServerProcess, find_free_port

pytestmark = [pytest.mark.skipif(not HAS_REDIS, reason=f"NOT CHECKED: {NO_REDIS}"), pytest.mark.drill]

FORGOTTEN_S_MAX = 60.0
"""Redis is updated once it is reachable; its files are rewritten soon afterwards."""


class NodeWithRedis:
    """A node with a Redis that keeps an append-only file and snapshots."""

    def __init__(self, node: Node, redis: RedisServer) -> None:
        self.node = node
        self.redis = redis

    def has_in_memory(self, subject: Subject) -> bool:
        return any(subject.marker in str(entry) for entry in self.redis.contents().items())

    def has_on_disk(self, subject: Subject) -> bool:
        return bool(self.redis.files_with(subject.marker))

    def wait(self, holds: Callable[[], bool]) -> None:
        deadline_s = time.perf_counter() + FORGOTTEN_S_MAX
        while not holds():
            assert time.perf_counter() < deadline_s, self.node.request("GET", "/ready")
            self.node.server.leave_alone()

    def hear(self, *subjects: Subject) -> None:
        """Write the subjects' data, and wait until Redis has it in memory, in its append-only file and in a snapshot."""
        for subject in subjects:
            self.node.hear(subject)
        for subject in subjects:
            self.wait(lambda heard=subject: self.has_in_memory(heard))  # type: ignore[misc]
        assert all(subject.marker.encode() in self.redis.save_copy() for subject in subjects)
        assert {path.suffix for path in self.redis.files_with(subjects[0].marker)} >= {".rdb", ".aof"}


@pytest.fixture
def deployment(tmp_path: Path, free_port: int) -> Iterator[NodeWithRedis]:
    with (
        RedisServer(tmp_path / "redis", find_free_port(), appendonly=True, save="3600 1") as redis,
        ServerProcess(tmp_path, free_port, {"REDIS_URL": redis.url}) as server,
    ):
        yield NodeWithRedis(Node(server, tmp_path / "data"), redis)


@pytest.fixture
def doomed() -> Subject:
    return Subject("doomed", random.Random(3))


@pytest.fixture
def survivor() -> Subject:
    return Subject("kept", random.Random(4))


def test_a_deleted_session_is_neither_in_redis_nor_in_its_files(
    deployment: NodeWithRedis, doomed: Subject, survivor: Subject
) -> None:
    deployment.hear(doomed, survivor)

    deployment.node.request("DELETE", f"/sessions/{doomed.session_id}")
    assert not deployment.has_in_memory(doomed)
    deployment.wait(lambda: not deployment.has_on_disk(doomed))

    assert deployment.has_in_memory(survivor)
    assert deployment.has_on_disk(survivor)
    deployment.redis.kill()
    deployment.redis.start()
    assert not deployment.has_in_memory(doomed)


@pytest.mark.drill
def test_a_deleted_message_and_an_unpinned_fact_leave_redis_and_its_files(
    deployment: NodeWithRedis, survivor: Subject, doomed: Subject
) -> None:
    session = f"/sessions/{survivor.session_id}"
    deployment.node.hear(survivor)
    deployment.node.request("POST", f"{session}/messages", {"id": "secret", "role": "user", "content": doomed.marker})
    deployment.node.request("PUT", f"{session}/core-memory", {"id": "secret", "fact": f"a fact about {doomed.marker}"})
    deployment.wait(lambda: str(deployment.redis.contents()).count(doomed.marker) >= 2)
    deployment.redis.save_copy()

    deployment.node.request("DELETE", f"{session}/messages/secret")
    deployment.node.request("DELETE", f"{session}/core-memory/secret")
    assert not deployment.has_in_memory(doomed)
    deployment.wait(lambda: not deployment.has_on_disk(doomed))

    assert deployment.has_in_memory(survivor)


@pytest.mark.drill
def test_a_redis_that_was_away_forgets_when_it_is_back(
    deployment: NodeWithRedis, doomed: Subject, survivor: Subject
) -> None:
    deployment.hear(doomed, survivor)
    deployment.redis.kill()

    deployment.node.request("DELETE", f"/sessions/{doomed.session_id}")
    assert not deployment.node.finds(doomed)
    deployment.redis.start()

    deployment.wait(lambda: not deployment.has_in_memory(doomed) and not deployment.has_on_disk(doomed))
    assert deployment.has_in_memory(survivor)


@pytest.mark.drill
def test_a_redis_that_was_restored_to_before_the_deletion_forgets_again(
    deployment: NodeWithRedis, doomed: Subject, survivor: Subject
) -> None:
    deployment.hear(doomed, survivor)
    older = deployment.redis.save_copy()
    deployment.node.request("DELETE", f"/sessions/{doomed.session_id}")
    deployment.wait(lambda: not deployment.has_on_disk(doomed))

    deployment.redis.restore(older)

    deployment.wait(lambda: not deployment.has_in_memory(doomed) and not deployment.has_on_disk(doomed))
    deployment.wait(lambda: deployment.has_in_memory(survivor))
