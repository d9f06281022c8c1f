"""A client whose data expires or is erased, and the checks that neither happens too early or too late."""

import asyncio
import itertools
import random
from collections.abc import AsyncIterator, Collection
from contextlib import asynccontextmanager
from time import perf_counter
from typing import NamedTuple

from benchmarks.measurement.http_connection import HttpResponse, build_request
from tests.cluster.cluster_process import SETTLE_S_MAX, Cluster
from tests.cluster.http_requests import UnexpectedResponseError, format_response
from tests.cluster.waiting import deadline, pause, wait_until
from tests.cluster.workload import FailoverClient, WorkloadOptions, get_log_index

LIFE_DAYS = 30
"""How long sessions, documents and old versions last. The wrong clocks of the drill are off by more."""

SETTINGS = {"ENGRAM_SESSION_DAYS": str(LIFE_DAYS), "ENGRAM_RECORD_HISTORY_DAYS": str(LIFE_DAYS)}

ERASED_SHOWN_S_MAX = 20.0
"""How long after an erasure a ready member may show the text. A member finds out within about ten seconds that it is stalled."""

STEP_S = 0.5
SECRETS = "/sessions/secrets/messages"
SECRETS_KEPT = 3
"""A message is erased so many steps after its write: a member that stalls in between has the text, and not the erasure."""


class LastingRead(NamedTuple):
    """A read that must succeed for LIFE_DAYS, and when its data was acknowledged."""

    path: str
    written_s: float


class AgeingData:
    """Writes data that must last, data that expires at once, and messages that it erases."""

    def __init__(self, cluster: Cluster, rng: random.Random, options: WorkloadOptions) -> None:
        self._cluster = cluster
        self._client = FailoverClient(cluster.ports, rng, options)
        self._lasting: list[LastingRead] = []
        self._erased_s: dict[str, float] = {}
        """When the erasure of each message was acknowledged."""
        self._leaks: dict[int, str] = {}

    @property
    def failures(self) -> list[str]:
        """The responses that no fault excuses."""
        return [*self._leaks.values(), *self._client.failures]

    @property
    def erased_count(self) -> int:
        """The number of acknowledged erasures."""
        return len(self._erased_s)

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Write, and watch all members for erased text, for the duration of the context. Then check all data once more."""
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(self._write())]
            tasks += [group.create_task(self._watch(node_id)) for node_id in self._cluster.ports]
            yield
            for task in tasks:
                task.cancel()
        await self._check_expiry_works()
        await self.check_nothing_expired()

    async def check_nothing_expired(self, since_s: float = 0.0) -> None:
        """Check that every member has the lasting data that was written after `since_s`.

        Raises:
            UnexpectedResponseError: One has not.
        """
        for read in [read for read in self._lasting if read.written_s >= since_s]:
            for node_id in self._cluster.ports:
                response = await self._read(node_id, read.path)
                if response.status != 200:
                    raise UnexpectedResponseError(
                        f"lost, or expired early: {read.path} on node {node_id}: {format_response(response)}"
                    )

    async def _check_expiry_works(self) -> None:
        """Wait until a new document of a short life is erased on all members, so that not even their history has it."""
        path = "/documents/brief/last"
        try:
            async with deadline("a write is accepted", within_s=SETTLE_S_MAX):
                response = await _send(self._client, "PUT", path, {"value": {}, "expires_in_s": 1})
        finally:
            self._client.disconnect()
        path += f"?as_of={get_log_index(response)}&min_index={get_log_index(response)}"

        async def is_erased() -> bool:
            return all([(await self._read(node_id, path)).status == 404 for node_id in self._cluster.ports])

        await wait_until(is_erased, "an expired document is erased", within_s=SETTLE_S_MAX, every_s=STEP_S)

    async def wait_erased_text_hidden(self) -> None:
        """Wait until no ready member shows what is erased by now, or for as long as one may."""
        erased, end_s = set(self._erased_s), perf_counter() + ERASED_SHOWN_S_MAX + 2 * STEP_S
        for node_id in self._cluster.ports:
            while await self._find_shown(node_id, erased) and perf_counter() < end_s:
                await pause(STEP_S)

    async def _write(self) -> None:
        try:
            for step in itertools.count():
                await self._write_lasting(step)
                await _send(self._client, "PUT", f"/documents/brief/{step}", {"value": {}, "expires_in_s": 1})
                await _send(self._client, "POST", SECRETS, {"id": f"m{step}", "role": "user", "content": "a secret"})
                if step >= SECRETS_KEPT:
                    await _send(self._client, "DELETE", f"{SECRETS}/m{step - SECRETS_KEPT}")
                    self._erased_s[f"m{step - SECRETS_KEPT}"] = perf_counter()
                await pause(STEP_S)
        finally:
            self._client.disconnect()

    async def _write_lasting(self, step: int) -> None:
        """Write a session and a document that are never touched again, and an old version of the latter."""
        session, document = f"/sessions/idle-{step}/messages", f"/documents/lasting/{step}"
        life_s = LIFE_DAYS * 86_400
        await _send(self._client, "POST", session, {"id": "m", "role": "user", "content": "written once"})
        old = await _send(self._client, "PUT", document, {"value": {"version": 1}, "expires_in_s": life_s})
        new = await _send(self._client, "PUT", document, {"value": {"version": 2}, "expires_in_s": life_s})
        paths = (f"{session}/m?", f"{document}?", f"{document}?as_of={get_log_index(old)}&")
        self._lasting += [LastingRead(f"{path}min_index={get_log_index(new)}", perf_counter()) for path in paths]

    async def _watch(self, node_id: int) -> None:
        while True:
            await pause(STEP_S)
            before_s = perf_counter() - ERASED_SHOWN_S_MAX
            overdue = {message_id for message_id, erased_s in self._erased_s.items() if erased_s < before_s}
            if shown := await self._find_shown(node_id, overdue):
                leak = f"node {node_id} is ready, and shows {shown}, erased over {ERASED_SHOWN_S_MAX:g} s ago"
                self._leaks.setdefault(node_id, leak)

    async def _find_shown(self, node_id: int, erased_ids: Collection[str]) -> list[str]:
        """Return which of these messages a member shows, if it is ready before and after that."""
        if not erased_ids or await self._cluster.get_json(node_id, "/ready") is None:
            return []
        page = await self._cluster.get_json(node_id, f"{SECRETS}?order=asc") or {"messages": []}
        shown = [message["id"] for message in page["messages"] if message["id"] in erased_ids]
        return shown if shown and await self._cluster.get_json(node_id, "/ready") is not None else []

    async def _read(self, node_id: int, path: str) -> HttpResponse:
        async with deadline(f"node {node_id} answers {path}", within_s=SETTLE_S_MAX):
            while (response := await self._cluster.send(node_id, "GET", path)) is None or response.status == 503:
                self._cluster.check_alive(node_id)
                await pause(STEP_S)
        return response


async def _send(client: FailoverClient, method: str, path: str, body: object = None) -> HttpResponse:
    """Repeat a write until it is acknowledged."""
    request = build_request(method, path, body)
    while (response := await client.attempt(request, {200, 204})) is None:
        await pause(0.05)
    return response
