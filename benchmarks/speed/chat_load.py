"""Users who chat with a node, in the words of LoCoMo."""

import asyncio
import itertools
import re
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack
from typing import NamedTuple

from benchmarks.measurement.http_connection import HttpConnection, HttpResponse, build_request
from benchmarks.measurement.timing import Timing
from benchmarks.recall.datasets import load_conversations
from tests.cluster.http_requests import format_response, get_header
from tools.public_data import CONVERSATIONS_DIR

DEFAULTS = {"ENGRAM_FRONTS": "auto", "ENGRAM_RECALL_MODEL": "auto"}
"""The nodes of tests have both off."""

CLIENTS = 8
CHATS = 7
CHAT_MESSAGES = 10
"""Together enough to get vectors, but so few that a prompt of the default size shows them whole, and ranks nothing."""

DEGRADED = "engram_contexts_degraded_total"
PENDING = "engram_recall_vectors_pending"


class Client(NamedTuple):
    """The connections of one client; they are the same if it reads from the leader."""

    writer: HttpConnection
    reader: HttpConnection


Step = Callable[[Client, str], Awaitable[object]]
"""What a client does for a user."""


class ChatLoad:
    """The users, and what they say."""

    def __init__(self, user_count: int, chat_messages: int = CHAT_MESSAGES) -> None:
        conversations = load_conversations("LoCoMo", CONVERSATIONS_DIR)
        self.users = [f"user-{number}" for number in range(user_count)]
        self._chat_messages = chat_messages
        self.texts = itertools.cycle(message.text for each in conversations for message in each.messages)
        self.questions = itertools.cycle(question.text for each in conversations for question in each.questions)

    async def write_history(self, client: Client, user: str) -> None:
        """Write a user's earlier chats."""
        for chat in range(CHATS):
            roles = itertools.islice(itertools.cycle(("user", "assistant")), self._chat_messages)
            messages = [{"role": role, "content": next(self.texts)} for role in roles]
            body = {"messages": messages, "session": {"user_id": user}}
            await _post(client.writer, f"/sessions/{user}-{chat}/messages", body)

    async def ask(self, client: Client, user: str) -> int:
        """Add a question to a user's current chat, and return its log index."""
        question = {"role": "user", "content": next(self.questions)}
        written = await _post(client.writer, f"/users/{user}/messages", question)
        return int(get_header(written, b"engram-index") or 0)

    async def play_turn(self, client: Client, user: str) -> None:
        """Add a question, read its prompt, and add an answer."""
        index = await self.ask(client, user)
        await _post(client.reader, f"/users/{user}/prompt?min_index={index}", {})
        await _post(client.writer, f"/users/{user}/messages", {"role": "assistant", "content": next(self.texts)})

    async def read_prompt(self, client: Client, user: str, *, explain: bool = False) -> HttpResponse:
        """Read a prompt for a new query: the vector of a repeated one would be cached."""
        return await _post(client.reader, f"/users/{user}/prompt", {"query": next(self.questions), "explain": explain})

    async def run(self, ports: Sequence[int], client_count: int, step: Step, seconds: float) -> Timing:
        """Repeat `step`, each time for the user who has waited longest. The first of `ports` is the leader's."""
        return await self._run_while(ports, client_count, step, lambda elapsed_s: elapsed_s < seconds)

    async def repeat(self, port: int, step: Step, step_count: int) -> Timing:
        """Like `run`, for a number of steps from all clients together."""
        numbers = itertools.count()
        return await self._run_while([port], CLIENTS, step, lambda _: next(numbers) < step_count)

    async def _run_while(
        self, ports: Sequence[int], client_count: int, step: Step, goes_on: Callable[[float], bool]
    ) -> Timing:
        latencies_s: list[float] = []

        async def work(client: Client) -> None:
            while goes_on((began_s := time.perf_counter()) - started_s):
                user = self.users.pop(0)
                await step(client, user)
                latencies_s.append(time.perf_counter() - began_s)
                self.users.append(user)

        async with AsyncExitStack() as stack:
            clients = [await _connect(stack, ports[0], ports[number % len(ports)]) for number in range(client_count)]
            started_s = time.perf_counter()
            await asyncio.gather(*map(work, clients))
            return Timing(latencies_s, time.perf_counter() - started_s)


async def _connect(stack: AsyncExitStack, write_port: int, read_port: int) -> Client:
    writer = await stack.enter_async_context(HttpConnection.connect(write_port))
    if read_port == write_port:
        return Client(writer, writer)
    return Client(writer, await stack.enter_async_context(HttpConnection.connect(read_port)))


async def _post(connection: HttpConnection, path: str, body: object) -> HttpResponse:
    response = await connection.send(build_request("POST", path, body))
    assert response.status in {200, 201, 204}, f"{path}: {format_response(response)}"
    return response


async def read_metric(port: int, name: str) -> int:
    """Return a node's metric that has no labels."""
    async with HttpConnection.connect(port) as connection:
        metrics = await connection.send(build_request("GET", "/metrics"))
    [value] = re.findall(rf"^{name} (\S+)", metrics.body.decode(), re.MULTILINE)
    return int(float(value))


async def wait_for_vectors(port: int) -> None:
    """Wait until no text waits for the recall model."""
    while await read_metric(port, PENDING):  # noqa: ASYNC110 - another process has no event to wait for
        await asyncio.sleep(1)


async def write_histories(load: ChatLoad, port: int) -> None:
    """Write the users' earlier chats, wait for their vectors, and add a question for each."""
    async with AsyncExitStack() as stack:
        client = await _connect(stack, port, port)
        for user in load.users:
            await load.write_history(client, user)
        await wait_for_vectors(port)
        for user in load.users:  # only now: a prompt has the vectors that existed at its question
            await load.ask(client, user)


async def wake_recall_model(load: ChatLoad, port: int) -> None:
    """Read a prompt that is too small for each user's memory. From then on, the model makes vectors in all their turns."""
    async with HttpConnection.connect(port) as connection:
        for user in load.users:
            await _post(connection, f"/users/{user}/prompt", {"max_tokens": 1000})


def compute_rate(timing: Timing) -> float:
    """Return the steps a second."""
    return len(timing.latencies_s) / timing.run_s
