"""Whatever keys of two tenants wrote and erased: `engram replay` shows a user as the node's `as_of` does.

`REPLAY_SEEDS=100` tries more histories.
"""

import asyncio
import json
import os
import random
from pathlib import Path

import aiohttp
import pytest

from engram.api.server import HttpServer
from engram.events import decode
from tests.api.node import running_node
from tests.cli.conftest import Run
from tests.cli.data_folder import DataFolder

pytestmark = pytest.mark.slow

SEEDS = range(int(os.environ.get("REPLAY_SEEDS", "4")))
TENANTS = ("default", "acme")
USERS = ("ann", "bob")
CHATS = ("trip", "work")
STEPS = 70
MOMENTS = 4


class App:
    """Writes at random, under the same ids in both tenants. Some writes are refused, which is part of a history."""

    def __init__(self, http: aiohttp.ClientSession, rng: random.Random) -> None:
        self.http = http
        self.rng = rng
        self.operator = {}
        self.keys = {}
        self.message_ids = {}

    async def call_as_operator(self, tenant: str, method: str, path: str, body=None, **params):
        headers = self.operator | {"Engram-Tenant": tenant}
        async with self.http.request(method, path, json=body, params=params, headers=headers) as response:
            assert response.ok or response.status == 404, await response.text()
            return await response.json() if response.status == 200 else {}

    async def set_up(self) -> None:
        operator = await self.call_as_operator("default", "POST", "/keys", {"name": "root", "rights": ["operator"]})
        self.operator = {"X-API-Key": operator["key"]}
        await self.call_as_operator("default", "PUT", "/tenants/acme")

    async def replace_key(self, tenant: str, user: str) -> None:
        if old := self.keys.get((tenant, user)):
            await self.call_as_operator(tenant, "DELETE", f"/keys/{old['id']}")
        restriction = self.rng.choice([{}, {"user_id": user}])
        body = {"name": "app", "rights": ["read", "write", "forget"], **restriction}
        self.keys[tenant, user] = await self.call_as_operator(tenant, "POST", "/keys", body)

    async def write(self, step: int) -> None:
        tenant = self.rng.choice(TENANTS)
        user = self.rng.choice(USERS)
        if (tenant, user) not in self.keys or self.rng.random() < 0.05:
            await self.replace_key(tenant, user)
        method, path, body = self.choose_request(tenant, user, step)
        headers = {"X-API-Key": self.keys[tenant, user]["key"]}
        async with self.http.request(method, path, json=body, headers=headers) as response:
            assert response.ok or response.status in {404, 409, 410}, await response.text()
        if path == f"/users/{user}":
            del self.keys[tenant, user]

    def choose_request(self, tenant: str, user: str, step: int):
        session = f"/sessions/{user}-{self.rng.choice(CHATS)}"
        text = f"said at step {step}"
        message = {"id": f"m{step}", "role": self.rng.choice(["user", "assistant"]), "content": text}
        message_ids = self.message_ids.setdefault((tenant, session), [])
        if not message_ids or self.rng.random() < 0.4:
            message_ids.append(message["id"])
            return "POST", f"{session}/messages", message | {"session": {"user_id": user}}
        if self.rng.random() < 0.05:
            self.message_ids.clear()
            return "DELETE", self.rng.choice([session, f"/users/{user}"]), None
        earlier_id = self.rng.choice(message_ids)
        return self.rng.choice(
            [
                ("POST", f"{session}/rewind", {"to": earlier_id}),
                ("POST", f"{session}/rewind", {"to": earlier_id, "replacement": [message]}),
                ("DELETE", f"{session}/messages/{earlier_id}", None),
                ("DELETE", f"{session}/messages", None),
                ("PUT", f"{session}/core-memory", {"id": "f", "fact": text}),
                ("DELETE", f"{session}/core-memory/f", None),
                ("PUT", f"/users/{user}/core-memory", {"id": "f", "fact": text}),
                ("DELETE", f"/users/{user}/core-memory/f", None),
                ("PUT", f"/files/plan.txt?user_id={user}", text),
                ("DELETE", f"/files/plan.txt?user_id={user}", None),
            ]
        )

    async def read_as_of(self, tenant: str, user: str, index: int):
        async def read(path: str, **params):
            return await self.call_as_operator(tenant, "GET", path, as_of=index, **params)

        sessions = {}
        for session_id in (f"{user}-{chat}" for chat in CHATS):
            if session := await read(f"/sessions/{session_id}"):
                messages = await read(f"/sessions/{session_id}/messages")
                facts = await read(f"/sessions/{session_id}/core-memory")
                sessions[session_id] = (session, messages["messages"], facts["facts"])
        facts = await read(f"/users/{user}/core-memory")
        file = await read("/files/plan.txt", user_id=user)
        return sessions, facts.get("facts", []), file.get("text")


async def live_through(path: Path, seed: int, *, is_erased: bool):
    """Return the entries of a random history, and what `as_of` shows of it by tenant, user and log index."""
    rng = random.Random(seed)
    async with running_node(path) as node:
        node.log.propose(b"")  # as a term begins
        server = HttpServer(node.application(), host="127.0.0.1", port=0, stop_s=1)
        await server.start()
        async with aiohttp.ClientSession(server.url) as http:
            app = App(http, rng)
            await app.set_up()
            for step in range(STEPS):
                await app.write(step)
            indexes = rng.sample(range(STEPS // 4, node.log.applied_index + 1), MOMENTS)
            moments = [(rng.choice(TENANTS), rng.choice(USERS), index) for index in indexes]
            views = {moment: await app.read_as_of(*moment) for moment in moments}
        await server.stop()
        if is_erased:
            return node.entries[1:], views
        return list(map(decode, node.log.proposed[1:])), views


def replay(run: Run, source: list[str], tenant: str, user: str, index: int):
    result = run("replay", *source, "--tenant", tenant, "--user", user, "--to", str(index), "--json")
    if f"user '{user}' is unknown" in result.err:
        return {}, [], None
    state = json.loads(result.out)
    sessions = {
        each["session"]["session_id"]: (each["session"], each["messages"], each["facts"]) for each in state["sessions"]
    }
    return sessions, state["facts"], next((each["file_text"] for each in state["records"]), None)


@pytest.mark.parametrize("seed", SEEDS)
def test_a_replay_shows_what_as_of_shows(folder: DataFolder, run: Run, tmp_path: Path, seed: int) -> None:
    """Seeds take turns: a log before and after its erasures, in a folder and in a backup."""
    entries, views = asyncio.run(live_through(tmp_path, seed, is_erased=seed % 2 == 1))
    asyncio.run(folder.write(entries))
    source = []
    if seed % 4 >= 2:
        assert run("backup", "a.backup").code == 0
        source = ["--backup", "a.backup"]

    replayed = {moment: replay(run, source, *moment) for moment in views}

    assert replayed == views
