"""The upgrade drill's chat, with the recall model on. It needs MiniLM from the hub."""

import asyncio
import os
import sqlite3
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from dataclasses import replace
from typing import Any

import msgspec

from benchmarks.measurement.http_connection import HttpResponse, build_request, session_path
from engram.inference.pretrained.sentence_model import MINILM_NAME
from tests.cluster.cluster_process import OPERATOR_KEY
from tests.cluster.context import DrillContext
from tests.cluster.http_requests import UnexpectedResponseError, format_response
from tests.cluster.upgrade_clients import ACCEPTED_S_MAX, LONG_TIMEOUT_OPTIONS, PAUSE_S
from tests.cluster.waiting import deadline, pause, wait_until
from tests.cluster.workload import FailoverClient, WorkloadOptions, get_log_index
from tests.test_recall_model_node import CHORES, NOW, run_command

ENVIRON = {"ENGRAM_RECALL_MODEL": "minilm"} | {
    name: value for name, value in os.environ.items() if name.startswith("HF_")
}

FEW_WRITES = WorkloadOptions(writers=1, pause_s=0.5, batch_share=0, text_bytes=8, timeout_s=5.0)
"""For the other clients: the log comes to rest only when the model has read their messages, too."""

TURNS_PER_CHAT = 8
TURN_PAUSE_S = 0.5
COMPARED_PROMPTS = 10


class ChatClient:
    """One user's turns: a request, its prompt, and a long answer. The first request of each chat is erased."""

    def __init__(self, context: DrillContext) -> None:
        self._context = context
        self._cluster = context.cluster
        options = replace(LONG_TIMEOUT_OPTIONS, access=self._cluster.access)
        self._caller = FailoverClient(self._cluster.ports, context.rng, options)
        self._is_stopping = False
        self._turn_count = 0
        self._texts: dict[str, list[str]] = {}
        """What each session must have."""
        self._prompts: list[tuple[str, int]] = []
        """Their paths and log indexes."""

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Give the user a history that the model has read, chat during the upgrade and after it, and check all members."""
        try:
            for _ in range(2):
                await self._chat()
            await self._wait_for_vectors()
            async with asyncio.TaskGroup() as group:
                group.create_task(self._chat_until_stopped())
                yield
                self._is_stopping = True
            await self._chat()
        finally:
            self._caller.disconnect()
        assert not self._caller.failures, self._caller.failures[0]
        await self._wait_for_vectors()
        await self._check_members()
        await self._compare_prompts()
        self._context.record_measurement("chat turns", self._turn_count)

    async def _chat_until_stopped(self) -> None:
        while not self._is_stopping:
            await self._chat()

    async def _chat(self) -> None:
        session_id = f"chat-{len(self._texts)}"
        self._texts[session_id] = []
        path = session_path(session_id, "/prompt")
        for _ in range(TURNS_PER_CHAT):
            self._turn_count += 1
            request, *sentences = self._context.rng.sample(CHORES, 6)
            index = await self._add(session_id, "user", request)
            await self._send("POST", f"{path}?min_index={index}", {})
            await self._add(session_id, "assistant", " ".join(sentences))
            await pause(TURN_PAUSE_S)
        self._prompts.append((path, index))
        await self._send("DELETE", session_path(session_id, "/messages/m0"))
        del self._texts[session_id][0]

    async def _add(self, session_id: str, role: str, text: str) -> int:
        texts = self._texts[session_id]
        body = {
            "messages": [{"id": f"m{len(texts)}", "role": role, "content": text}],
            "session": {"user_id": "chatter"},
        }
        response = await self._send("POST", session_path(session_id, "/messages"), body)
        texts.append(text)
        return get_log_index(response)

    async def _send(self, method: str, path: str, body: object = None) -> HttpResponse:
        request = build_request(method, path, body)
        self._caller.choose_node()
        async with deadline(f"{path} is accepted", within_s=ACCEPTED_S_MAX):
            while (response := await self._caller.attempt(request, {200, 204})) is None:
                await pause(PAUSE_S)
        return response

    def _count_vectors(self, node_id: int, condition: str = "true") -> int:
        query = f"SELECT count(*) FROM recall_vectors JOIN sessions USING (session_key) WHERE session_id LIKE 'chat-%' AND {condition}"
        with closing(sqlite3.connect(self._cluster.nodes[node_id].data / "projections.db")) as connection:
            return int(connection.execute(query).fetchone()[0])

    async def _wait_for_vectors(self) -> None:
        async def has_all() -> bool:
            return all(self._count_vectors(each) == sum(map(len, self._texts.values())) for each in self._cluster.ports)

        await wait_until(has_all, "the recall model has read the chats", within_s=2 * ACCEPTED_S_MAX, every_s=0.5)

    async def _check_members(self) -> None:
        for node_id, node in self._cluster.nodes.items():
            for session_id, texts in self._texts.items():
                page = await self._read(node_id, "GET", session_path(session_id, "/messages"))
                assert [each["content"] for each in page["messages"]] == texts, (
                    f"{session_id} differs on node {node_id}"
                )
            assert self._count_vectors(node_id, "shares_previous"), f"no answer shares a vector on node {node_id}"
            key = {} if self._cluster.access.key is None else {"ENGRAM_KEY": OPERATOR_KEY}
            await asyncio.to_thread(run_command, node, "verify", "--url", node.url, **key)

    async def _compare_prompts(self) -> None:
        """Repeat prompts from all stages of the upgrade on each member."""
        step = 1 + len(self._prompts) // COMPARED_PROMPTS
        ranked_count = 0
        for path, index in self._prompts[::-step]:
            body = {"now": NOW, "explain": True, "max_tokens": 2000}  # a memory that fits is not ranked
            first, *others = [
                await self._read(each, "POST", f"{path}?as_of={index}", body) for each in self._cluster.ports
            ]
            assert all(each["arguments"] == first["arguments"] for each in others), f"the members differ on {path}"
            ranked_count += MINILM_NAME in str(first["explain"].get("vectors"))
        assert ranked_count, "the recall model ranked no prompt"
        self._context.record_measurement("equal prompts that the recall model ranked", ranked_count)

    async def _read(self, node_id: int, method: str, path: str, body: object = None) -> Any:
        response = await self._cluster.send(node_id, method, path, body, timeout_s=ACCEPTED_S_MAX)
        if response is None or response.status != 200:
            raise UnexpectedResponseError(f"{path} on node {node_id}: {format_response(response)}")
        return msgspec.json.decode(response.body)
