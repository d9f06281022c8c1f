"""Clients for the upgrade drill: one that deletes, and one that writes every field through the new version."""

import asyncio
import random
from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from functools import partial
from types import TracebackType
from typing import Any, Self

import msgspec

from benchmarks.measurement.http_connection import build_request, session_path
from tests.cluster.checks import PAGE_S_MAX, fetch_page
from tests.cluster.cluster_process import Cluster
from tests.cluster.connections import Access, MemberConnections
from tests.cluster.http_requests import UnexpectedResponseError, format_response
from tests.cluster.waiting import deadline, pause
from tests.cluster.workload import FINISH_S_MAX, FailoverClient, WorkloadOptions

LONG_TIMEOUT_OPTIONS = WorkloadOptions(timeout_s=20.0)
"""A deletion gets its response only after the text is erased from disk."""
ACCEPTED_S_MAX = 180.0
PAUSE_S = 0.05
DELETED_EVERY = 8
"""One in this many sessions is deleted entirely."""
PICTURE_BYTES = 1536 * 1024
LONG_BYTES = 1024 * 1024
"""Maximum size of a message's text."""
DOCUMENT, FORGOTTEN_DOCUMENT = "/documents/pioneer/state", "/documents/pioneer.own/state"


class DeletingClient:
    """Writes batches and facts, deletes some of them, and records what must remain."""

    def __init__(self, ports: Mapping[int, int], access: Access, rng: random.Random) -> None:
        self.messages: dict[str, list[str]] = {}
        """The texts that each session must have, in order; empty if the session was deleted."""
        self.facts: dict[str, list[str]] = {}
        self._caller = FailoverClient(ports, rng, replace(LONG_TIMEOUT_OPTIONS, access=access))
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
        async with deadline("the deleting client's requests are accepted", within_s=FINISH_S_MAX):
            await self._group.__aexit__(kind, error, at)

    async def _run(self) -> None:
        try:
            while not self._stopping.is_set():
                await self._write_and_delete(f"forgetful-{len(self.messages)}")
                await pause(PAUSE_S)
        finally:
            self._caller.disconnect()

    async def _write_and_delete(self, session_id: str) -> None:
        texts = [f"{what} of {session_id}" for what in ("the first", "the second", "the third")]
        drafts = [{"id": f"m{number}", "role": "user", "content": text} for number, text in enumerate(texts)]
        await self._send_until_accepted("POST", session_path(session_id, "/messages"), {"messages": drafts})
        for number in range(2):
            fact = {"id": f"f{number}", "fact": f"fact {number} of {session_id}"}
            await self._send_until_accepted("PUT", session_path(session_id, "/core-memory"), fact)
        await self._send_until_accepted("DELETE", session_path(session_id, "/messages/m1"))
        await self._send_until_accepted("DELETE", session_path(session_id, "/core-memory/f0"))
        remaining_texts, facts = [texts[0], texts[2]], [f"fact 1 of {session_id}"]
        if len(self.messages) % DELETED_EVERY == DELETED_EVERY - 1:
            await self._send_until_accepted("DELETE", session_path(session_id))
            remaining_texts, facts = [], []
        self.messages[session_id], self.facts[session_id] = remaining_texts, facts

    async def _send_until_accepted(self, method: str, path: str, body: object = None) -> None:
        request = build_request(method, path, body)
        self._caller.choose_node()
        while await self._caller.attempt(request, {200, 204}) is None:
            await pause(PAUSE_S)


class EveryFieldClient:
    """Sends batches that use every field of a message, and deletes one message of each."""

    def __init__(self) -> None:
        self.sent: dict[str, list[dict[str, Any]]] = {}
        """The expected message fields of each session, as the API returns them."""
        self.document: Mapping[str, int] | None = None
        """The value that DOCUMENT must have."""

    async def write(self, cluster: Cluster) -> None:
        """Write one session, using only nodes of the new version."""
        session_id = f"pioneer-{len(self.sent)}"
        drafts = [_build_draft(session_id, number) for number in range(3)]
        long = {"id": "long", "role": "user", "content": f"{session_id} " + "long text " * (LONG_BYTES // 10 - 10)}
        silent = {"role": "assistant", "content": None, "tool_calls": [{"id": session_id}]}
        with_image = {"role": "user", "content": [{"type": "image_url", "image_url": {"url": "A" * PICTURE_BYTES}}]}
        path = session_path(session_id, "/messages")
        await send_to_new_leader(cluster, "POST", path, {"messages": drafts})
        await send_to_new_leader(cluster, "POST", path, long)
        await send_to_new_leader(cluster, "POST", path, {"id": "silent", **silent})
        await send_to_new_leader(cluster, "POST", path, {"id": "shown", **with_image})
        await send_to_new_leader(cluster, "DELETE", f"{path}/m1")
        for draft in drafts:
            del draft["timestamp"]  # it is given back in UTC; what was said of its zone is in the digests
        self.sent[session_id] = [
            drafts[0],
            drafts[2],
            long,
            {"id": "silent", "original": silent},
            {"id": "shown", "original": with_image},
        ]

    async def change_documents(self, cluster: Cluster) -> None:
        """Write a document and forget a user."""
        value = {"sessions": len(self.sent)}
        forgotten = {"value": value, "user_id": "pioneer"}
        for request in (
            ("PUT", DOCUMENT, {"value": value}),
            ("PUT", FORGOTTEN_DOCUMENT, forgotten),
            ("DELETE", "/users/pioneer", None),
        ):
            await send_to_new_leader(cluster, *request)
        self.document = value


async def send_to_new_leader(cluster: Cluster, method: str, path: str, body: object = None) -> None:
    """Send a request to a new-version leader, transferring leadership if needed.

    In a cluster with keys it goes through a running follower.
    """
    async with deadline(f"a leader of this version answers {method} {path}", within_s=ACCEPTED_S_MAX):
        while True:
            leader = await cluster.find_leader()
            if leader in cluster.old_version_ids:
                newer = min(set(cluster.ports) - cluster.old_version_ids)
                await cluster.post_to_leader("/cluster/transfer-leadership", {"node_id": newer})
                continue
            followers = [each for each in cluster.ports if each != leader and cluster.nodes[each].exit_code is None]
            node_id = leader if cluster.access.key is None else followers[0]
            response = await cluster.send(node_id, method, path, body, timeout_s=LONG_TIMEOUT_OPTIONS.timeout_s)
            if response is not None and response.status in {200, 204}:
                return
            if response is not None and response.status not in {307, 503, 504}:
                raise UnexpectedResponseError(f"node {node_id} answered {format_response(response)}")


def _build_draft(session_id: str, number: int) -> dict[str, Any]:
    return {
        "id": f"m{number}",
        "role": "user",
        "content": f"message {number} of {session_id}",
        "timestamp": f"2026-05-0{number + 1}T09:30:00.000+02:00",
        "metadata": {"tags": ["a", "b"], "number": number},
        "data": {"order": [number, session_id]},
    }


async def check_remaining_data(
    cluster: Cluster, deleting_client: DeletingClient, every_field_client: EveryFieldClient
) -> list[str]:
    """Return the differences between each node's data and what the two clients expect."""
    problems: list[str] = []
    with closing(MemberConnections(cluster.ports, cluster.access, PAGE_S_MAX)) as connections:
        for node_id in cluster.ports:
            fetch_list = partial(_fetch_list, connections, node_id)
            for session_id, texts in deleting_client.messages.items():
                stored_texts = [message["content"] for message in await fetch_list(session_id, "messages")]
                facts = [fact["fact"] for fact in await fetch_list(session_id, "core-memory", "facts")]
                if (stored_texts, facts) != (texts, deleting_client.facts[session_id]):
                    problems.append(f"node {node_id}: {session_id} has {stored_texts} and {facts}, not {texts}")
            for session_id, drafts in every_field_client.sent.items():
                stored = await fetch_list(session_id, "messages")
                problems += [f"node {node_id}: {session_id}: {line}" for line in _find_changed_fields(drafts, stored)]
            for path, value in ((DOCUMENT, every_field_client.document), (FORGOTTEN_DOCUMENT, None)):
                response = await fetch_page(connections, node_id, path)
                if msgspec.json.decode(response.body).get("value") != value:
                    problems.append(f"node {node_id}: {path} is not {value}: {format_response(response)}")
    return problems


def _find_changed_fields(drafts: Sequence[Mapping[str, Any]], stored: Sequence[Mapping[str, Any]]) -> list[str]:
    if [draft["id"] for draft in drafts] != [message["id"] for message in stored]:
        return [f"has {[message['id'] for message in stored]}"]
    return [
        f"{field} of {draft['id']} is {str(message.get(field))[:80]}, not {str(value)[:80]}"
        for draft, message in zip(drafts, stored, strict=True)
        for field, value in draft.items()
        if message.get(field) != value
    ]


async def _fetch_list(
    connections: MemberConnections, node_id: int, session_id: str, what: str, key: str = ""
) -> list[dict[str, Any]]:
    response = await fetch_page(connections, node_id, session_path(session_id, f"/{what}"))
    if response.status == 404:
        return []
    items: list[dict[str, Any]] = msgspec.json.decode(response.body)[key or what]
    return items
