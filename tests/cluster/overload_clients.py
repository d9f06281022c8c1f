"""Chat turns for the overload drill. They retry by the Python client's own policy, over connections that cost less."""

import asyncio
import itertools
import random
import time
from collections import Counter, defaultdict, deque
from collections.abc import Sequence
from http import HTTPStatus
from typing import NamedTuple

import httpx2
import msgspec

from benchmarks.measurement.http_connection import HttpConnection, HttpResponse, build_request
from benchmarks.speed.chat_load import ChatLoad
from engram_client import EngramError, OutcomeUnknownError
from engram_client.http import routes
from engram_client.http.call import ApiCall, Route, ignore_response
from engram_client.http.node_pool import NodePool, url_origin
from engram_client.http.retry import RetryState
from tests.cluster.http_requests import get_header
from tests.cluster.waiting import pause

CALL_TIMEOUT_S = 30.0
"""The clients' default."""

UNKNOWN = "outcome unknown"


class Turn(NamedTuple):
    """How a turn ended: `right`, `degraded`, `refused`, or a fault in words."""

    outcome: str
    ended_s: float


class ChatClients:
    """A client for each user. A user who is still waiting asks on in the same chat, or with `opens_chats` in another."""

    def __init__(
        self, load: ChatLoad, users: Sequence[str], ports: Sequence[int], rng: random.Random, *, opens_chats: bool
    ) -> None:
        urls = [f"http://127.0.0.1:{port}" for port in ports]
        self._load = load
        self._rng = rng
        self._opens_chats = opens_chats
        self._nodes = {user: NodePool(urls, rng) for user in users}
        self._users = itertools.cycle(users)
        self._numbers = itertools.count()
        self._idle_chats: defaultdict[str, list[str]] = defaultdict(list)
        self._idle_connections: defaultdict[str, deque[HttpConnection]] = defaultdict(deque)
        self.acknowledged: defaultdict[str, list[str]] = defaultdict(list)
        """The ids of the messages, by their chats."""
        self._unknown_ids: set[str] = set()
        """Those that may or may not be stored."""
        self.attempts_s: defaultdict[str, list[float]] = defaultdict(list)
        """How long requests took, by their kind and status."""

    def close(self) -> None:
        for connections in self._idle_connections.values():
            while connections:
                connections.pop().close()

    @property
    def refusal_count(self) -> int:
        """How many requests were refused, also if a later attempt succeeded."""
        return sum(len(times_s) for kind, times_s in self.attempts_s.items() if kind.endswith("503"))

    @property
    def unanswered_share(self) -> float:
        """The share of the stored questions that have no answer."""
        roles = Counter(message_id.partition("-")[0] for ids in self.acknowledged.values() for message_id in ids)
        return 1 - roles["assistant"] / max(roles["user"], 1)

    async def write_question(self) -> Turn:
        """Add a question, and nothing else."""
        user = next(self._users)
        await self._add(user, f"{user}-chat", "user", next(self._load.questions))
        return Turn("right", time.perf_counter())

    async def play_turn(self) -> Turn:
        """Add a question, read its prompt, and add an answer."""
        user = next(self._users)
        idle = self._idle_chats[user]
        chat = f"{user}-chat"
        if self._opens_chats:
            chat = idle.pop() if idle else f"{chat}-{next(self._numbers)}"
        try:
            outcome = await self._converse(user, chat)
        except OutcomeUnknownError:
            outcome = UNKNOWN
        except EngramError as error:
            outcome = "refused" if error.code == "overloaded" else f"failed: {error.code or 'no answer'}"
            outcome += f" ({error})" if error.status == HTTPStatus.BAD_REQUEST else ""
        idle.append(chat)
        return Turn(outcome, time.perf_counter())

    async def count_wrong_writes(self, port: int) -> Counter[str]:
        """Count the acknowledged messages that a node lacks, and those that it has beyond them."""
        wrong: Counter[str] = Counter()
        async with HttpConnection.connect(port) as connection:
            for chat, ids in self.acknowledged.items():
                stored = Counter(await _list_message_ids(connection, chat))
                wrong["lost"] += (Counter(ids) - stored).total()
                wrong["doubled or unacknowledged"] += (stored - Counter(ids) - Counter(self._unknown_ids)).total()
        return +wrong

    async def _converse(self, user: str, chat: str) -> str:
        question = next(self._load.questions)
        index = await self._add(user, chat, "user", question)
        response = await self._call(user, routes.BUILD_PROMPT, f"/sessions/{chat}/prompt?min_index={index}", {})
        await self._add(user, chat, "assistant", next(self._load.texts))
        prompt = msgspec.json.decode(response.body)
        if not any(question.strip() in message["content"] for message in prompt["arguments"]["messages"]):
            return "the prompt lacks its question"
        return "degraded" if prompt.get("degraded") else "right"

    async def _add(self, user: str, chat: str, role: str, text: str) -> int:
        message = {"id": f"{role}-{next(self._numbers)}", "role": role, "content": text, "session": {"user_id": user}}
        ids = self.acknowledged[chat]
        try:
            response = await self._call(user, routes.ADD_MESSAGES, f"/sessions/{chat}/messages", message)
        except OutcomeUnknownError:
            self._unknown_ids.add(message["id"])
            raise
        ids.append(message["id"])
        return int(get_header(response, b"engram-index"))

    async def _call(self, user: str, route: Route, path: str, body: object) -> HttpResponse:
        nodes = self._nodes[user]
        call = ApiCall(route=route, read_response=ignore_response)
        retry = RetryState(call, nodes, now_s=time.perf_counter(), timeout_s=CALL_TIMEOUT_S, rng=self._rng)
        request = build_request("POST", path, body)
        while True:
            began_s = time.perf_counter()
            response = await self._send(retry.node, request, retry.attempt_timeout(began_s).read)
            now_s = time.perf_counter()
            kind = "write" if route.is_write else "prompt"
            self.attempts_s[f"{kind} {response.status if response else 'unanswered'}"].append(now_s - began_s)
            if response is None:
                await pause(retry.on_no_response("no answer", was_sent=True, now_s=now_s))
            elif response.status < 300:
                nodes.record_success(retry.node, is_write=route.is_write)
                return response
            elif response.status == 307:
                await pause(retry.on_redirect(url_origin(get_header(response, b"location").decode()), now_s))
            else:
                await pause(retry.on_error_response(_convert_response(response), now_s))

    async def _send(self, url: str, request: bytes, timeout_s: float) -> HttpResponse | None:
        idle = self._idle_connections[url]
        while idle and not idle[0].is_open:
            idle.popleft()
        try:
            connection = idle.popleft() if idle else await HttpConnection.open(int(url.rpartition(":")[2]))
        except ConnectionError:  # a node resets connections beyond its limit
            return None
        try:
            async with asyncio.timeout(timeout_s):
                response = await connection.send(request)
        except TimeoutError, ConnectionError:
            connection.close()
            return None
        idle.append(connection)
        return response


async def _list_message_ids(connection: HttpConnection, chat: str) -> list[str]:
    ids, cursor = [], ""
    while True:
        response = await connection.send(build_request("GET", f"/sessions/{chat}/messages?limit=200{cursor}"))
        page = msgspec.json.decode(response.body)
        ids += [each["id"] for each in page.get("messages", ())]
        if not page.get("next_cursor"):
            return ids
        cursor = f"&cursor={page['next_cursor']}"


_ANY_REQUEST = httpx2.Request("POST", "http://127.0.0.1")


def _convert_response(response: HttpResponse) -> httpx2.Response:
    headers = {name: get_header(response, name) or b"" for name in (b"retry-after", b"content-type")}
    return httpx2.Response(response.status, headers=headers, content=response.body, request=_ANY_REQUEST)
