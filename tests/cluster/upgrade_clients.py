"""Clients of a cluster that is upgraded: one that deletes, and one that uses what only the new version knows."""

import asyncio
import random
from collections.abc import Mapping, Sequence
from types import TracebackType
from typing import Any, Self

import msgspec

from benchmarks.measurement.http_connection import HttpConnection, HttpResponse, build_request, session_path
from tests.cluster.asking import AnswerError, ask, told
from tests.cluster.cluster_process import Cluster
from tests.cluster.waiting import pause
from tests.cluster.workload import Caller, Habits

PATIENT = Habits(timeout_s=20.0)
"""A deletion is answered when the text is gone from the disk."""
PAUSE_S = 0.05
DELETED_EVERY = 8
"""Sessions, of which one is deleted as a whole."""
PICTURE_BYTES = 1536 * 1024
LONG_BYTES = 1024 * 1024
"""The longest text of a message. The released version itself accepts a quarter of it."""
DOCUMENT, FORGOTTEN_DOCUMENT = "/documents/pioneer/state", "/documents/pioneer.own/state"


class Forgetter:
    """Writes batches and facts, deletes some of them, and remembers what has to be left."""

    def __init__(self, ports: Mapping[int, int], rng: random.Random) -> None:
        self.messages: dict[str, list[str]] = {}
        """Texts that each session must have, in order; none: it was deleted."""
        self.facts: dict[str, list[str]] = {}
        self._caller = Caller(ports, rng, PATIENT)
        self._stopping = asyncio.Event()
        self._group = asyncio.TaskGroup()

    async def __aenter__(self) -> Self:
        await self._group.__aenter__()
        self._group.create_task(self._run())
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None
    ) -> None:
        self._stopping.set()
        await self._group.__aexit__(kind, error, at)

    async def _run(self) -> None:
        try:
            while not self._stopping.is_set():
                await self._write_and_delete(f"forgetful-{len(self.messages)}")
                await pause(PAUSE_S)
        finally:
            self._caller.hang_up()

    async def _write_and_delete(self, session_id: str) -> None:
        texts = [f"{what} of {session_id}" for what in ("the first", "the second", "the third")]
        drafts = [{"id": f"m{place}", "role": "user", "content": text} for place, text in enumerate(texts)]
        await self._ask("POST", session_path(session_id, "/messages"), {"messages": drafts})
        for place in range(2):
            fact = {"id": f"f{place}", "fact": f"fact {place} of {session_id}"}
            await self._ask("PUT", session_path(session_id, "/core-memory"), fact)
        await self._ask("DELETE", session_path(session_id, "/messages/m1"))
        await self._ask("DELETE", session_path(session_id, "/core-memory/f0"))
        kept, facts = [texts[0], texts[2]], [f"fact 1 of {session_id}"]
        if len(self.messages) % DELETED_EVERY == DELETED_EVERY - 1:
            await self._ask("DELETE", session_path(session_id))
            kept, facts = [], []
        self.messages[session_id], self.facts[session_id] = kept, facts

    async def _ask(self, method: str, path: str, body: object = None) -> None:
        request = build_request(method, path, body)
        while await self._caller.attempt(request, {200, 204}) is None:
            await pause(PAUSE_S)


class Pioneer:
    """Sends batches with everything that the released version does not know, and deletes one message of each."""

    def __init__(self) -> None:
        self.sent: dict[str, list[dict[str, Any]]] = {}
        """What each session must have: fields of its messages, as they are given back."""
        self.document: Mapping[str, int] | None = None
        """The value that DOCUMENT must have."""

    async def write(self, cluster: Cluster) -> None:
        """Write one session, by way of nodes of the new version alone."""
        session_id = f"pioneer-{len(self.sent)}"
        drafts = [_draft(session_id, place) for place in range(3)]
        long = {"id": "long", "role": "user", "content": f"{session_id} " + "long text " * (LONG_BYTES // 10 - 10)}
        silent = {"role": "assistant", "content": None, "tool_calls": [{"id": session_id}]}
        shown = {"role": "user", "content": [{"type": "image_url", "image_url": {"url": "A" * PICTURE_BYTES}}]}
        path = session_path(session_id, "/messages")
        await _do(cluster, "POST", path, {"messages": drafts})
        await _do(cluster, "POST", path, long)
        await _do(cluster, "POST", path, {"id": "silent", **silent})
        await _do(cluster, "POST", path, {"id": "shown", **shown})
        await _do(cluster, "DELETE", f"{path}/m1")
        for draft in drafts:
            del draft["timestamp"]  # it is given back in UTC; what was said of its zone is in the digests
        self.sent[session_id] = [
            drafts[0],
            drafts[2],
            long,
            {"id": "silent", "original": silent},
            {"id": "shown", "original": shown},
        ]

    async def change_documents(self, cluster: Cluster) -> None:
        """Write a document, and forget a user: refused while a node could not read that, and done once all can."""
        value = {"sessions": len(self.sent)}
        forgotten = {"value": value, "user_id": "pioneer"}
        for request in (
            ("PUT", DOCUMENT, {"value": value}),
            ("PUT", FORGOTTEN_DOCUMENT, forgotten),
            ("DELETE", "/users/pioneer", None),
        ):
            await _do(cluster, *request, is_too_new=bool(cluster.older))
        self.document = None if cluster.older else value


async def _do(cluster: Cluster, method: str, path: str, body: object = None, *, is_too_new: bool = False) -> None:
    """Have a node of the new version do it, which leads, or is made to lead again; with `is_too_new` it must refuse."""
    while True:
        leader = await cluster.find_leader()
        if leader in cluster.older:
            newer = min(set(cluster.ports) - cluster.older)
            await cluster.change("/cluster/transfer-leadership", {"node_id": newer})
            continue
        answer = await ask(cluster.ports[leader], method, path, body, timeout_s=PATIENT.timeout_s)
        if answer is not None and (b"nodes_too_old" in answer.body if is_too_new else answer.status in {200, 204}):
            return
        if answer is not None and answer.status not in {307, 503, 504}:
            raise AnswerError(f"node {leader} answered {told(answer)}")


def _draft(session_id: str, place: int) -> dict[str, Any]:
    return {
        "id": f"m{place}",
        "role": "user",
        "content": f"message {place} of {session_id}",
        "timestamp": f"2026-05-0{place + 1}T09:30:00.000+02:00",
        "metadata": {"tags": ["a", "b"], "number": place},
        "data": {"order": [place, session_id]},
    }


async def check_left(cluster: Cluster, forgetter: Forgetter, pioneer: Pioneer) -> list[str]:
    """Return what any node has otherwise than the two left it."""
    problems: list[str] = []
    for node_id, port in cluster.ports.items():
        async with HttpConnection.connect(port) as connection:
            for session_id, texts in forgetter.messages.items():
                found = [message["content"] for message in await _listed(connection, session_id, "messages")]
                facts = [fact["fact"] for fact in await _listed(connection, session_id, "core-memory", "facts")]
                if (found, facts) != (texts, forgetter.facts[session_id]):
                    problems.append(f"node {node_id}: {session_id} has {found} and {facts}, not {texts}")
            for session_id, drafts in pioneer.sent.items():
                stored = await _listed(connection, session_id, "messages")
                problems += [f"node {node_id}: {session_id}: {line}" for line in _changed(drafts, stored)]
            for path, value in ((DOCUMENT, pioneer.document), (FORGOTTEN_DOCUMENT, None)):
                answer = await connection.send(build_request("GET", path))
                if msgspec.json.decode(answer.body).get("value") != value:
                    problems.append(f"node {node_id}: {path} is not {value}: {told(answer)}")
    return problems


def _changed(drafts: Sequence[Mapping[str, Any]], stored: Sequence[Mapping[str, Any]]) -> list[str]:
    if [draft["id"] for draft in drafts] != [message["id"] for message in stored]:
        return [f"has {[message['id'] for message in stored]}"]
    return [
        f"{field} of {draft['id']} is {str(message.get(field))[:80]}, not {str(value)[:80]}"
        for draft, message in zip(drafts, stored, strict=True)
        for field, value in draft.items()
        if message.get(field) != value
    ]


async def _listed(connection: HttpConnection, session_id: str, what: str, key: str = "") -> list[dict[str, Any]]:
    answer: HttpResponse = await connection.send(build_request("GET", session_path(session_id, f"/{what}")))
    if answer.status == 404:
        return []
    assert answer.status == 200, told(answer)
    items: list[dict[str, Any]] = msgspec.json.decode(answer.body)[key or what]
    return items
