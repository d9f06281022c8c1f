"""Every kind of write, delivered again after newer writes: those must stay.

A story is a write with what comes before and after it. All requests have an `Idempotency-Key`, and are sent until they are acknowledged,
so faults add attempts of their own.
"""

import asyncio
import itertools
import random
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, closing
from dataclasses import replace
from typing import NamedTuple

import msgspec

from benchmarks.measurement.http_connection import HttpResponse
from tests.cluster.checks import fetch_page
from tests.cluster.cluster_process import OPERATOR_KEY
from tests.cluster.connections import Access, MemberConnections, SendResult
from tests.cluster.http_requests import UnexpectedResponseError, format_response
from tests.cluster.waiting import pause, wait_until

ATTEMPT_S = 2.0
ACKNOWLEDGED_S_MAX = 90.0


class Write(NamedTuple):
    method: str
    path: str
    body: object = None

    @property
    def data(self) -> bytes:
        return (
            b""
            if self.body is None
            else self.body.encode()
            if isinstance(self.body, str)
            else msgspec.json.encode(self.body)
        )

    def build_headers(self, key: str) -> dict[str, str]:
        return {
            **({"Idempotency-Key": key} if key else {}),
            "Content-Type": "text/plain" if isinstance(self.body, str) else "application/json",
        }


class Story(NamedTuple):
    """After `write` is delivered again, the response to `read_path` must have `expected` once."""

    before: Sequence[Write]
    write: Write
    after: Sequence[Write]
    read_path: str
    expected: str = "newer"


def list_stories(name: str) -> Mapping[str, Story]:
    """Return a story for each kind of write. They share `name` as the id of their session, user and so on, so play only one."""
    return {**_list_session_stories(name), **_list_record_stories(name)}


def _list_session_stories(name: str) -> Mapping[str, Story]:
    session = f"/sessions/{name}"
    messages, facts, owner = f"{session}/messages", f"{session}/core-memory", {"session": {"user_id": name}}

    def add(message_id: str, text: str = "older") -> Write:
        return Write("POST", messages, {"id": message_id, "role": "user", "content": text, **owner})

    def pin(text: str, **fields: str) -> Write:
        return Write("PUT", facts, {"id": "f", "fact": text, **fields})

    def share(visibility: str) -> Write:
        return Write("PUT", f"{session}/visibility", {"visibility": visibility})

    newer, rewind, end = add("n", "newer"), Write("POST", f"{session}/rewind", {"to": "q"}), Write("DELETE", session)
    edit = rewind._replace(body={"to": "q", "replacement": [{"role": "user", "content": "edited"}]})
    return {
        "add": Story([], newer, [add("a")], messages),
        "create session": Story(
            [], Write("POST", "/sessions", {"session_id": name, "user_id": name}), [newer], messages
        ),
        "rewind": Story([add("q"), add("a")], rewind, [newer], messages),
        "rewind of nothing": Story([add("q")], rewind, [newer], messages),
        "edit": Story([add("q")], edit, [newer], messages),
        "clear": Story([add("q")], Write("DELETE", messages), [newer], messages),
        "clear of nothing": Story([], Write("DELETE", messages), [newer], messages),
        "delete message": Story([add("q")], Write("DELETE", f"{messages}/n"), [end, newer], messages),
        "delete session": Story([add("q")], end, [newer], messages),
        "forget user": Story([add("q")], Write("DELETE", f"/users/{name}"), [newer], messages),
        "visibility": Story([add("q")], share("shared"), [share("private")], session, '"Private"'),
        "pin": Story([], pin("older"), [Write("DELETE", f"{facts}/f")], facts, '"facts":[]'),
        "replace fact": Story([pin("oldest")], pin("older", replaces="f"), [pin("newer", replaces="f")], facts),
        "unpin": Story([pin("older")], Write("DELETE", f"{facts}/f"), [pin("newer")], facts),
    }


def _list_record_stories(name: str) -> Mapping[str, Story]:
    document, knowledge, tenant = f"/documents/{name}/d", f"/users/{name}/knowledge", f"/tenants/{name}"
    file, other_file = (f"/files/{each}.txt?user_id={name}" for each in "ab")

    def put(text: str) -> Write:
        return Write("PUT", document, {"value": {"text": text}})

    def state(text: str) -> Write:
        return Write("POST", knowledge, {"statements": [{"id": "s", "relation": "likes", "object": text}]})

    deletions = [{"delete": {"namespace": [each], "key": "d"}} for each in (f"{name}-other", name)]
    other_put, upload = put("older")._replace(path=f"/documents/{name}-other/d"), Write("PUT", file, "older")
    newer_file, statement = upload._replace(body="newer"), '"to":"newer"'
    return {
        "put document": Story([], put("older"), [put("newer")], document),
        "put document unchanged": Story([put("older")], put("older"), [put("newer")], document),
        "delete document": Story([put("older")], Write("DELETE", document), [put("newer")], document),
        "batch of documents": Story(
            [other_put], Write("POST", "/documents/batch", {"ops": deletions}), [put("newer")], document
        ),
        "put file": Story([], upload, [newer_file], file),
        "put file unchanged": Story([Write(*upload)], upload, [newer_file], file),
        "rename file": Story([upload], Write("PUT", f"{other_file}&old_name=a.txt", "older"), [newer_file], file),
        "delete file": Story([upload], Write("DELETE", file), [newer_file], file),
        "statement": Story([], state("older"), [state("newer")], knowledge, statement),
        "delete statement": Story(
            [state("older")], Write("DELETE", f"{knowledge}/statements/s"), [state("newer")], knowledge, statement
        ),
        "tenant": Story(
            [],
            Write("PUT", tenant, {"messages": 1}),
            [Write("PUT", tenant, {"messages": 4711})],
            tenant,
            '"messages":4711',
        ),
    }


class _Connections(MemberConnections):
    """Sends requests about tenants with the operator's key."""

    def __init__(self, ports: Mapping[int, int], access: Access, timeout_s: float) -> None:
        super().__init__(ports, access, timeout_s)
        self._operator = MemberConnections(ports, replace(access, key=OPERATOR_KEY), timeout_s)

    async def send(self, node_id: int, request: bytes) -> SendResult:
        is_for_operator = request.split()[1].startswith(b"/tenants/")
        return await (self._operator if is_for_operator else super()).send(node_id, request)

    def close(self) -> None:
        super().close()
        self._operator.close()


class LateWrites:
    """Plays the stories through random members of a cluster, and checks every member afterwards."""

    def __init__(self, prefix: str, ports: Mapping[int, int], access: Access, rng: random.Random) -> None:
        self._ports, self._rng = ports, rng
        self._access = access
        self._names = (f"{prefix}-{number}" for number in itertools.count())
        self._kinds = itertools.cycle(rng.sample(list(list_stories("")), len(list_stories(""))))
        self._played: list[tuple[str, str, Story]] = []

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Play during the context, and at its end until each kind was played. Then deliver all their writes once more."""
        stopping = asyncio.Event()
        with closing(_Connections(self._ports, self._access, ATTEMPT_S)) as connections:
            async with asyncio.TaskGroup() as group:
                group.create_task(self._play(connections, stopping))
                try:
                    yield
                finally:
                    stopping.set()
            for _, name, story in self._played:
                await self._send(connections, story.write, name)

    async def find_losses(self) -> list[str]:
        """Return the stories whose newer write a member does not have once."""
        losses = []
        with closing(_Connections(self._ports, self._access, ACKNOWLEDGED_S_MAX)) as connections:
            # Tenants have no linearizable read, so they come after those that have one.
            for kind, name, story in sorted(self._played, key=lambda each: each[0] == "tenant"):
                level = "" if kind == "tenant" else f"{'&' if '?' in story.read_path else '?'}consistency=linearizable"
                for node_id in self._ports:
                    response = await fetch_page(connections, node_id, story.read_path + level)
                    if response.body.count(story.expected.encode()) != 1:
                        losses.append(f"node {node_id}, after a late {kind} of {name}: {format_response(response)}")
        return losses

    async def _play(self, connections: MemberConnections, stopping: asyncio.Event) -> None:
        while not stopping.is_set() or len(self._played) < len(list_stories("")):
            kind, name = next(self._kinds), next(self._names)
            story = list_stories(name)[kind]
            for write in (*story.before, story.write, *story.after):
                await self._send(connections, write, name if write is story.write else next(self._names))
            await self._send(connections, story.write, name)
            self._played.append((kind, name, story))
            await pause(0 if stopping.is_set() else 0.1)

    async def _send(self, connections: MemberConnections, write: Write, key: str) -> None:
        headers = {"Host": "localhost", "Content-Length": len(write.data), **write.build_headers(key)}
        lines = [f"{write.method} {write.path} HTTP/1.1", *(f"{name}: {value}" for name, value in headers.items())]
        request = "\r\n".join([*lines, "", ""]).encode() + write.data

        async def is_acknowledged() -> bool:
            response = (await connections.send(self._rng.choice(sorted(self._ports)), request)).response
            if response is not None and response.status >= 300 and not _is_temporary(response):
                raise UnexpectedResponseError(f"{write.method} {write.path}: {format_response(response)}")
            return response is not None and response.status < 300

        await wait_until(
            is_acknowledged, f"{write.method} {write.path} is taken", within_s=ACKNOWLEDGED_S_MAX, every_s=0.05
        )


def _is_temporary(response: HttpResponse) -> bool:
    return response.status in {503, 504} or b'"deleted_meanwhile"' in response.body
