"""A node with two frontends, in processes of their own: what clients see is what one process answers."""

import asyncio
import http.client
import json
import os
import re
import signal
import socket
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from threading import Event
from urllib.parse import quote

import pytest

from tests.fake_openai import FakeOpenAI, resets
from tests.node.test_server import samples
from tests.server_process import ServerProcess, coverage_environ, find_free_port

pytestmark = [pytest.mark.node, pytest.mark.linux("frontends run only there")]

FRONTENDS = 2
CONNECTIONS_MAX = 50
WAIT_S = 60.0
"""For a busy machine: starting an interpreter takes a second on an idle one."""


POLL_S = 0.05


@dataclass(frozen=True)
class Response:
    """An answer, read whole."""

    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def index(self) -> int:
        return int(self.headers["Engram-Index"])

    @property
    def process(self) -> str:
        """Which process made the request's id."""
        return str(self.headers["X-Request-ID"].rpartition("-")[0])


class Client:
    """A client that keeps its connection, and with it its frontend."""

    def __init__(self, port: int) -> None:
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S)

    def close(self) -> None:
        self.connection.close()

    def request(self, method: str, path: str, body: object = None, **headers: str) -> Response:
        data = None if body is None else json.dumps(body)
        kind = {} if body is None else {"Content-Type": "application/json"}
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        self.connection.request(method, path, data, {**kind, **named})
        response = self.connection.getresponse()
        return Response(response.status, response.headers, response.read())

    def add_message(self, session: str, text: str, message_id: str | None = None) -> Response:
        body = {"role": "user", "content": text} | ({} if message_id is None else {"id": message_id})
        response = self.request("POST", f"/sessions/{session}/messages", body)
        assert response.status == 204, response.body
        return response


def wait_until(is_so: Callable[[], bool], what: str) -> None:
    end_s = time.perf_counter() + WAIT_S
    while not is_so():
        assert time.perf_counter() < end_s, f"not within {WAIT_S:g} s: {what}"
        Event().wait(POLL_S)


def frontend_pids(server: ServerProcess) -> list[int]:
    """Return the processes of frontends that began to serve, in order."""
    return [int(pid) for pid in re.findall(r"a frontend is serving .*pid=(\d+)", server.log)]


def is_running(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except FileNotFoundError:
        return False


def start(server: ServerProcess) -> None:
    before = len(frontend_pids(server))
    server.start()
    wait_until(lambda: len(frontend_pids(server)) == before + FRONTENDS, "all fronts serve")


@pytest.fixture(scope="module")
def starting(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """A node that is ready, and whose frontends are about to be."""
    settings = {"ENGRAM_FRONTS": str(FRONTENDS), "SUMMARIZER": "off", "ENGRAM_AUDIT": "reads", **coverage_environ()}
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), settings) as server:
        yield server
        server.stop()  # what is killed is not measured


@pytest.fixture(scope="module")
def early(starting: ServerProcess) -> Iterator[Client]:
    """A client that came before any frontend."""
    with closing(Client(starting.port)) as client:
        client.connection.connect()
        client.connection.auto_open = 0
        yield client


@pytest.fixture(scope="module")
def server(starting: ServerProcess, early: Client) -> ServerProcess:
    """The same node with all its frontends."""
    assert early.request("GET", "/sessions").status == 200
    wait_until(lambda: len(frontend_pids(starting)) == FRONTENDS, "all fronts serve")
    return starting


@contextmanager
def client_per_frontend(server: ServerProcess) -> Iterator[Sequence[Client]]:
    """Two clients, each of another frontend. Which one takes a connection is up to them: a busy machine lets one come first twice."""
    connected_clients: dict[str, Client] = {}
    with ExitStack() as stack:
        for _ in range(CONNECTIONS_MAX):
            client = stack.enter_context(closing(Client(server.port)))
            connected_clients.setdefault(client.request("GET", "/sessions").process, client)
            if len(connected_clients) == FRONTENDS:
                break
        assert len(connected_clients) == FRONTENDS
        yield list(connected_clients.values())


@pytest.fixture
def clients(server: ServerProcess) -> Iterator[Sequence[Client]]:
    with client_per_frontend(server) as connected_clients:
        yield connected_clients


def test_early_client_is_handed_to_a_frontend_and_keeps_its_connection(
    early: Client, clients: Sequence[Client]
) -> None:
    """Its connection is not opened again: else the client would fail."""
    frontends = {client.request("GET", "/sessions").process for client in clients}

    wait_until(lambda: early.request("GET", "/sessions").process in frontends, "a front has its connection")


def test_keep_alive_connections_are_spread_evenly(server: ServerProcess, early: Client) -> None:
    early.close()  # it has a frontend, too
    clients = [Client(server.port) for _ in range(8)]

    spread = Counter(client.request("GET", "/sessions").process for client in clients)

    for client in clients:
        client.close()
    assert sorted(spread.values()) == [4, 4]


def test_a_frontend_of_a_node_without_keys_serves_no_other_machine(clients: Sequence[Client]) -> None:
    """The header stands for another address, which not every machine has."""
    refused = clients[0].request("GET", "/sessions", Engram_Remote_Sender="1")

    assert (refused.status, b"serves only its own machine" in refused.body) == (401, True)


def test_acknowledged_write_is_visible_on_the_other_frontend(clients: Sequence[Client]) -> None:
    for number in range(60):
        writer, reader = clients[number % 2], clients[(number + 1) % 2]
        word = f"word{number}"

        written = writer.add_message("seen", f"the {word} is said", f"m{number}")

        read = reader.request("GET", f"/sessions/seen/messages/m{number}")
        response = reader.request("POST", "/sessions/seen/search", {"query": word, "top_k": 1})
        assert read.status == 200
        assert read.index >= written.index
        assert json.loads(response.body)["results"][0]["id"] == f"m{number}"
        assert word in json.loads(reader.request("GET", "/sessions/seen/context").body)["context"]


def test_write_retried_on_the_other_frontend_counts_once(clients: Sequence[Client]) -> None:
    body = {"role": "user", "content": "once"}

    indexes = {
        client.request("POST", "/sessions/again/messages", body, Idempotency_Key="k1").index for client in clients
    }
    conflict = clients[0].request(
        "POST", "/sessions/again/messages", {**body, "content": "twice"}, Idempotency_Key="k1"
    )

    assert len(indexes) == 1
    assert (conflict.status, json.loads(conflict.body)["code"]) == (409, "message_conflict")
    assert len(json.loads(clients[1].request("GET", "/sessions/again/messages").body)["messages"]) == 1


def test_deleted_data_is_gone_on_every_frontend(server: ServerProcess, clients: Sequence[Client]) -> None:
    marker = "quincunx"
    clients[0].add_message("gone", f"the word is {marker}", "m1")
    clients[0].add_message("gone", "nothing else", "m2")
    for client in clients:
        assert marker.encode() in client.request("POST", "/sessions/gone/search", {"query": marker}).body

    deleted = clients[1].request("DELETE", "/sessions/gone/messages/m1")

    assert deleted.status == 204
    holding = [path for path in server.data.rglob("*.db*") if path.is_file() and marker.encode() in path.read_bytes()]
    assert holding == []
    for client in clients:
        assert client.request("GET", "/sessions/gone/messages/m1").status == 404
        for path in ("/sessions/gone/messages", f"/sessions/gone/context?query={marker}"):
            assert marker.encode() not in client.request("GET", path).body.replace(b'"query"', b"")


def test_every_frontend_reads_the_rebuilt_file(server: ServerProcess, clients: Sequence[Client]) -> None:
    clients[0].add_message("rebuilt", "before", "m1")

    assert clients[0].request("POST", "/admin/rebuild", {"what": "projections"}).status == 202
    wait_until(
        lambda: json.loads(clients[0].request("GET", "/admin/rebuild").body)["state"] == "done", "the rebuild is done"
    )

    clients[0].add_message("rebuilt", "after", "m2")
    for client in clients:
        assert client.request("GET", "/sessions/rebuilt/messages/m2").status == 200
    for pid in frontend_pids(server):
        files = [str(path.readlink()) for path in Path(f"/proc/{pid}/fd").iterdir() if path.is_symlink()]
        assert [file for file in files if "projections" in file and "deleted" in file] == []


def test_frontend_supports_index_waits_and_consistent_reads(clients: Sequence[Client]) -> None:
    index = clients[0].add_message("waits", "now").index

    seen = clients[1].request("GET", f"/sessions/waits?min_index={index}&consistency=linearizable")
    late = clients[1].request("GET", f"/sessions/waits?min_index={index + 1_000}")

    assert (seen.status, seen.index >= index) == (200, True)
    assert (late.status, json.loads(late.body)["code"]) == (503, "not_ready")


def test_all_processes_write_to_one_audit_log(server: ServerProcess, clients: Sequence[Client]) -> None:
    clients_by_request_id = {f"audited-{number}": client for number, client in enumerate(clients)}
    for request_id, client in clients_by_request_id.items():
        client.request("GET", "/sessions", X_Request_ID=request_id)
    clients[0].request("GET", "/recalls", X_Request_ID="audited-core")

    def written() -> str:
        return "".join(path.read_text() for path in (server.data / "audit").iterdir())

    wait_until(
        lambda: all(f'"{each}"' in written() for each in [*clients_by_request_id, "audited-core"]),
        "all reads are written",
    )


def test_requests_for_the_main_process_are_proxied(clients: Sequence[Client]) -> None:
    client = clients[0]
    index = client.add_message("past", "then", "m1").index
    client.add_message("past", "later", "m2")

    past = client.request("GET", f"/sessions/past/messages?as_of={index}")
    unknown = client.request("GET", "/nowhere", X_Request_ID="mine")
    foreign = client.request("GET", "/sessions", Host="evil.example")
    head = client.request("HEAD", "/health")
    exported = client.request("GET", "/export")

    assert [message["id"] for message in json.loads(past.body)["messages"]] == ["m1"]
    assert (unknown.status, unknown.headers["X-Request-ID"]) == (404, "mine")
    assert (foreign.status, json.loads(foreign.body)["code"]) == (421, "unknown_host")
    assert (head.status, head.body, head.headers["Content-Length"]) == (200, b"", "15")
    assert exported.status == 200
    assert b"later" in exported.body


def test_proxy_forwards_chunked_bodies_and_expect_continue(clients: Sequence[Client]) -> None:
    clients[0].add_message("from", "carried over")
    exported = clients[0].request("GET", "/export").body
    pieces = (exported[start : start + 1000] for start in range(0, len(exported), 1000))
    connection = clients[1].connection

    connection.request("POST", "/import", pieces, {"Content-Type": "application/x-ndjson"}, encode_chunked=True)
    imported = connection.getresponse()
    body = imported.read()

    assert imported.status == 200, body
    port = connection.port
    with closing(socket.create_connection(("127.0.0.1", port), timeout=WAIT_S)) as raw:
        raw.sendall(
            b"POST /import HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/x-ndjson\r\n"
            b"Expect: 100-continue\r\nContent-Length: %d\r\n\r\n" % len(exported)
        )
        assert raw.recv(1000).startswith(b"HTTP/1.1 100 ")
        raw.sendall(exported)
        assert raw.recv(1000).startswith(b"HTTP/1.1 200 ")


def test_a_stream_is_passed_on_as_it_comes_and_ends_with_its_client(clients: Sequence[Client]) -> None:
    reader, writer = clients
    index = writer.add_message("streamed", "first").index
    reader.connection.request("GET", f"/events?after={index}", headers={"Accept": "text/event-stream"})
    stream = reader.connection.getresponse()
    assert stream.headers["Content-Type"].startswith("text/event-stream")

    writer.add_message("streamed", "second")

    while b"second" not in stream.readline():
        pass
    stream.close()


def test_metrics_cover_the_whole_node(clients: Sequence[Client]) -> None:
    def count(name: str) -> float:
        return samples(clients[0].request("GET", "/metrics").body.decode()).get(name, 0.0)

    name = "engram_memory_messages_added_total"
    before, contexts = count(name), count("engram_memory_context_requests_total")
    for client in clients:
        client.add_message("counted", "one more")
        assert client.request("GET", "/sessions/counted/context").status == 200

    assert count(name) == before + 2
    assert count("engram_memory_context_requests_total") == contexts + 2
    assert count("engram_fronts") == FRONTENDS


SAMPLE_TEXTS = ("the kettle whistles", "a train to the coast", "tea at four", "the boat is blue", "we sail on Sunday")
QUERIES = ("what whistles?", "when do we sail?", "colour of the boat")
NOW = "2026-05-02T08:00:00Z"


def add_sample_messages(server: ServerProcess) -> None:
    """Tell a node all of `SAMPLE_TEXTS`, and return when a server's embedder has read it."""
    messages = [
        {"id": f"m{minute}", "role": "user", "content": text, "timestamp": f"2026-05-01T08:0{minute}:00Z"}
        for minute, text in enumerate(SAMPLE_TEXTS)
    ]
    with closing(Client(server.port)) as client:
        assert client.request("POST", "/sessions/s/messages", {"messages": messages}).status < 300
        wait_until(
            lambda: b'"pending":{"embedding":0}' in client.request("GET", "/sessions/s").body, "all have vectors"
        )


def run_queries(client: Client) -> tuple[set[str], list[object]]:
    """Return which processes answered searches and contexts, and what."""
    responses = [client.request("POST", "/sessions/s/search", {"query": query, "now": NOW}) for query in QUERIES]
    responses += [client.request("GET", f"/sessions/s/context?query={quote(query)}&now={NOW}") for query in QUERIES]
    return {response.process for response in responses}, [json.loads(response.body) for response in responses]


@pytest.mark.timeout(300)
async def test_frontends_search_with_a_remote_embedder_like_a_single_process(tmp_path: Path) -> None:
    async with FakeOpenAI() as openai:
        settings = {
            "EMBEDDER": "openai", "OPENAI_BASE_URL": openai.url, "EMBEDDING_MODEL": "test-model",
            "EMBEDDING_DIMENSION": "8", "SUMMARIZER": "off",
        }  # fmt: skip
        alone = ServerProcess(tmp_path / "alone", find_free_port(), settings)
        fronted = ServerProcess(tmp_path / "fronted", find_free_port(), {**settings, "ENGRAM_FRONTS": str(FRONTENDS)})

        def compare() -> None:
            with alone, fronted, closing(Client(alone.port)) as one:
                wait_until(lambda: len(frontend_pids(fronted)) == FRONTENDS, "all fronts serve")
                add_sample_messages(alone)
                add_sample_messages(fronted)
                with client_per_frontend(fronted) as clients:
                    frontends = {client.request("GET", "/sessions").process for client in clients}
                    _, expected = run_queries(one)
                    searches = [run_queries(client) for client in clients]
                    assert [responses for _, responses in searches] == [expected] * FRONTENDS
                    assert set[str]().union(*(processes for processes, _ in searches)) == frontends
                    assert "degraded" not in json.dumps(expected)

                    openai.always = resets
                    away = clients[1].request("POST", "/sessions/s/search", {"query": "does the kettle whistle now?"})
                    assert json.loads(away.body)["degraded"] is True
                    assert away.process in frontends

        await asyncio.to_thread(compare)

    assert openai.texts.count(QUERIES[0]) == 2, "each node has asked once, and remembers it for all fronts"


@pytest.mark.timeout(300)
def test_dead_frontend_is_restarted_and_all_stop_with_the_node(tmp_path: Path) -> None:
    server = ServerProcess(tmp_path, find_free_port(), {"ENGRAM_FRONTS": str(FRONTENDS)})
    with server:
        wait_until(lambda: len(frontend_pids(server)) == FRONTENDS, "all fronts serve")
        killed = frontend_pids(server)[0]

        os.kill(killed, signal.SIGKILL)

        wait_until(lambda: len(frontend_pids(server)) == FRONTENDS + 1, "there is a new front")
        assert "a process of this node ended; it is started again" in server.log
        with closing(Client(server.port)) as client:
            client.add_message("s", "all is well")

        server.kill()
        wait_until(lambda: not any(map(is_running, frontend_pids(server))), "kill -9 of the node ends its fronts")

        start(server)
        with closing(Client(server.port)) as client:
            assert b"all is well" in client.request("GET", "/sessions/s/messages").body
        assert server.stop() == 0
        assert not any(map(is_running, frontend_pids(server)))


def test_usage_counts_the_writes_and_recalls_of_all_frontends(clients: Sequence[Client]) -> None:
    def read_totals() -> tuple[int, int]:
        steps = json.loads(clients[0].request("GET", "/usage").body)["steps"]
        return sum(step["writes"] for step in steps), sum(step["recalls"] for step in steps)

    writes, recalls = read_totals()

    for client in clients:
        client.add_message("counted", "Hello.")
        assert client.request("GET", "/sessions/counted/context").status == 200

    wait_until(lambda: read_totals() == (writes + FRONTENDS, recalls + FRONTENDS), "all are counted")


def test_frontends_share_the_memory_of_what_they_load(tmp_path: Path) -> None:
    with ServerProcess(tmp_path, find_free_port(), {"ENGRAM_FRONTS": str(FRONTENDS)}) as server:
        wait_until(lambda: len(frontend_pids(server)) == FRONTENDS, "all fronts serve")

        usage = Path(f"/proc/{frontend_pids(server)[0]}/smaps_rollup").read_text()

    sizes_kb = {name: int(size) for name, size in re.findall(r"(\w+): +(\d+) kB", usage)}
    assert sizes_kb["Pss_Anon"] < 0.8 * sizes_kb["Anonymous"]
