"""Repeatedly kill a server under load, and check that every acknowledged message survives.

    python -m tests.crash.crash --rounds 20 --seed 7

Eight clients write over HTTP, single messages and small batches, each into its own session. After the first acknowledgement,
and a delay that the seed picks, the server is killed (SIGKILL: no handler runs, no buffer is flushed) and restarted.
Sometimes it is killed once more during startup. Then the drill checks that:

* every acknowledged message appears exactly once, in order, in the session's messages and in its context;
* a search for the message's unique word finds it exactly once;
* a write that got no response was applied once or not at all, and is stored exactly once after a retry.
"""

import argparse
import asyncio
import contextlib
import os
import random
import signal
import sys
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote

import msgspec
from rich.console import Console
from rich.progress import Progress
from rich.table import Table

from benchmarks.measurement.http_connection import HttpConnection, HttpResponse, build_request, session_path
from benchmarks.measurement.random_conversations import ConversationGenerator
from tests.cluster.waiting import WaitTimeoutError, deadline
from tests.machine_load import LoadMonitor
from tests.server_process import ServerDiedError, ServerProcess, find_free_port

CLIENTS = 8
BATCH_MESSAGES = 5
BATCH_SHARE = 0.2
STEP_S_MAX = 300.0
SEARCHES_MAX = 25
"""Searches per session and round. They cover the newest messages, which a crash endangers most."""

KILL_AFTER_S = (0.05, 1.0)
"""Counted from the round's first acknowledgement, which itself can take a second on a busy machine."""

STARTING_KILL_SHARE = 0.25
STARTING_KILL_AFTER_S = (0.05, 1.0)

ENVIRON = {"SHORT_TERM_COUNT": "100000", "SUMMARIZER": "off", "LOG_LEVEL": "warning"}
"""The whole session fits into the conversation and nothing else quotes it, so a context includes every message once."""


class LostWriteError(AssertionError):
    """A durability guarantee was violated; the error message identifies the session and the messages affected."""


class Round(NamedTuple):
    """The statistics of one round."""

    number: int
    acknowledged: int
    unknown: int
    """Writes that got no response."""
    survived: int
    """The writes in `unknown` that were applied anyway."""
    kills: int
    ready_s: float


@dataclass
class Client:
    """The only writer of one session, with a record of what it has sent."""

    session_id: str
    generator: ConversationGenerator
    texts: dict[str, str] = field(default_factory=dict)
    """Text of every message sent so far, by id."""
    acknowledged: list[str] = field(default_factory=list)
    """Ids in the order of their acknowledgement, which is the order in which they were sent."""
    unknown: list[str] = field(default_factory=list)
    """Message ids of the one write that got no response."""

    def next_ids(self, count: int) -> list[str]:
        """Generate `count` messages, each with a unique word, and return their ids."""
        ids = [f"m{len(self.texts) + number}" for number in range(count)]
        for message_id in ids:
            self.texts[message_id] = f"{self.generator.text()} {self.word(message_id)}"
        return ids

    def word(self, message_id: str) -> str:
        """Return the word that only this message has."""
        return f"zq{self.session_id}{message_id}k".replace("-", "x")

    def write(self, ids: Sequence[str]) -> bytes:
        """Return the request that writes these messages."""
        drafts = [{"id": message_id, "role": "user", "content": self.texts[message_id]} for message_id in ids]
        body = drafts[0] if len(drafts) == 1 else {"messages": drafts}
        return build_request("POST", session_path(self.session_id, "/messages"), body)

    def settle(self, ids: Sequence[str]) -> None:
        """Record these messages as acknowledged."""
        self.acknowledged += ids
        self.unknown = []


class Drill:
    """Runs rounds of writing, killing and checking against one server."""

    def __init__(self, folder: Path, seed: int) -> None:
        self._random = random.Random(seed)
        self._server = ServerProcess(folder, find_free_port(), ENVIRON)
        self._clients = [Client(f"s-{number}", ConversationGenerator(seed + number)) for number in range(CLIENTS)]
        self._kill_after_s: float | None = None
        """The delay of this round's kill; None once the first acknowledgement has scheduled it."""

    def run(self, rounds: int, done: Callable[[Round], None]) -> None:
        """Run `rounds` rounds; afterwards the server must exit cleanly on SIGTERM.

        Raises:
            LostWriteError: A guarantee was violated.
        """
        with self._server:
            for number in range(1, rounds + 1):
                done(self._round(number))
            code = self._server.stop()
            if code != 0:
                raise LostWriteError(f"exit code {code} after SIGTERM")

    def _round(self, number: int) -> Round:
        before = sum(len(client.acknowledged) for client in self._clients)
        asyncio.run(self._write_until_killed())
        acknowledged = sum(len(client.acknowledged) for client in self._clients) - before
        unknown = sum(len(client.unknown) for client in self._clients)
        kills, ready_s = self._restart()
        survived = asyncio.run(self._check_all())
        return Round(number, acknowledged, unknown, survived, kills, ready_s)

    async def _write_until_killed(self) -> None:
        self._kill_after_s = self._random.uniform(*KILL_AFTER_S)
        try:
            async with deadline("a write is acknowledged", within_s=STEP_S_MAX), asyncio.TaskGroup() as group:
                for client in self._clients:
                    group.create_task(self._write(client))
        except* LostWriteError as broken:
            raise broken.exceptions[0] from None

    async def _write(self, client: Client) -> None:
        """Write until the server is killed."""
        with contextlib.suppress(OSError):
            async with HttpConnection.connect(self._server.port) as connection:
                while True:
                    ids = client.next_ids(BATCH_MESSAGES if self._random.random() < BATCH_SHARE else 1)
                    client.unknown = ids
                    _expect_status(await connection.send(client.write(ids)), {200, 204})
                    client.settle(ids)
                    self._kill_soon()

    def _kill_soon(self) -> None:
        """Schedule the kill after this round's delay, unless it is already scheduled."""
        if self._kill_after_s is not None:
            asyncio.get_running_loop().call_later(self._kill_after_s, os.kill, self._server.pid, signal.SIGKILL)
            self._kill_after_s = None

    def _restart(self) -> tuple[int, float]:
        """Restart the server, sometimes killing it again during startup; return the kill count and the seconds until ready."""
        self._server.kill()
        kills = 1
        if self._random.random() < STARTING_KILL_SHARE:
            self._server.start_and_kill(self._random.uniform(*STARTING_KILL_AFTER_S))
            kills += 1
        return kills, self._server.start()

    async def _check_all(self) -> int:
        survived = 0
        async with (
            deadline("the messages are read back", within_s=STEP_S_MAX),
            HttpConnection.connect(self._server.port) as connection,
        ):
            for client in self._clients:
                survived += await _check_outcome(connection, client)
                await _check_context(connection, client)
                await _check_search(connection, client)
        return survived


async def _check_outcome(connection: HttpConnection, client: Client) -> int:
    """Compare the stored messages with the acknowledged ones, and retry the write that got no response.

    Return how many messages of that write had survived the kill.
    """
    stored = await _fetch_stored_ids(connection, client)
    lost = [message_id for message_id in client.acknowledged if message_id not in stored]
    if lost:
        raise LostWriteError(f"{client.session_id}: acknowledged and gone: {lost[:10]} of {len(client.acknowledged)}")
    tail = stored[len(client.acknowledged) :]
    if stored != client.acknowledged + tail or tail not in ([], client.unknown):
        raise LostWriteError(
            f"{client.session_id}: order broken, doubled or torn: {stored[-10:]}, sent {client.unknown}"
        )
    if client.unknown:
        _expect_status(await connection.send(client.write(client.unknown)), {200, 204})
        client.settle(client.unknown)
        if await _fetch_stored_ids(connection, client) != client.acknowledged:
            raise LostWriteError(f"{client.session_id}: sending {tail} again did not make it stand once")
    return len(tail)


async def _fetch_stored_ids(connection: HttpConnection, client: Client) -> list[str]:
    """Return the ids of the session's messages in order, checking that each has the text that was sent."""
    ids: list[str] = []
    cursor = ""
    while True:
        path = session_path(client.session_id, f"/messages?order=asc&limit=200{cursor}")
        response = await connection.send(build_request("GET", path))
        if response.status == 404 and not client.acknowledged:
            return []
        page = msgspec.json.decode(_expect_status(response, {200}).body)
        for message in page["messages"]:
            if message["content"] != client.texts.get(message["id"]):
                raise LostWriteError(f"{client.session_id}: {message['id']} holds another text")
            ids.append(message["id"])
        if page["next_cursor"] is None:
            return ids
        cursor = f"&cursor={quote(page['next_cursor'])}"


async def _check_context(connection: HttpConnection, client: Client) -> None:
    path = session_path(client.session_id, "/context?max_tokens=1000000&long_term_top_k=200")
    context = msgspec.json.decode(_expect_status(await connection.send(build_request("GET", path)), {200}).body)[
        "context"
    ]
    words = context.split()
    seen = {word: words.count(word) for word in map(client.word, client.acknowledged[-SEARCHES_MAX:])}
    wrong = {word: count for word, count in seen.items() if count != 1}
    if wrong:
        raise LostWriteError(f"{client.session_id}: not once in the context: {wrong}")
    if sum(word.startswith("zq") for word in set(words)) != len(client.acknowledged):
        raise LostWriteError(f"{client.session_id}: the context does not show all {len(client.acknowledged)} messages")


async def _check_search(connection: HttpConnection, client: Client) -> None:
    path = session_path(client.session_id, "/search")
    for message_id in client.acknowledged[-SEARCHES_MAX:]:
        request = build_request("POST", path, {"query": client.word(message_id), "top_k": 200})
        hits = msgspec.json.decode(_expect_status(await connection.send(request), {200}).body)["results"]
        hit_ids = [hit["id"] for hit in hits]
        if hit_ids.count(message_id) != 1:
            raise LostWriteError(
                f"{client.session_id}: {message_id} is {hit_ids.count(message_id)} times among its hits"
            )


def _expect_status(response: HttpResponse, statuses: set[int]) -> HttpResponse:
    if response.status not in statuses:
        raise LostWriteError(f"{response.status}: {response.body[:500].decode(errors='replace')}")
    return response


def main(arguments: Sequence[str]) -> int:
    """Run the drill and print a table; return exit code 1 if a guarantee was violated."""
    parser = argparse.ArgumentParser(prog="crash", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(10**6))
    options = parser.parse_args(arguments)
    console = Console()
    table = Table("round", "acknowledged", "unknown", "of these done", "kills", "ready again after s")
    verdict = "every acknowledged message is there, once"
    with (
        tempfile.TemporaryDirectory() as folder,
        Progress(console=Console(stderr=True), transient=True) as progress,
        LoadMonitor() as monitor,
    ):
        task = progress.add_task(f"seed {options.seed}", total=options.rounds)

        def note(done: Round) -> None:
            table.add_row(*map(str, done[:5]), f"{done.ready_s:.2f}")
            progress.advance(task)

        try:
            Drill(Path(folder), options.seed).run(options.rounds, note)
        except (LostWriteError, ServerDiedError, WaitTimeoutError) as error:
            verdict = f"BROKEN: {error}"
    console.print(table)
    console.print(verdict, markup=False)
    if verdict.startswith("BROKEN"):
        console.print(monitor.measure().describe(), markup=False)
    console.print(f"replay: make crash ROUNDS={options.rounds} ARGS='--seed {options.seed}'", markup=False)
    return int(verdict.startswith("BROKEN"))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
