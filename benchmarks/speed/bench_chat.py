"""Chat turns a second with the default settings, on one node and on three, and what more clients gain from more cores.

    python -m benchmarks.speed.bench_chat            about ten minutes, half of them for the recall model; needs `make data`
    python -m benchmarks.speed.bench_chat --quick    each part once, short

200 users have 70 messages of LoCoMo each, in seven chats. Eight clients play their turns without a pause: a turn adds a
question, reads the prompt, and adds an answer. Then the node grows into a cluster, so the histories are embedded only
once. There the leader takes the writes, and all three nodes the prompts. All nodes and clients share this machine.

Before the turns, one client and eight alternate in reading only prompts, each with a query that no cache has.
"""

import argparse
import asyncio
import itertools
import re
import statistics
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from typing import NamedTuple

import uvloop
from rich.console import Console
from rich.table import Table

from benchmarks.measurement.cpu_time import group_pss_bytes
from benchmarks.measurement.http_connection import HttpConnection, HttpResponse, build_request
from benchmarks.measurement.timing import Timing
from benchmarks.recall.datasets import load_conversations
from engram.inference.pretrained.recall_model import load_recall_model
from engram.inference.pretrained.sentence_model import MINILM_NAME
from engram.node.frontends.autoscale import detect_frontend_count
from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.http_requests import format_response, get_header
from tests.server_process import ServerProcess, find_free_port
from tools.public_data import CONVERSATIONS_DIR

DEFAULTS = {"ENGRAM_FRONTS": "auto", "ENGRAM_RECALL_MODEL": "auto"}
"""The nodes of tests have both off."""

CLIENTS = 8
CHATS = 7
CHAT_MESSAGES = 10
"""Together just enough for the recall model, which leaves out a history that a prompt can show whole."""

PENDING = "engram_recall_vectors_pending"
DEGRADED = "engram_contexts_degraded_total"
FRONTENDS = "engram_fronts"

SETTLE_S = 1.0
"""Load before each round, during which a node pauses or resumes its frontends."""


class RunSizes(NamedTuple):
    """How much is measured."""

    users: int
    warm_up_s: float
    """Load that starts the frontends, and fills the caches."""
    prompt_rounds: int
    prompt_round_s: float
    turns_s: float


FULL = RunSizes(users=200, warm_up_s=20, prompt_rounds=5, prompt_round_s=4, turns_s=30)
QUICK = RunSizes(users=CLIENTS, warm_up_s=2, prompt_rounds=1, prompt_round_s=1, turns_s=2)


class Client(NamedTuple):
    """The connections of one client; they are the same if it reads from the leader."""

    writer: HttpConnection
    reader: HttpConnection


class ChatLoad:
    """The users, and what they say."""

    def __init__(self, user_count: int) -> None:
        conversations = load_conversations("LoCoMo", CONVERSATIONS_DIR)
        self.users = [f"user-{number}" for number in range(user_count)]
        self.texts = itertools.cycle(message.text for each in conversations for message in each.messages)
        self.questions = itertools.cycle(question.text for each in conversations for question in each.questions)

    async def write_history(self, client: Client, user: str) -> None:
        """Write a user's earlier chats."""
        for chat in range(CHATS):
            roles = itertools.islice(itertools.cycle(("user", "assistant")), CHAT_MESSAGES)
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

    async def run(
        self, ports: Sequence[int], client_count: int, step: Callable[[Client, str], Awaitable[object]], seconds: float
    ) -> Timing:
        """Repeat `step`, each time for the user who has waited longest. The first of `ports` is the leader's."""
        latencies_s: list[float] = []

        async def work(client: Client) -> None:
            while (began_s := time.perf_counter()) < started_s + seconds:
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


async def _wait_for_vectors(port: int) -> None:
    while await read_metric(port, PENDING):  # noqa: ASYNC110 - another process has no event to wait for
        await asyncio.sleep(1)


async def write_histories(load: ChatLoad, port: int) -> None:
    """Write the users' earlier chats, wait for their vectors, and add a question for each."""
    async with AsyncExitStack() as stack:
        client = await _connect(stack, port, port)
        for user in load.users:
            await load.write_history(client, user)
        await _wait_for_vectors(port)
        for user in load.users:  # only now: a prompt has the vectors that existed at its question
            await load.ask(client, user)


async def _count_ranked_by_model(load: ChatLoad, ports: Sequence[int]) -> str:
    """Say how many of some prompts the recall model ranks. It is not asked in the measured ones: `explain` takes time."""
    are_ranked: list[bool] = []

    async def check(client: Client, user: str) -> None:
        response = await load.read_prompt(client, user, explain=True)
        are_ranked.append(MINILM_NAME.encode() in response.body)

    await load.run(ports, CLIENTS, check, SETTLE_S)
    assert any(are_ranked), "the recall model ranks no prompt"
    return f"{sum(are_ranked)} of {len(are_ranked)}"


def _compute_rate(timing: Timing) -> float:
    return len(timing.latencies_s) / timing.run_s


async def _measure_prompts(load: ChatLoad, port: int, sizes: RunSizes) -> Table:
    rates: dict[int, list[float]] = {1: [], CLIENTS: []}
    for _ in range(sizes.prompt_rounds):
        for client_count, of_rounds in rates.items():
            await load.run([port], client_count, load.read_prompt, SETTLE_S)
            timing = await load.run([port], client_count, load.read_prompt, sizes.prompt_round_s)
            of_rounds.append(_compute_rate(timing))
    ratios = [many / one for one, many in zip(*rates.values(), strict=True)]
    table = Table("1 client", f"{CLIENTS} clients", "ratio", "frontends", title="Prompts a second, on one node")
    table.add_row(
        *(f"{statistics.median(of_rounds):.1f}" for of_rounds in rates.values()),
        f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})",
        f"{await read_metric(port, FRONTENDS)} of {detect_frontend_count()}",
    )
    return table


async def _measure_turns(load: ChatLoad, nodes: Sequence[ServerProcess], sizes: RunSizes) -> dict[str, str]:
    """Return a column of the table. The first node leads."""
    ports = [node.port for node in nodes]
    timing = await load.run(ports, CLIENTS, load.play_turn, sizes.turns_s)
    return {
        "turns a second": f"{_compute_rate(timing):.1f}",
        "median, ms": f"{timing.quantile_ms(0.5):.0f}",
        "p99, ms": f"{timing.quantile_ms(0.99):.0f}",
        "memory of all processes (PSS), MB": ", ".join(f"{group_pss_bytes(node.pid) / 1e6:.0f}" for node in nodes),
        "frontends": ", ".join([str(await read_metric(port, FRONTENDS)) for port in ports]),
        "new messages": str(2 * len(timing.latencies_s)),
        "messages that wait for vectors": str(await read_metric(ports[0], PENDING)),
        "degraded prompts since the start": str(sum([await read_metric(port, DEGRADED) for port in ports])),
        "prompts that the model ranks": await _count_ranked_by_model(load, ports),
    }


async def _measure(folder: Path, load: ChatLoad, sizes: RunSizes) -> None:
    console = Console()
    with ServerProcess(folder / "node-1", find_free_port(), DEFAULTS) as node:
        console.print(f"writing and embedding {sizes.users * CHATS * CHAT_MESSAGES} messages")
        await write_histories(load, node.port)
        await load.run([node.port], CLIENTS, load.read_prompt, sizes.warm_up_s)
        await _count_ranked_by_model(load, [node.port])
        console.print(await _measure_prompts(load, node.port, sizes))
        alone = await _measure_turns(load, [node], sizes)
        await _wait_for_vectors(node.port)
        node.stop()
    # Elections wait longer than by default, because the nodes compete for the cores.
    async with Cluster.running(folder, ClusterOptions(election_ms=3_000, environ=DEFAULTS)) as cluster:
        await cluster.wait_settled(cluster.ports)
        leader = await cluster.find_leader()
        nodes = sorted(cluster.nodes.values(), key=lambda each: each.node_id != leader)
        await load.run([each.port for each in nodes], CLIENTS, load.read_prompt, sizes.warm_up_s)
        together = await _measure_turns(load, nodes, sizes)
    table = Table("", "one node", "three, leader first", title=f"Turns of {sizes.users} users, from {CLIENTS} clients")
    for name, value in alone.items():
        table.add_row(name, value, together[name])
    console.print(table)


def main(arguments: Sequence[str]) -> int:
    """Measure, and show two tables."""
    parser = argparse.ArgumentParser(prog="bench_chat", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="each part once, short")
    sizes = QUICK if parser.parse_args(arguments).quick else FULL
    try:
        load = ChatLoad(sizes.users)
    except FileNotFoundError as error:
        parser.error(f"{error.filename} is missing: run `make data`")
    load_recall_model(downloads=True)  # a node that cannot get it would go on without it
    with tempfile.TemporaryDirectory() as folder:
        uvloop.run(_measure(Path(folder), load, sizes))
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
