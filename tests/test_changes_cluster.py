"""Changes on three real nodes with Redis, LanceDB and the recall model, through a follower while a member is down."""

import asyncio
import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from random import Random
from uuid import uuid4

import httpx2
import pytest
import redis

from tests.cluster.checks import compute_node_digests, find_digest_differences
from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.waiting import wait_until
from tests.data_folder import find_texts
from tests.deadlines import DEADLINE_S, EMBEDDED_S_MAX
from tests.redis_server import RedisServer
from tests.server_process import find_free_port
from tests.test_recall_model_node import AUTO, CHORES, FACT, PENDING, build_path, model

__all__ = ["model"]

pytestmark = [pytest.mark.drill, pytest.mark.timeout(3600)]

OLD = "Quorvath"
"""Each text with this word is replaced in the end."""

EDITORS = 8
CHATS = 4
MESSAGES = 6
RELEASE_0_8 = "5c58351e"


class Editor:
    """One user's app, which sends each change twice."""

    def __init__(self, url: str, user_id: str) -> None:
        self.http = httpx2.Client(base_url=url, follow_redirects=True, trust_env=False, timeout=DEADLINE_S)
        self.user_id = user_id
        self.random = Random(user_id)
        self.paths: list[str] = []
        """Of its messages."""
        for _ in range(CHATS):
            self.add_chat(user_id, MESSAGES)

    def send(self, method: str, path: str, body: object) -> None:
        headers = {"Idempotency-Key": uuid4().hex}
        first, second = (self.http.request(method, path, json=body, headers=headers) for _ in range(2))
        assert first.status_code == second.status_code < 300, (path, first.text, second.text)
        assert first.headers.get("ETag") == second.headers.get("ETag")

    def add_chat(self, user_id: str, count: int) -> str:
        path = f"/sessions/{uuid4().hex}"
        messages = [
            {"id": f"m{n}", "role": ("user", "assistant")[n % 2], "content": self.write_old_text()}
            for n in range(count)
        ]
        self.http.post(
            f"{path}/messages", json={"messages": messages, "session": {"user_id": user_id}}
        ).raise_for_status()
        self.paths += [f"{path}/messages/m{number}" for number in range(count)]
        return path

    def write_old_text(self) -> str:
        return f"{OLD} {self.random.randrange(10**6)}: {self.random.choice(CHORES)}"

    def change(self, count: int) -> None:
        choose = self.random.choice
        for number in range(count):
            message = choose(self.paths)
            if number % 20 == 0:
                self.add_chat(guest_id := uuid4().hex, 1)
                self.send("POST", f"/users/{self.user_id}/merge", {"from": guest_id})
            elif number % 3 == 0:
                change = choose(
                    [
                        {"metadata": {"title": str(number)}},
                        {"project": choose(["a", None])},
                        {"recall": choose([True, False])},
                    ]
                )
                self.send("PATCH", message.partition("/messages")[0], change)
            else:
                mark = {choose(["private", "recall"]): choose([True, False])}
                self.send("PATCH", message, choose([mark, {"content": self.write_old_text()}]))
        for message in self.paths:
            self.send("PATCH", message, {"content": choose(CHORES)})


def has_old_word(cluster: Cluster, server: RedisServer) -> bool:
    return any(find_texts(node.data, [OLD]) for node in cluster.nodes.values()) or OLD.encode() in dump_redis(server)


def dump_redis(server: RedisServer) -> bytes:
    with redis.Redis.from_url(server.url) as client:
        readers = {b"string": client.get, b"list": lambda key: client.lrange(key, 0, -1), b"hash": client.hgetall}
        return repr([readers.get(client.type(key), repr)(key) for key in client.scan_iter()]).encode()


@pytest.fixture
def server(tmp_path: Path) -> Iterator[RedisServer]:
    with RedisServer(tmp_path / "redis", find_free_port()) as server:
        yield server


@pytest.mark.usefixtures("model")
@pytest.mark.parametrize("count", [120, pytest.param(10_000, marks=pytest.mark.long)])
async def test_all_members_agree_and_keep_no_old_word(tmp_path: Path, server: RedisServer, count: int) -> None:
    options = ClusterOptions(environ=AUTO | {"REDIS_URL": server.url})
    async with Cluster.running(tmp_path, options) as cluster:
        leader = await cluster.find_leader()
        follower, absent = (cluster.nodes[each] for each in cluster.nodes if each != leader)
        editors = [await asyncio.to_thread(Editor, follower.url, f"user-{number}") for number in range(EDITORS)]
        texts = [*CHORES[:50], f"{OLD}.", *CHORES[50:]]
        messages = [{"id": f"m{number}", "role": "user", "content": text} for number, text in enumerate(texts)]
        await cluster.post_to_leader("/sessions/past/messages", {"messages": messages, "session": {"user_id": "ann"}})

        async def is_embedded() -> bool:
            return not await cluster.metric(await cluster.find_leader(), PENDING)

        async def is_in_lance() -> bool:
            return bool(await asyncio.to_thread(find_texts, absent.data / "lancedb", [OLD]))

        await wait_until(is_in_lance, "the member's LanceDB has the old words", within_s=EMBEDDED_S_MAX)
        await wait_until(is_embedded, "the recall model has read all", within_s=EMBEDDED_S_MAX)
        await absent.kill_now()

        with ThreadPoolExecutor(EDITORS) as pool:
            await asyncio.gather(*(asyncio.wrap_future(pool.submit(each.change, count // EDITORS)) for each in editors))
        await asyncio.to_thread(editors[0].send, "PATCH", "/sessions/past/messages/m50", {"content": FACT})
        for editor in editors:
            editor.http.close()
        await cluster.launch(absent.node_id)
        await cluster.wait_ready([absent.node_id])

        async def is_found_by_its_meaning() -> bool:
            responses = [await cluster.send(each, "GET", build_path(), timeout_s=DEADLINE_S) for each in cluster.nodes]
            return all(FACT in json.loads(each.body).get("context", "") for each in responses)

        async def is_erased() -> bool:
            return not await asyncio.to_thread(has_old_word, cluster, server)

        await wait_until(
            is_found_by_its_meaning, "each member recalls the new words", within_s=EMBEDDED_S_MAX, every_s=1
        )
        await wait_until(is_erased, "no file and no key of Redis has an old word", within_s=EMBEDDED_S_MAX, every_s=1)
        await wait_until(is_embedded, "the recall model has read all", within_s=EMBEDDED_S_MAX)
        index = await cluster.wait_settled(cluster.ports)
        await cluster.stop_all()
        folders = {node_id: node.data for node_id, node in cluster.nodes.items()}
        assert find_digest_differences(await compute_node_digests(folders, tmp_path / "digests", index=index)) == []


async def test_nothing_changes_beside_an_older_member(tmp_path: Path) -> None:
    async with Cluster.running(tmp_path, ClusterOptions(size=2, revision=RELEASE_0_8)) as cluster:
        await cluster.nodes[1].stop_now()
        cluster.old_version_ids.remove(1)
        await cluster.launch(1)
        await cluster.wait_ready([1, 2])
        await cluster.send(
            await cluster.find_leader(),
            "POST",
            "/sessions/s/messages",
            {"id": "m", "role": "user", "content": "Hi.", "session": {"user_id": "guest"}},
        )
        if await cluster.find_leader() != 1:
            await cluster.post_to_leader("/cluster/transfer-leadership", {"node_id": 1})
        await cluster.wait_ready([1, 2])
        await cluster.send(1, "PUT", "/users/guest/core-memory", {"fact": "It rains."})
        before = await cluster.send(1, "GET", "/export")

        responses = [
            await cluster.send(1, method, path, body)
            for method, path, body in (
                ("PATCH", "/sessions/s/messages/m", {"content": "Hello."}),
                ("PATCH", "/sessions/s", {"recall": False}),
                ("PATCH", "/sessions/s", {"user_id": "ann"}),
                ("POST", "/users/ann/merge", {"from": "guest"}),
                ("POST", "/sessions", {"project": "house"}),
                ("PUT", "/users/ann/core-memory?project=house", {"fact": "It snows."}),
            )
        ]

        assert {(each.status, json.loads(each.body)["code"]) for each in responses} == {(409, "nodes_too_old")}
        assert (await cluster.send(1, "GET", "/export")).body.splitlines()[1:-1] == before.body.splitlines()[1:-1]
