"""Generates the golden data: sends a released version requests that produce every kind of event, and records its responses.

Run once per release, with the release itself: `python -m tests.golden.story FOLDER NUMBER`. Releases count from 0.
"""

import asyncio
import json
import os
import sys
import tarfile
import tempfile
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final

import aiohttp

from tests.cluster.waiting import wait_until
from tests.fake_note_taker import FakeNoteTaker
from tests.fake_openai import FakeOpenAI
from tests.golden.releases import write_compressed
from tests.server_process import ServerProcess, find_free_port

SHORT: Final = {"CONSOLIDATION_TARGET_WINDOW": "2", "CONSOLIDATION_THRESHOLD": "1000"}
"""Settings under which summaries are created only on request and leave two messages unsummarized."""

PAST: Final = "2024-05-02T08:30:00+02:00"

SHORT_ANSWER: Final = "Yes, I still do"
"""Its note takes words from the question before it, and so comes from two messages."""

Json = dict[str, Any]

MESSAGES: Final[Sequence[Json]] = (
    {"id": "m1", "role": "system", "content": "You plan journeys. Be brief."},
    {"id": "m2", "role": "user", "name": "Ana", "content": "My sister Inês is allergic to nuts.", "timestamp": PAST},
    {"id": "m3", "role": "assistant", "content": "Noted: no nuts. Where do you go?", "metadata": {"cost": 0.5, "draft": False}},
    {"id": "m4", "role": "user", "name": "Ana", "content": "Bergen, by the night train. 🚆", "metadata": {"topic": "route", "x": None}},
    {"id": "m5", "role": "tool", "name": "timetable", "content": "Oslo 23:25\nBergen 06:51", "metadata": {"seats": 3}},
    {"id": "m6", "role": "user", "content": "Forget this: my card number is 1234."},
)  # fmt: skip

TALK: Final = [
    {
        "id": f"t{n}",
        "role": ("user", "assistant")[n % 2],
        "content": f"Day {n + 1}: we walk to hut {n * 7}, {n + 9} km.",
    }
    for n in range(9)
]

CALLS: Final[Sequence[Json]] = (
    {"id": "c1", "role": "user", "content": "When does the train to Bergen leave?", "metadata": {"tags": ["train", "night"]}},
    {"id": "c2", "role": "assistant", "content": None, "tool_calls": [
        {"id": "call_1", "type": "function", "function": {"name": "timetable", "arguments": '{"to": "Bergen"}'}}]},
    {"id": "c3", "role": "tool", "tool_call_id": "call_1", "content": "23:25"},
    {"id": "c4", "role": "assistant", "content": "At 23:25.", "data": {"platform": 3}},
)  # fmt: skip
"""Messages that commit 95d9928 did not support."""

LATER: Final = ("/sessions/calls", "/sessions/calls/messages", "/sessions/calls/context")

NEWEST: Final = (
    "/documents/notes.ana/packing",
    "/documents/notes.ana/route",
    "/documents/settings/theme",
    "/documents/namespaces",
    "/namespaces/notes.ana/history",
    "/users",
    "/users/ana",
    "/users/ana/core-memory",
    "/users/ana/knowledge?history=true",
    "/sessions/calls/knowledge",
)
"""Reads of features that commit 81004bc did not have."""

NOTES: Final = ("/users/cleo/notes?history=true", "/sessions/cleos/notes", "/users/cleo/knowledge?history=true")
"""Reads of features that commit 8d94084 did not have."""

FILES: Final = (
    "/files?user_id=ana",
    "/files?agent_id=planner",
    "/files/lease.md?user_id=ana",
    "/files/rules%2Fluggage.html?agent_id=planner",
)
"""Reads of features that commit 0660b8c7 did not have."""

CHAT: Final = ("/sessions/edited/messages", "/sessions/edited/history", "/users/dora/notes?history=true")
"""Reads of a conversation that was rewound, which commit 9d582502 could not do."""

ERASURES: Final = ("/sessions/retried/messages", "/sessions/retried/history", "/files/prices.html?user_id=emil")
"""Reads after erasures that count once, and of a file of reader 3. Commit 815c0d2e had neither."""

PRIVATE: Final = ("/sessions/private/messages", "/sessions/private/history")
"""Reads of private messages, which commit 061af672 did not have."""

LOOK_UPS: Final = ("/sessions/looked-up/messages",)
"""Reads of a chat with a look-up, which commit 0c7c1c51 did not have."""

KEYED_ERASURES: Final = {
    "found-nothing": "/sessions/retried/core-memory/f1",
    "erased-one": "/sessions/retried/messages",
}
"""The paths of `DELETE` requests, by their idempotency keys."""

PRICES: Final = (
    "<table><tr><th>Seats</th><th>Currency</th><th>Price</th></tr><tr><td>2</td><td>€</td><td>90</td></tr></table>"
)

TEAM_CHAT: Final[Sequence[Json]] = (
    {"id": "a1", "role": "user", "name": "Ann", "content": "I am pregnant. How do I plan my leave?", "private": True},
    {"id": "a2", "role": "user", "name": "Bob", "content": "Anyone for lunch?"},
    {"id": "a3", "role": "assistant", "content": "Ann, since you are pregnant, plan your leave from June."},
    {"id": "b1", "role": "user", "name": "Dan", "content": "When is the launch?"},
    {"id": "b2", "role": "assistant", "content": "The launch is on 12 May."},
    {"id": "c1", "role": "user", "name": "Cleo", "content": "Off the record, I will resign in autumn."},
    {"id": "c2", "role": "user", "name": "Bob", "content": "The printer is out of paper."},
    {"id": "c3", "role": "assistant", "content": "Cleo, before you resign, check your notice period."},
    {"id": "d1", "role": "user", "name": "Dan", "content": "Where is the demo?"},
    {"id": "d2", "role": "assistant", "content": "The demo is in room Saturn.", "reply_to": "d1"},
    {"id": "d3", "role": "user", "name": "Bob", "content": "I will bring the projector.", "reply_to": {"id": "d2", "thread": 7}},
)  # fmt: skip
"""A team's chat, in which Bob writes between a private message and its reply. To 0.7.0, `reply_to` was a field like any other."""


def list_team_chat(release: int) -> list[Json]:
    """Return `TEAM_CHAT` as a release takes it. Those after 0.8.0 refuse a `reply_to` that is no id."""
    return [{**each, "reply_to": "d2"} if each["id"] == "d3" and release > 10 else each for each in TEAM_CHAT]


LEASE: Final = "# Rent\nThe rent is 900 euros.\n# Pets\nCats are allowed. Dogs need written consent."
LUGGAGE_RULES: Final = "<h1>Skis</h1><p>Skis travel free of charge.</p><h1>Prams</h1><p>Prams must be folded.</p>"

CUES: Final = {"I use a wheelchair": ["suggest a hotel for the weekend"], "I live in Linz": ["find a dentist nearby"]}
"""The cues of notes, by the words that they quote."""

READS: Final = (
    "/sessions",
    "/sessions/trip",
    "/sessions/trip/messages",
    "/sessions/trip/messages/m2",
    "/sessions/trip/core-memory",
    "/sessions/trip/context",
    "/sessions/trip/context?max_tokens=40",
    "/sessions/trip/messages?as_of={as_of}",
    "/sessions/trip/core-memory?as_of={as_of}",
    "/sessions/trip/diff?from=0",
    "/sessions/trip/history",
    "/sessions/hike/messages",
    "/sessions/hike/summaries",
    "/sessions/hike/context",
    "/sessions/again/messages",
    "/sessions/remote/history",
    "/sessions/remote",
    "/events?limit=200",
)
SEARCHES: Final = {"trip": ("Who must not eat nuts?", "night train to Bergen"), "hike": ("hut 42",), "remote": ("tea",)}
"""Queries with a single correct hit, which improvements to search cannot change."""


class StoryClient:
    """A client that asserts that each response has the expected status."""

    def __init__(self, http: aiohttp.ClientSession) -> None:
        self._http = http
        self.index = 0
        """The log index of the last response."""

    async def __call__(self, method: str, path: str, body: object = None, *, status: int = 200) -> Any:
        async with self._http.request(method, path, json=body) as response:
            assert response.status in {status, 204}, (path, response.status, await response.text())
            self.index = int(response.headers.get("Engram-Index", self.index))
            return json.loads(await response.read() or b"null")

    async def delete_once(self, path: str, idempotency_key: str) -> None:
        async with self._http.delete(path, headers={"Idempotency-Key": idempotency_key}) as response:
            assert response.ok, (path, await response.text())

    async def download(self, path: str) -> bytes:
        async with self._http.get(path) as response:
            assert response.ok
            return await response.read()

    async def upload(self, path: str, content: str) -> None:
        async with self._http.put(path, data=content.encode()) as response:
            assert response.ok, (path, await response.text())


async def write_abandoned_work(client: StoryClient) -> None:
    """Write a message that the embedder and the summarizer reject, and wait until both jobs are abandoned."""
    for number, text in enumerate(("I drink tea.", "poison", "He likes milk.", "She has a cat.")):
        await client("POST", "/sessions/remote/messages", {"id": f"r{number}", "role": "user", "content": text})
    await client("POST", "/sessions/remote/consolidate", status=202)

    async def are_given_up() -> bool:
        return json.dumps(await client("GET", "/sessions/remote/history")).count('"WorkAbandoned"') == 2

    await wait_until(are_given_up, "both are given up", within_s=300)


async def write_trip_session(client: StoryClient) -> int:
    """Write a conversation, change it, and return a log index from before the changes."""
    owner = {"agent_id": "planner", "user_id": "ana", "metadata": {"plan": "pro", "seats": 2}}
    await client("POST", "/sessions", {"session_id": "trip", **owner})
    await client("POST", "/sessions/trip/messages", {"messages": MESSAGES[:3]})
    for message in (*MESSAGES[3:], MESSAGES[1]):  # the last one for a second time
        await client("POST", "/sessions/trip/messages", message)
    await client("POST", "/sessions/trip/messages", {**MESSAGES[1], "content": "Another text."}, status=409)
    for fact_id, fact in (("f1", "Prefers trains to planes."), ("f2", "Lives in Porto."), ("f3", "Lives in Porto.")):
        await client("PUT", "/sessions/trip/core-memory", {"id": fact_id, "fact": fact})
    as_of = client.index
    await client("DELETE", "/sessions/trip/messages/m6")
    await client("DELETE", "/sessions/trip/core-memory/f2")
    await client("PUT", "/sessions/trip/visibility", {"visibility": "Shared"})
    return as_of


async def summarize(client: StoryClient, session_id: str) -> None:
    """Have a session summarized, and wait for the summary."""
    await client("POST", f"/sessions/{session_id}/consolidate", status=202)

    async def is_summarized() -> bool:
        return bool((await client("GET", f"/sessions/{session_id}/summaries"))["summaries"])

    await wait_until(is_summarized, "there is a summary", within_s=60)


async def write_other_sessions(client: StoryClient) -> None:
    """Write a session that is summarized, one that is deleted, and one that is deleted and recreated."""
    await client("POST", "/sessions/hike/messages", {"messages": TALK})
    await summarize(client, "hike")
    for session_id in ("gone", "again"):
        await client(
            "POST", f"/sessions/{session_id}/messages", {"id": "m1", "role": "user", "content": "Soon forgotten."}
        )
        await client("DELETE", f"/sessions/{session_id}")
    await client("POST", "/sessions/again/messages", {"id": "m1", "role": "user", "content": "A new beginning."})


async def write_tool_calls(client: StoryClient) -> None:
    """Write a conversation with tool calls, whose first message sets the session's user."""
    owner = {"session": {"user_id": "ana"}}
    for position, message in enumerate(CALLS):
        await client("POST", "/sessions/calls/messages", message if position else {**message, **owner})


async def write_records_and_users(client: StoryClient) -> None:
    """Write documents, statements and facts of a user, change some, and forget another user."""
    for key, value in (("packing", {"items": ["boots"]}), ("packing", {"items": ["boots", "map"], "kg": 7.5})):
        await client("PUT", f"/documents/notes.ana/{key}", {"value": value, "user_id": "ana"})
    for path in ("notes.ana/route", "notes.ana/draft"):
        await client("PUT", f"/documents/{path}", {"value": {"text": "Over the Hardanger plateau."}, "user_id": "ana"})
    await client("DELETE", "/documents/notes.ana/draft")
    await client("PUT", "/documents/settings/theme", {"value": {"dark": True}, "index": False})
    for statement_id, city, since in (("s1", "Porto", "2020"), ("s2", "Oslo", "2024"), ("s3", "Rome", "2025")):
        statement = {
            "id": statement_id,
            "relation": "lives_in",
            "object": city,
            "valid_from": f"{since}-01-01T00:00:00Z",
        }
        await client("POST", "/users/ana/knowledge", {"statements": [statement]})
    await client("DELETE", "/users/ana/knowledge/statements/s3")
    cited = {"id": "s4", "relation": "travels_to", "object": "Bergen", "message_id": "c1"}
    await client("POST", "/sessions/calls/knowledge", {"statements": [cited]})
    for fact_id, fact in (("u1", "Speaks Portuguese."), ("u2", "Sleeps badly on trains.")):
        await client("PUT", "/users/ana/core-memory", {"id": fact_id, "fact": fact})
    await client("DELETE", "/users/ana/core-memory/u2")
    await client("POST", "/sessions/bens/messages", {"role": "user", "content": "Bye.", "session": {"user_id": "ben"}})
    await client("PUT", "/users/ben/core-memory", {"id": "u1", "fact": "Leaves soon."})
    await client("DELETE", "/users/ben")


async def learn_all(client: StoryClient, user_id: str) -> None:
    """Wait until the model has read all messages of a user."""

    async def is_read() -> bool:
        return not (await client("POST", f"/users/{user_id}/learn"))["pending_messages"]

    await wait_until(is_read, "the model has read everything", within_s=60)


async def write_notes(client: StoryClient) -> None:
    """Have a model take notes, one of which replaces another; correct one, forget one, and delete the message of one."""
    await client("PATCH", "/learning", {"excluded_kinds": ["people"], "instructions": "Note hobbies."})
    texts = ("[home] I live in Graz", "[home replaces Graz] I live in Linz", "[likes] I row", "[diet] No fish", "[work] I teach")  # fmt: skip
    for number, text in enumerate(texts):
        message = {"id": f"n{number}", "role": "user", "content": text, "session": {"user_id": "cleo"}}
        await client("POST", "/sessions/cleos/messages", message)
        await learn_all(client, "cleo")
    notes = {note["message_id"]: note["id"] for note in (await client("GET", "/users/cleo/notes"))["notes"]}
    await client("PATCH", f"/users/cleo/notes/{notes['n2']}", {"text": "The user rows on Sundays."})
    await client("DELETE", f"/users/cleo/notes/{notes['n3']}")
    await client("DELETE", "/sessions/cleos/messages/n4")
    await learn_all(client, "cleo")


async def write_files(client: StoryClient) -> None:
    """Add files of a user and of an agent, replace one, and forget one."""
    await client.upload("/files/lease.md?user_id=ana", "# Rent\nThe rent is 800 euros.")
    await client.upload("/files/draft.txt?user_id=ana", "Soon forgotten.")
    await client.upload("/files/lease.md?user_id=ana", LEASE)
    await client.upload("/files/rules%2Fluggage.html?agent_id=planner", LUGGAGE_RULES)
    await client("DELETE", "/files/draft.txt?user_id=ana")


async def write_edited_chat(client: StoryClient) -> None:
    """Write a chat whose note comes from two messages; then regenerate an answer, and edit a message that has a note."""
    turns = (
        ("system", "You advise gardeners."),
        ("assistant", "Do you still keep bees in Narvik?"),
        ("user", f"[likes] {SHORT_ANSWER}"),
        ("assistant", "Then sow clover."),
        ("user", "[diet] No honey for me"),
        ("assistant", "Soon forgotten."),
    )
    messages = [{"id": f"e{number}", "role": role, "content": text} for number, (role, text) in enumerate(turns)]
    await client("POST", "/sessions/edited/messages", {"messages": messages, "session": {"user_id": "dora"}})
    await learn_all(client, "dora")
    await client("POST", "/sessions/edited/rewind", {"to": "e4"})
    replacement = [{"id": "e6", "role": "user", "content": "When does clover bloom?"}]
    await client("POST", "/sessions/edited/rewind", {"to": "e4", "replacement": replacement})
    await learn_all(client, "dora")


async def write_keyed_erasures(client: StoryClient) -> None:
    """Erase with idempotency keys, and then write what a late retry must spare."""
    await client.upload("/files/prices.html?user_id=emil", PRICES)
    await client("POST", "/sessions/retried/messages", {"id": "k1", "role": "user", "content": "Soon forgotten."})
    for idempotency_key, path in KEYED_ERASURES.items():
        await client.delete_once(path, idempotency_key)
    await client("PUT", "/sessions/retried/core-memory", {"id": "f1", "fact": "Pinned afterwards."})
    await client("POST", "/sessions/retried/messages", {"id": "k2", "role": "user", "content": "Said afterwards."})


async def write_private_messages(client: StoryClient) -> None:
    """Write two private messages with their replies, and erase one: its mark stays, for the sake of its reply."""
    messages = (
        {"id": "p1", "role": "user", "content": "I hid the spare key under the blue flowerpot.", "private": True},
        {"id": "p2", "role": "assistant", "content": "A good place for a spare key."},
        {"id": "p3", "role": "user", "content": "Soon forgotten.", "private": True},
        {"id": "p4", "role": "assistant", "content": "Then your savings are behind the mirror."},
        {"id": "p5", "role": "user", "content": "I grow basil on my balcony."},
    )
    await client("POST", "/sessions/private/messages", {"messages": messages, "session": {"user_id": "finn"}})
    await client("DELETE", "/sessions/private/messages/p3")


async def write_look_up(client: StoryClient) -> None:
    """Write a look-up as the adapters store it: with an empty result."""
    function = {"name": "search_memory", "arguments": '{"exact": "boat"}'}
    messages = (
        {"id": "u1", "role": "user", "content": "Did I name my boat?"},
        {"id": "u2", "role": "assistant", "tool_calls": [{"id": "c1", "type": "function", "function": function}]},
        {"id": "u3", "role": "tool", "tool_call_id": "c1", "content": ""},
        {"id": "u4", "role": "assistant", "content": "Not yet."},
    )
    await client("POST", "/sessions/looked-up/messages", {"messages": messages, "session": {"user_id": "gus"}})


async def collect_responses(client: StoryClient, as_of: int, release: int) -> Json:
    """Return the node's responses to the reads, and the top hit of each search."""
    groups = (READS, LATER, NEWEST, NOTES, FILES, CHAT, ERASURES, PRIVATE, LOOK_UPS)[: release + 1]
    paths = [path.format(as_of=as_of) for reads in groups for path in reads]
    top_hits = {
        query: (await client("POST", f"/sessions/{session_id}/search", {"query": query, "top_k": 1}))["results"][0][
            "id"
        ]
        for session_id, queries in SEARCHES.items()
        for query in queries
    }
    return {"index": client.index, "reads": {path: await client("GET", path) for path in paths}, "found": top_hits}


async def run_command(folder: Path, *argv: str) -> str:
    """Run a command on the node of `folder`, which is stopped, and return what it prints."""
    environ = {"ENGRAM_DATA_DIR": str(folder / "data"), "HOME": str(folder)}
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "engram", *argv, env=environ, stdout=asyncio.subprocess.PIPE
    )
    printed, _ = await process.communicate()
    assert process.returncode == 0, argv
    return printed.decode()


async def run_on_node(folder: Path, settings: Mapping[str, str], story: Any) -> Any:
    """Start a node on `folder`, run `story` against it, and stop it."""
    server = ServerProcess(folder, find_free_port(), settings)
    await asyncio.to_thread(server.start)
    try:
        async with aiohttp.ClientSession(server.url) as http:
            return await story(StoryClient(http))
    finally:
        await asyncio.to_thread(server.stop)


def build_note_taker(release: int) -> FakeNoteTaker:
    """Return the scripted model. For a release that stores cues, it writes `CUES`."""
    note_taker = FakeNoteTaker()

    def answer_with_cues(prompt: str) -> str:
        notes = json.loads(note_taker.answer(prompt))["notes"]
        notes = [
            note | {"text": "The user keeps bees in Narvik."} if note["quote"] == SHORT_ANSWER else note
            for note in notes
        ]
        return json.dumps({"notes": [note | {"cues": CUES.get(note["quote"], [])} for note in notes]})

    note_taker.override = answer_with_cues if release > 3 else None
    return note_taker


def learn_on_request(note_taker: FakeNoteTaker) -> dict[str, str]:
    """Return the settings of a node that takes notes only when the story asks for them."""
    return {**note_taker.environment, "KNOWLEDGE_DELAY_S": "3600"}


def pack(data: Path, target: Path) -> None:
    """Pack a node's data folder into an archive."""
    with tarfile.open(target, "w:xz") as archive:
        archive.add(data, "data")


async def write_standalone_files(folder: Path, target: Path, release: int) -> None:
    """Write the files of a node that has always been standalone."""
    async with FakeOpenAI() as openai:
        openai.poison = "poison"
        model = {
            "EMBEDDER": "openai",
            "OPENAI_BASE_URL": f"{openai.url}/v1",
            "EMBEDDING_MODEL": "far",
            "EMBEDDING_DIMENSION": "8",
        }
        await run_on_node(folder, {**model, **SHORT, "SUMMARIZER": "openai"}, write_abandoned_work)
    await run_command(folder, "reembed")
    responses: Json = {}

    async def write_story(client: StoryClient) -> None:
        as_of = await write_trip_session(client)
        await write_other_sessions(client)
        additions = (
            write_tool_calls,
            write_records_and_users,
            write_notes,
            write_files,
            write_edited_chat,
            write_keyed_erasures,
            write_private_messages,
            write_look_up,
        )
        for addition in additions[:release]:
            await addition(client)
        responses.update(await collect_responses(client, as_of, release))
        (target / "node.backup").write_bytes(await client.download("/backup"))
        write_compressed(target / "export.jsonl.xz", (await client.download("/export")).decode())

    with build_note_taker(release) as note_taker:
        await run_on_node(folder, {**SHORT, **(learn_on_request(note_taker) if release > 2 else {})}, write_story)
    now = json.loads(await run_command(folder, "replay", "--to", str(responses["index"]), "--json"))
    responses["digests"] = now["digests"]
    write_compressed(target / "answers.json.xz", json.dumps(responses, indent=1, ensure_ascii=False) + "\n")
    pack(folder / "data", target / "standalone.tar.xz")


async def write_cluster_files(folder: Path, target: Path) -> None:
    """Write the files of a node that started standalone, then formed a cluster, and was killed."""

    async def alone(client: StoryClient) -> None:
        await client("POST", "/sessions/before/messages", {"id": "m1", "role": "user", "content": "Alone."})

    await run_on_node(folder, {"SUMMARIZER": "off"}, alone)
    member = {"NODE_ID": "1", "RAFT_ADDR": f"127.0.0.1:{find_free_port()}", "SUMMARIZER": "off"}
    server = ServerProcess(folder, find_free_port(), member)
    async with asyncio.TaskGroup() as group, aiohttp.ClientSession(server.url) as http:
        ready = group.create_task(asyncio.to_thread(server.start))
        await wait_until(partial(try_form_cluster, http), "the cluster is formed", within_s=60)
        await ready
        await StoryClient(http)(
            "POST", "/sessions/after/messages", {"id": "m1", "role": "user", "content": "A cluster."}
        )
    await asyncio.to_thread(server.kill)
    pack(folder / "data", target / "cluster.tar.xz")


async def write_files_with_keys(folder: Path, target: Path) -> None:
    """Write the files of a node with two tenants and API keys. The keys are valid only for these files."""
    keys: dict[str, str] = {}
    with ServerProcess(folder, find_free_port(), {"SUMMARIZER": "off"}) as server:
        async with aiohttp.ClientSession(server.url) as http:
            client = StoryClient(http)
            keys["operator"] = (await client("POST", "/keys", {"name": "operator", "rights": ["operator"]}))["key"]
            http.headers["X-API-Key"] = keys["operator"]
            await client("PUT", "/tenants/acme", {"messages": 1000})
            http.headers["Engram-Tenant"] = "acme"
            for user_id in ("ana", "ben"):
                message = {"role": "user", "content": f"I am {user_id}.", "session": {"user_id": user_id}}
                await client("POST", f"/sessions/{user_id}/messages", message)
            for name, limits in (("tenant", {}), ("ana", {"user_id": "ana"}), ("revoked", {})):
                created = await client("POST", "/keys", {"name": name, "rights": ["read", "write"], **limits})
                keys[name] = created["key"]
                if name == "revoked":
                    await client("DELETE", f"/keys/{created['id']}")
        await asyncio.to_thread(server.stop)
    write_compressed(target / "keys.json.xz", json.dumps(keys, indent=1) + "\n")
    pack(folder / "data", target / "keyed.tar.xz")


async def write_recall_model_files(folder: Path, target: Path, release: int) -> None:
    """Write the files of a node whose recall model has read a long history and a file. It needs the models from the hub."""
    has_multilingual = release > 6

    async def write_long_history(client: StoryClient) -> None:
        messages = [{"role": "user", "content": f"Day {day}: {'we walk on. ' * 50}"} for day in range(20)]
        if release > 7:  # a long answer shares the vector of its request
            messages.append({"role": "assistant", "content": "Rest at each hut on the way. " * 80})
        await client.upload("/files/lease.md?user_id=ana", LEASE)
        await client("POST", "/sessions/long/messages", {"messages": messages, "session": {"user_id": "ana"}})
        if has_multilingual:
            text = "Wir wandern weiter, und das Wetter ist schön. " * 15
            messages = [{"role": "user", "content": f"Tag {day}: {text}"} for day in range(20)]
            await client("POST", "/sessions/german/messages", {"messages": messages, "session": {"user_id": "greta"}})

        async def is_read() -> bool:
            return b"\nengram_recall_vectors_pending 0" in await client.download("/metrics")

        await wait_until(is_read, "the recall model has read everything", within_s=300)

    hub = {name: value for name, value in os.environ.items() if name.startswith("HF_")}
    model = "multilingual" if has_multilingual else "minilm"
    await run_on_node(folder, {"ENGRAM_RECALL_MODEL": model, "SUMMARIZER": "off", **hub}, write_long_history)
    pack(folder / "data", target / "recall_model.tar.xz")


async def write_team_files(folder: Path, target: Path, release: int) -> None:
    """Write the files of a node with `TEAM_CHAT`, and a summary of its first three messages.

    No response is recorded: 0.7.0 showed the replies to private messages to the whole team, which later versions must not repeat.
    """

    async def write_chat(client: StoryClient) -> None:
        path = "/sessions/apollo-channel/messages"
        for message in list_team_chat(release):
            await client("POST", path, {"messages": [message], "session": {"user_id": "apollo"}})
            if message["id"] == "b2":
                await summarize(client, "apollo-channel")

    await run_on_node(folder, SHORT, write_chat)
    pack(folder / "data", target / "team.tar.xz")


async def try_form_cluster(http: aiohttp.ClientSession) -> bool:
    """Ask a node to form a cluster; return whether it did."""
    try:
        async with http.post("/cluster/init") as response:
            return response.ok
    except aiohttp.ClientError:
        return False


async def main(target: Path, release: int) -> None:
    """Write the golden data for all features of release number `release` into `target`."""
    with tempfile.TemporaryDirectory() as scratch:
        await write_standalone_files(Path(scratch) / "standalone", target, release)
        await write_cluster_files(Path(scratch) / "cluster", target)
        if release > 1:
            await write_files_with_keys(Path(scratch) / "keyed", target)
        if release > 5:
            await write_recall_model_files(Path(scratch) / "recall_model", target, release)
        if release > 8:
            await write_team_files(Path(scratch) / "team", target, release)


if __name__ == "__main__":
    asyncio.run(main(Path(sys.argv[1]), int(sys.argv[2])))
