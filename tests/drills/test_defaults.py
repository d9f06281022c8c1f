"""Failover and forgetting in a cluster as it is shipped: the recall model ranks, frontends serve, and clients have a key."""

import asyncio
import json
from collections.abc import AsyncIterator
from itertools import count
from pathlib import Path

import pytest

from benchmarks.measurement.http_connection import HttpResponse
from engram.inference.pretrained.sentence_model import MINILM_NAME
from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.http_requests import format_response, get_header, send_request
from tests.cluster.waiting import deadline, pause, wait_until
from tests.deadlines import DEADLINE_S, EMBEDDED_S_MAX
from tests.default_node import HISTORY, prepare_default_environ
from tests.drills.test_forgetting_cluster import wait_for_marker
from tests.test_recall_model_node import FACT, QUESTION, find_on_disk, get_models, list_vectors

pytestmark = [pytest.mark.drill, pytest.mark.timeout(600), pytest.mark.linux("frontends run only there")]

MARKER = "9f3c71e0b5d8426aa1c4e7f20d6b8953"


@pytest.fixture
def options(tmp_path: Path) -> ClusterOptions:
    return ClusterOptions(mode="keys", environ=prepare_default_environ(tmp_path, frontends=1))


@pytest.fixture
async def cluster(tmp_path: Path, options: ClusterOptions) -> AsyncIterator[Cluster]:
    """Ann has a history, with its vectors."""
    async with Cluster.running(tmp_path, options) as cluster:
        messages = [{"id": f"m{number}", **message} for number, message in enumerate(HISTORY)]
        await send(cluster, 1, "POST", "/sessions/past/messages", {"messages": messages, "session": {"user_id": "ann"}})
        await wait_for_vectors(cluster, len(HISTORY))
        await wait_for_frontends(cluster)
        yield cluster


async def send(cluster: Cluster, node_id: int, method: str, path: str, body: object = None) -> HttpResponse:
    """Send a request with the clients' key, and repeat it during an election."""
    port = cluster.ports[node_id]
    headers = {"Authorization": f"Bearer {cluster.access.key}"}
    async with deadline(f"node {node_id} answers {method} {path}", within_s=DEADLINE_S):
        while True:
            response = await send_request(port, method, path, body, timeout_s=DEADLINE_S, headers=headers)
            if response is not None and response.status not in {503, 504}:
                assert response.status < 300, format_response(response)
                return response
            await pause(0.1)


async def add(cluster: Cluster, node_id: int, session: str, message_id: str, text: str, role: str = "user") -> int:
    message = {"id": message_id, "role": role, "content": text, "session": {"user_id": "ann"}}
    return get_index(await send(cluster, node_id, "POST", f"/sessions/{session}/messages", message))


def get_index(response: HttpResponse) -> int:
    return int(get_header(response, b"engram-index"))


def get_process(response: HttpResponse) -> bytes:
    return get_header(response, b"x-request-id").rpartition(b"-")[0]


async def wait_for_vectors(cluster: Cluster, message_count: int) -> None:
    async def has_all() -> bool:
        return all(len(list_vectors(node)) == message_count for node in cluster.nodes.values())

    await wait_until(has_all, f"{message_count} messages have vectors", within_s=EMBEDDED_S_MAX, every_s=0.2)


async def wait_for_frontends(cluster: Cluster) -> None:
    async def are_serving() -> bool:
        return 0 not in [await cluster.metric(node_id, "engram_fronts") for node_id in cluster.ports]

    await wait_until(are_serving, "each member has a frontend", within_s=DEADLINE_S, every_s=0.2)


async def read_prompt(cluster: Cluster, node_id: int, session: str, index: int, *, is_ranked: bool = True) -> str:
    """Return the arguments of a prompt, after checking that a frontend served it, and whether the recall model ranked it."""
    path = f"/sessions/{session}/prompt?min_index={index}"
    response = await send(cluster, node_id, "POST", path, {"explain": True, "max_tokens": 2000})  # too few for all
    of_main_process = await send(cluster, node_id, "GET", "/health")
    prompt = json.loads(response.body)

    assert get_process(response) != get_process(of_main_process)
    assert (MINILM_NAME in get_models(prompt)) == is_ranked
    assert not prompt.get("degraded")
    return json.dumps(prompt["arguments"])


async def check_failover(cluster: Cluster) -> None:
    """A chat goes on while the leader dies, and afterwards all members give the prompt that it gave."""
    leader = await cluster.find_leader()
    others = sorted(set(cluster.ports) - {leader})
    written: list[str] = []
    turn_numbers = count()

    async def chat(node_ids: list[int]) -> None:
        """Play a turn on each of these nodes; another one reads its prompt."""
        for writer, reader in zip(node_ids, [*node_ids[1:], node_ids[0]], strict=True):
            turn = next(turn_numbers)
            question = f"Should I sign up for the marathon of {2030 + turn}?"
            index = await add(cluster, writer, "chat", f"q{turn}", question)
            prompt = await read_prompt(cluster, reader, "chat", index)
            assert question in prompt
            assert FACT in prompt
            await add(cluster, reader, "chat", f"a{turn}", "Ask a doctor first.", "assistant")
            written.extend([f"q{turn}", f"a{turn}"])

    await chat([leader, *others])
    index = await add(cluster, leader, "open", "q", QUESTION)
    before = await read_prompt(cluster, leader, "open", index)

    await asyncio.gather(chat(others * 2), cluster.nodes[leader].kill_now())
    await cluster.launch(leader)
    await wait_for_frontends(cluster)
    await chat([leader, *others])

    await wait_for_vectors(cluster, len(HISTORY) + len(written) + 1)
    for node_id in cluster.ports:
        stored = json.loads((await send(cluster, node_id, "GET", "/sessions/chat/messages")).body)
        assert [message["id"] for message in stored["messages"]] == written
        assert await read_prompt(cluster, node_id, "open", index) == before


async def check_forgetting(cluster: Cluster) -> None:
    """A message, and then its user, leave the prompts and the files of every member."""
    message_count = len(list_vectors(cluster.nodes[1]))
    await add(cluster, 1, "past", "club", f"My running club for the marathon is called Kestrel.\n\n{MARKER}")
    index = await add(cluster, 2, "chat", "q", QUESTION)
    await wait_for_vectors(cluster, message_count + 2)
    vectors = list(filter(any, list_vectors(cluster.nodes[1])))  # the marker is not English, so it gets zeros
    for node_id, node in cluster.nodes.items():
        assert "Kestrel" in await read_prompt(cluster, node_id, "chat", index)
        assert await asyncio.to_thread(find_on_disk, node, vectors)
        await wait_for_marker(cluster, node_id, MARKER, None)

    index = get_index(await send(cluster, 2, "DELETE", "/sessions/past/messages/club"))

    for node_id in cluster.ports:
        prompt = await read_prompt(cluster, node_id, "chat", index)
        assert ("Kestrel" in prompt, FACT in prompt) == (False, True)

    await send(cluster, 3, "DELETE", "/users/ann")

    index = await add(cluster, 1, "anew", "q", "Can I put weight on my ankle?")
    for node_id, node in cluster.nodes.items():
        assert FACT not in await read_prompt(cluster, node_id, "anew", index, is_ranked=False)
        for text in (MARKER, FACT):
            await wait_for_marker(cluster, node_id, text, set())
            assert text not in node.log

    async def are_vectors_gone() -> bool:
        found = [await asyncio.to_thread(find_on_disk, node, vectors) for node in cluster.nodes.values()]
        return not any(found)

    await wait_until(are_vectors_gone, "no file has the vectors", within_s=DEADLINE_S, every_s=0.2)


async def test_a_chat_survives_its_leader_and_is_then_forgotten_on_every_member(cluster: Cluster) -> None:
    """One cluster for both, because its start takes longer than they do."""
    await check_failover(cluster)
    await check_forgetting(cluster)


async def test_with_a_member_down_the_others_answer_a_look_up_alike_until_its_source_is_erased(
    cluster: Cluster,
) -> None:
    leader = await cluster.find_leader()
    follower, lost = sorted(set(cluster.ports) - {leader})
    await cluster.nodes[lost].kill_now()
    await add(cluster, follower, "chat", "q", "Hello!")
    function = {"name": "search_memory", "arguments": json.dumps({"query": QUESTION})}
    reply = {"id": "r", "role": "assistant", "tool_calls": [{"id": "c1", "type": "function", "function": function}]}

    async def read_results(write: HttpResponse) -> set[str]:
        path = f"/sessions/chat/prompt?min_index={get_index(write)}"
        responses = [await send(cluster, each, "POST", path, {"memory_tool": True}) for each in (follower, leader)]
        return {view["result"] for response in responses for view in json.loads(response.body)["look_ups"]}

    await send(cluster, follower, "POST", "/sessions/chat/messages", reply)
    [before] = await read_results(await send(cluster, follower, "POST", "/sessions/chat/messages", reply))
    [after] = await read_results(await send(cluster, leader, "DELETE", "/sessions/past"))

    assert (FACT in before, FACT in after) == (True, False)
