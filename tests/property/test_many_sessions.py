"""Merged indexes and cached lists of sessions change no result: beside writes, erasures, restricted keys and `as_of`."""

from random import Random

import aiohttp
import pytest

from engram.api.server import HttpServer
from engram.projections.primary import queries
from engram.projections.primary.reads import PrimaryReads
from engram.projections.state_machine.state import PRESENT
from engram.recall.index import segment_cache
from engram.recall.index.segment import SegmentSlice
from engram.recall.index.segment_cache import SegmentCache
from tests.api.auth.keyed import KeyedClient
from tests.api.node import running_node

pytestmark = [pytest.mark.slow, pytest.mark.long]

STEPS = 150
WORDS = ["my", "boat", "cat", "tea", "lake", "train", "oboe", "garden", "v1.2.3", "yesterday", "Mia", "always", "say"]
RESTRICTIONS = ({}, {"user_id": "ann"}, {"agent_id": "bot"}, {"session_prefix": "a"})


class App:
    """Two users with many short chats, with two agents."""

    def __init__(self, client: KeyedClient, key: str, random: Random) -> None:
        self.client, self.key, self.random = client, key, random
        self.message_ids: dict[str, list[str]] = {}

    def write_text(self) -> str:
        return " ".join(self.random.choices(WORDS, k=self.random.randint(1, 6))) + self.random.choice(".?")

    async def send(self, method: str, path: str, body=None) -> None:
        status, response = await self.client.request(method, path, self.key, json=body)
        assert status < 300, response

    async def add(self, session_id: str, **session) -> None:
        random = self.random
        messages = [
            {"id": f"m{random.getrandbits(48)}", "role": random.choice(["user", "user", "assistant"])}
            | {"content": self.write_text()}
            | random.choice([{}, {}, {"name": "Mia"}, {"name": "Leo"}, {"private": True}, {"metadata": {"tag": 1}}])
            for _ in range(random.choice([1, 2, 3, 7]))
        ]
        await self.send("POST", f"/sessions/{session_id}/messages", {"messages": messages, **session})
        self.message_ids.setdefault(session_id, []).extend(message["id"] for message in messages)

    async def begin_chat(self) -> None:
        choose = self.random.choice
        owner = {"user_id": choose(["ann", "ann", "bo"]), "agent_id": choose(["bot", "bot", "other"])}
        await self.add(f"{choose('aab')}{self.random.getrandbits(32)}", session=owner)

    async def write(self) -> None:
        session_id = self.random.choice(list(self.message_ids))
        ids, path = self.message_ids[session_id], f"/sessions/{session_id}"
        match self.random.randrange(8):
            case 0:
                await self.send("DELETE", path)
                del self.message_ids[session_id]
            case 1 if ids:
                await self.send("DELETE", f"{path}/messages/{ids.pop(self.random.randrange(len(ids)))}")
            case 2:
                await self.send("PUT", f"{path}/core-memory", {"fact": self.write_text()})
            case 3 | 4:
                await self.begin_chat()
            case _:
                await self.add(session_id)

    def choose_read(self) -> tuple[str, dict]:
        choose = self.random.choice
        owner = choose([{"user_id": "ann"}, {"agent_id": "bot"}, {"user_id": "ann", "agent_id": "bot"}])
        body = {"query": self.write_text(), "explain": True, **owner}
        return choose(
            [
                ("/search", body | {"top_k": 50}),
                ("/search", body | {"top_k": 50, "filter": {"metadata": {"tag": 1}}}),
                ("/context", body),
                (f"/sessions/{choose(list(self.message_ids))}/prompt", {"explain": True}),
            ]
        )


def drop_times(value):
    if isinstance(value, dict):
        return {name: drop_times(each) for name, each in value.items() if name not in {"took_ms", "request_id"}}
    return value


async def read_all_sessions(reads, selection):
    return await reads.run_query(lambda db: queries.selected_sessions(db, PRESENT, selection, limit=queries.NO_LIMIT))


@pytest.fixture
async def node_and_client(tmp_path):
    async with running_node(tmp_path) as node:
        server = HttpServer(node.application(), host="127.0.0.1", port=0, stop_s=1)
        await server.start()
        async with aiohttp.ClientSession(server.url) as http:
            yield node, KeyedClient(http, {})
        await server.stop()


@pytest.mark.parametrize("seed", [1, 2])
async def test_results_equal_those_of_separate_indexes(node_and_client, monkeypatch, seed) -> None:
    node, client = node_and_client
    for name, value in {"SESSIONS_MIN": 2, "SESSIONS_MEAN": 12, "SESSION_MESSAGES_MAX": 9}.items():
        monkeypatch.setattr(segment_cache, name, value)
    searched_slices = []
    monkeypatch.setattr(SegmentSlice, "get_short_tail", lambda self: searched_slices.append(len(self.sizes)))
    operator = (await client.create_key(None, rights=["operator"]))[1]["key"]
    rights = ["read", "write", "forget"]
    keys = [(await client.create_key(operator, rights=rights, **each))[1]["key"] for each in RESTRICTIONS]
    app = App(client, keys[0], random := Random(seed))
    for _ in range(30):
        await app.begin_chat()

    for _ in range(STEPS):
        await app.write()
        (path, body), key = app.choose_read(), random.choice(keys)
        params = random.choice([{}, {"as_of": node.store.applied_index - random.randrange(20)}])
        sent = {"params": params, "json": body}
        status, merged = await client.request("POST", path, key, **sent)
        with monkeypatch.context() as patch:
            patch.setattr(SegmentCache, "load", lambda self, sessions, _: self.load_separately(sessions))
            patch.setattr(PrimaryReads, "all_sessions", read_all_sessions)
            _, separate = await client.request("POST", path, key, **sent)
        assert status == 200 or (status == 404 and path.endswith("prompt")), merged
        assert drop_times(merged) == drop_times(separate)

    assert sum(size > 1 for size in searched_slices) > STEPS
