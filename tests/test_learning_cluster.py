"""Learning on three real nodes: whatever happens to the leader during a model call, each message gets its notes once."""

import asyncio
import re
import signal
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.cluster.checks import compute_node_digests, find_digest_differences
from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.held_calls import HeldCalls
from tests.cluster.http_requests import get_json
from tests.cluster.waiting import wait_until
from tests.deadlines import DEADLINE_S
from tests.fake_note_taker import FakeNoteTaker

pytestmark = [pytest.mark.timeout(600), pytest.mark.drill]

MESSAGES = 3
"""Of a session; each has two notes."""


class User:
    """Writes sessions, and knows which notes they must have."""

    def __init__(self, cluster: Cluster) -> None:
        self.expected: list[tuple[str, str, str]] = []
        """Session, message and text of each note."""
        self._cluster = cluster

    async def write_session(self, session_id: str) -> None:
        """Write messages that the model reads in one call. Their texts have the session's id."""
        messages = []
        for number in range(MESSAGES):
            liked, planned = f"I like {session_id} {number}", f"I plan {session_id} {number}"
            messages.append({"id": f"m{number}", "role": "user", "content": f"[likes] {liked} [other] {planned}"})
            self.expected += [(session_id, f"m{number}", f"Noted: {words}") for words in (liked, planned)]
        body = {"messages": messages, "session": {"user_id": "ann"}}
        await self._cluster.post_to_leader(f"/sessions/{session_id}/messages", body)

    async def read(self, node_id: int, path: str) -> dict[str, Any]:
        """Return a node's response, as soon as it gives one."""
        response = None

        async def is_answered() -> bool:
            nonlocal response
            response = await get_json(self._cluster.ports[node_id], path, timeout_s=DEADLINE_S)
            return response is not None

        await wait_until(is_answered, f"node {node_id} answers {path}", within_s=DEADLINE_S)
        assert response is not None
        return response

    async def list_notes(self, node_id: int) -> list[dict[str, Any]]:
        """Return all notes that a node has."""
        notes: list[dict[str, Any]] = (await self.read(node_id, "/users/ann/notes?history=true&limit=200"))["notes"]
        return notes

    async def wait_learned(self, node_ids: set[int]) -> None:
        """Wait until the leader of these nodes has the expected number of notes, and nothing left to read."""

        async def is_learned() -> bool:
            leader = await self._cluster.find_leader(node_ids)
            has_notes = len(await self.list_notes(leader)) >= len(self.expected)
            return has_notes and (await self.read(leader, "/learning"))["pending_messages"] == 0

        await wait_until(is_learned, "all messages are read", within_s=DEADLINE_S)

    async def check_notes(self) -> int:
        """Check that all nodes have each note once, and agree on ids and on today's tokens; return the tokens."""
        node_ids = set(self._cluster.ports)
        await self.wait_learned(node_ids)
        await self._cluster.wait_settled(node_ids)
        first, *others = [await self.list_notes(node_id) for node_id in node_ids]
        assert sorted((note["session_id"], note["message_id"], note["text"]) for note in first) == sorted(self.expected)
        assert others == [first, first]
        [tokens] = {(await self.read(node_id, "/learning"))["tokens_today"] for node_id in node_ids}
        return int(tokens)


@pytest.fixture
def model() -> Iterator[FakeNoteTaker]:
    with FakeNoteTaker() as model:
        yield model


@pytest.fixture
async def cluster(tmp_path: Path, model: FakeNoteTaker) -> AsyncIterator[Cluster]:
    plan = ClusterOptions(heartbeat_ms=100, election_ms=1000, has_network=True, environ=model.environment)
    async with Cluster.running(tmp_path, plan) as cluster:
        yield cluster


async def wait_for_calls(held: HeldCalls, count: int) -> None:
    async def are_made() -> bool:
        return len(held.prompts) >= count

    await wait_until(are_made, f"the model has got the batch {count} times", within_s=DEADLINE_S)


async def replace_leader_during_call(cluster: Cluster, model: FakeNoteTaker, user: User, fault: str) -> int:
    """Fail the leader while it waits for the model, and bring it back after its successor has recorded the notes.

    Return today's tokens as the successor has them before its own call is answered.
    """
    model.override = held = HeldCalls(fault)
    await user.write_session(fault)
    await wait_for_calls(held, 1)
    leader = await cluster.find_leader()
    others, calls = set(cluster.ports) - {leader}, len(held.prompts)
    if fault == "killed":
        await cluster.nodes[leader].kill_now()
    else:
        cluster.nodes[leader].signal(signal.SIGSTOP)
    if fault == "isolated":
        cluster.network.separate(leader, *others)
    await wait_for_calls(held, calls + 1)
    tokens = (await user.read(await cluster.find_leader(others), "/learning"))["tokens_today"]
    held.release()
    await user.wait_learned(others)
    assert len(set(held.prompts)) == 1

    async def has_stepped_down() -> bool:
        return (await user.read(leader, "/cluster"))["role"] != "Leader"

    if fault == "isolated":  # it finds the answer in its socket, and nobody tells it of the election
        cluster.nodes[leader].signal(signal.SIGCONT)
        await wait_until(has_stepped_down, f"node {leader} steps down", within_s=DEADLINE_S)
    await cluster.undo_faults()
    await cluster.wait_ready(cluster.ports)
    return int(tokens)


async def test_notes_are_recorded_once_and_tokens_survive_when_leaders_fail_during_calls(
    cluster: Cluster, model: FakeNoteTaker, tmp_path: Path
) -> None:
    user = User(cluster)
    await user.write_session("calm")
    tokens = await user.check_notes()
    assert tokens > 0

    for fault in ("killed", "paused", "isolated"):
        tokens_before = tokens
        tokens_after_election = await replace_leader_during_call(cluster, model, user, fault)
        tokens = await user.check_notes()

        assert tokens_before <= tokens_after_election < tokens, fault

    index = await cluster.wait_settled(cluster.ports)
    await cluster.stop_all()
    folders = {node_id: node.data for node_id, node in cluster.nodes.items()}
    assert find_digest_differences(await compute_node_digests(folders, tmp_path / "scratch", index=index)) == []


def rebuild_projections(cluster: Cluster) -> None:
    for node_id, node in cluster.nodes.items():
        environ = {**cluster.environ(node_id), "ENGRAM_DATA_DIR": str(node.data)}
        command = [sys.executable, "-m", "engram", "rebuild", "projections"]
        result = subprocess.run(command, cwd=node.data.parent, env=environ, capture_output=True, text=True, check=False)
        assert result.returncode == 0, result.stdout + result.stderr


async def test_neither_a_restart_nor_a_rebuild_calls_the_model(cluster: Cluster, model: FakeNoteTaker) -> None:
    user = User(cluster)
    await user.write_session("first")
    tokens = await user.check_notes()

    for step in ("restarted", "rebuilt"):
        await cluster.stop_all()
        model.requests.clear()
        if step == "rebuilt":
            await asyncio.to_thread(rebuild_projections, cluster)
        await cluster.undo_faults()
        await cluster.wait_ready(cluster.ports)

        assert await user.check_notes() == tokens
        # A user's sessions are read in order, so any call for an older message would precede that for this one.
        await user.write_session(step)
        tokens = await user.check_notes()
        assert {word for prompt in model.prompts for word in re.findall(r"\[likes\] I like (\w+)", prompt)} == {step}
