"""Knowledge over random statements, messages and deletions: what is answered follows from what is left, on every node."""

import asyncio
import tempfile
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, Literal, NamedTuple

import msgspec
import pytest
from aiohttp import ClientSession
from hypothesis import example, given
from hypothesis import strategies as st

from engram.api.app import build_application
from engram.api.server import HttpServer
from tests.api.node import Entry, Node, running_node

pytestmark = pytest.mark.long

SESSIONS = ("s1", "s2")
HOME = "/users/ann/knowledge"
LISTS = (HOME, *(f"/sessions/{session_id}/knowledge" for session_id in SESSIONS))
READS = (
    *(f"{path}{query}" for path in LISTS for query in ("", "?history=true", "?valid_at=2026-02-15T00:00:00Z")),
    "/sessions/s1/knowledge/entities/user",
    "/sessions/s1/knowledge/path?from=user&to=Porto",
    "/sessions/s1/knowledge/export?format=dot",
    "/knowledge/global",
    "/knowledge/global/conflicts",
    "/knowledge/global/entities/Ana/sources",
)

Kind = Literal["say", "state", "state of user", "forget", "forget of user", "delete message", "delete session"]


class Step(NamedTuple):
    """A write; each kind uses the fields that it needs."""

    kind: Kind
    session_id: str
    item: str
    message_id: str | None
    subject: str
    city: str
    month: int


STEPS = st.lists(
    st.builds(
        Step,
        st.sampled_from(
            ["say", "state", "state of user"] * 3 + ["forget", "forget of user", "delete message", "delete session"]
        ),
        st.sampled_from(SESSIONS),
        st.sampled_from(["i1", "i2"]),
        st.sampled_from([None, "i1", "i2"]),
        st.sampled_from(["", "Ana"]),
        st.sampled_from(["Porto", "Oslo", "Rome"]),
        st.integers(1, 4),
    ),
    min_size=6,
    max_size=20,
)

WRITTEN_AND_DELETED: Sequence[tuple[Kind, str, str, int]] = (
    ("say", "i1", "Porto", 1),
    ("state of user", "i1", "Porto", 1),
    ("state", "i1", "Oslo", 2),
    ("state", "i2", "Rome", 3),
    ("delete message", "i1", "", 1),
)


@asynccontextmanager
async def serving(folder: Path, log: Sequence[Entry] = ()) -> AsyncIterator[tuple[Node, ClientSession]]:
    await asyncio.to_thread(folder.mkdir)
    async with running_node(folder, log) as node:
        await node.projector.wait_applied(len(log), timeout_s=30)
        server = HttpServer(build_application(node.services()), host="127.0.0.1", port=0, stop_s=1)
        await server.start()
        try:
            async with ClientSession(server.url) as http:
                yield node, http
        finally:
            await server.stop()


async def write(http: ClientSession, step: Step) -> None:
    session, when = f"/sessions/{step.session_id}", f"2026-0{step.month}-01T00:00:00Z"
    owner = {"user_id": "ann" if step.session_id == "s1" else "ben"}
    statement = {
        "id": step.item, "subject": step.subject, "relation": "lives_in", "object": step.city, "valid_from": when,
        "message_id": step.message_id,
    }  # fmt: skip
    match step.kind:
        case "say":
            text = f"Well. Ana lives in {step.city}" if step.subject else f"Well. I moved to {step.city}"
            message = {"id": step.item, "role": "user", "content": text, "timestamp": when, "session": owner}
            await http.post(f"{session}/messages", json=message)
            response = await http.put(f"{session}/visibility", json={"visibility": "Shared"})
        case "state":
            response = await http.post(f"{session}/knowledge", json={"statements": [statement], "session": owner})
        case "state of user":
            statement["session_id"] = step.message_id and step.session_id
            response = await http.post(HOME, json={"statements": [statement]})
        case "forget":
            response = await http.delete(f"{session}/knowledge/statements/{step.item}")
        case "forget of user":
            response = await http.delete(f"{HOME}/statements/{step.item}")
        case "delete message":
            response = await http.delete(f"{session}/messages/{step.item}")
        case _:
            response = await http.delete(session)
    assert response.status in {200, 204, 404, 409}, await response.text()


async def read_responses(http: ClientSession) -> dict[str, bytes]:
    bodies = {path: await (await http.get(path)).read() for path in READS}
    context = await (await http.get("/sessions/s1/context?long_term_top_k=0")).json()
    return {path: body for path, body in bodies.items() if b'"request_id"' not in body} | {
        "context": context.get("context", "").encode()
    }


def edges_in(responses: Mapping[str, bytes], path: str) -> list[Any]:
    edges: list[Any] = msgspec.json.decode(responses[path])["edges"]
    return edges


async def check_sources(http: ClientSession, edges: Sequence[Any]) -> None:
    for source in (source for edge in edges for source in edge["sources"]):
        if source["message_id"] is None:
            assert (source["quote"], source["statement_id"] is None) == ("", False)
            continue
        message = await http.get(f"/sessions/{source['session_id']}/messages/{source['message_id']}")
        assert message.status == 200
        assert source["quote"] in (await message.json())["content"]


@pytest.mark.slow
@example([Step(kind, "s1", item, "i1", "", place, month) for kind, item, place, month in WRITTEN_AND_DELETED])
@example([Step(kind, "s1", item, None, "", place, month) for kind, item, place, month in WRITTEN_AND_DELETED[1:4]])
@given(STEPS)
def test_knowledge_follows_from_what_is_left_of_the_log(steps: list[Step]) -> None:
    async def check(folder: Path) -> None:
        whole: list[Entry] = []
        async with serving(folder / "first") as (node, http):
            for step in steps:
                await write(http, step)
                whole += node.log.stored_entries[len(whole) :]
                for path in ("/sessions/s1/knowledge", "/sessions/s1/context"):  # what is cached now must not stay
                    await (await http.get(path)).read()
            responses, erased = await read_responses(http), list(node.log.stored_entries)
            for path in LISTS:
                await check_sources(http, edges_in(responses, f"{path}?history=true"))
                subjects = [edge["from"] for edge in edges_in(responses, path)]
                assert len(subjects) == len(set(subjects)), "one lives in one place at a time"
        for name, log in (("whole", whole), ("erased", erased)):
            async with serving(folder / name, log) as (_, http):
                assert await read_responses(http) == responses, name

    with tempfile.TemporaryDirectory() as name:
        asyncio.run(check(Path(name)))
