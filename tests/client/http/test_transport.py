"""What the client does when the way to the nodes fails."""

import asyncio
import json
import logging
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx2
import pytest

from engram_client import AsyncEngram, Engram, InvalidError, Session, StrangerError, UnavailableError
from engram_client.testing import Fault, Faulty
from tests.server_process import PROJECT, ServerProcess, find_free_port

Handler = Callable[[httpx2.Request], httpx2.Response]


@pytest.fixture
def client_with_faults(node: ServerProcess) -> Iterator[Callable[..., tuple[Engram, Faulty]]]:
    """Return what makes a client of the node, on a network that fails as planned."""
    opened = []

    def connect(*plan: Fault) -> tuple[Engram, Faulty]:
        network = Faulty(httpx2.HTTPTransport(verify=False), plan)
        opened.append(httpx2.Client(transport=network))
        return Engram(node.url, http=opened[-1]), network

    yield connect
    for each in opened:
        each.close()


class FakeCluster:
    """A cluster whose nodes answer as told."""

    def __init__(self, **handlers: Handler) -> None:
        self.requests: list[httpx2.Request] = []
        self.handlers = handlers

    def engram(self, *names: str, **settings: object) -> Engram:
        http = httpx2.Client(transport=httpx2.MockTransport(self.handle))
        return Engram([f"http://{name}:1" for name in names], http=http, **settings)  # type: ignore[arg-type]

    def handle(self, request: httpx2.Request) -> httpx2.Response:
        self.requests.append(request)
        return self.handlers[request.url.host](request)


def ok_response(body: object = None, index: int = 1) -> httpx2.Response:
    headers = {"Engram-Index": str(index)}
    return httpx2.Response(204, headers=headers) if body is None else httpx2.Response(200, json=body, headers=headers)


def redirect_to(host: str) -> Handler:
    return lambda request: httpx2.Response(307, headers={"Location": f"http://{host}:1{request.url.raw_path.decode()}"})


def cluster_response(*hosts: str) -> httpx2.Response:
    members = [{"id": 1, "addr": "x:1", "http_addr": f"{host}:1", "voter": True} for host in hosts]
    return ok_response(
        {"node_id": 1, "role": "Follower", "term": 1, "commit_index": 1, "last_log_index": 1, "last_applied_index": 1,
         "base_index": 1, "is_joint": False, "members": members}
    )  # fmt: skip


class TestAWrite:
    @pytest.mark.parametrize("fault", ["request lost", "answer lost", 502, 503, 504])
    def test_write_applies_once_whatever_is_lost(
        self, client_with_faults: Callable[..., tuple[Engram, Faulty]], session_id: str, fault: Fault
    ) -> None:
        engram, network = client_with_faults(fault, fault)

        written = engram.session(session_id).add_all([("user", "Hi"), {"role": "user", "content": "Ho"}])
        assert {each.status for each in written} == {"created"}
        assert len(network.sent) == 3
        assert [each.id for each in engram.session(session_id).messages()] == [each.id for each in written]

    def test_a_fact_and_a_session_count_once_too(
        self, client_with_faults: Callable[..., tuple[Engram, Faulty]], session_id: str
    ) -> None:
        engram, _ = client_with_faults("answer lost", None, "answer lost")

        session = engram.create_session(user_id=session_id)
        fact_id = session.pin("Ann rows.")
        assert [each.session_id for each in engram.sessions(user_id=session_id)] == [session.session_id]
        assert [each.id for each in session.facts()] == [fact_id]

    def test_a_message_whose_answer_was_lost_is_popped_once(
        self, client_with_faults: Callable[..., tuple[Engram, Faulty]], session_id: str
    ) -> None:
        engram, _ = client_with_faults(None, None, "answer lost")
        session = engram.session(session_id)
        session.add_all([("user", "One"), ("user", "Two")])

        popped = session.pop()
        assert popped is not None
        assert popped.content == "Two"
        assert [each.content for each in session.messages()] == ["One"]

    def test_write_follows_a_redirect_and_remembers_the_leader(self) -> None:
        cluster = FakeCluster(a=redirect_to("b"), b=lambda _: ok_response())
        engram = cluster.engram("a", "b", key="secret")
        for _ in range(2):
            engram.session("s").forget("m")

        hosts = [request.url.host for request in cluster.requests]
        assert hosts[-2:] == ["b", "b"]
        assert all(request.headers["Authorization"] == "Bearer secret" for request in cluster.requests)

    @pytest.mark.parametrize(
        ("leader_urls", "next_host"),
        [
            ("https://b:3443, http://B:1", "b"),
            ("http://evil:1", "a"),
            ("http://b:2, https://b:1", "a"),
            ("http://b:port, [", "a"),
        ],
    )
    def test_write_moves_to_the_leader_of_a_forwarded_response_only_at_a_given_address(
        self, leader_urls: str, next_host: str
    ) -> None:
        def forward(_: httpx2.Request) -> httpx2.Response:
            response = ok_response()
            response.headers["Engram-Leader-Url"] = leader_urls
            return response

        cluster = FakeCluster(a=forward, b=lambda _: ok_response())
        engram = next(each for each in iter(lambda: cluster.engram("a", "b"), None) if self.starts_at_a(each, cluster))

        engram.session("s").forget("m")

        assert cluster.requests[-1].url.host == next_host

    @staticmethod
    def starts_at_a(engram: Engram, cluster: FakeCluster) -> bool:
        """Write once, to the node that the client chooses at random."""
        engram.session("s").forget("m")
        return cluster.requests[-1].url.host == "a"

    def test_write_follows_a_redirect_to_a_listed_member(self) -> None:
        cluster = FakeCluster(
            a=lambda request: cluster_response("b") if request.url.path == "/cluster" else redirect_to("b")(request),
            b=lambda _: ok_response(),
        )
        cluster.engram("a").session("s").forget("m")

        assert [request.url.host for request in cluster.requests] == ["a", "a", "b"]

    def test_redirect_to_a_non_member_is_not_followed(self) -> None:
        cluster = FakeCluster(
            a=lambda request: cluster_response("b") if request.url.path == "/cluster" else redirect_to("evil")(request)
        )

        with pytest.raises(StrangerError, match="http://evil:1, which is no node of its cluster"):
            cluster.engram("a", key="secret").session("s").add("Hi")
        assert {request.url.host for request in cluster.requests} == {"a"}


class TestARead:
    def test_read_sends_the_highest_seen_index(self) -> None:
        cluster = FakeCluster(a=lambda _: ok_response({"facts": []}, index=7))
        engram = cluster.engram("a", consistency="linearizable")
        engram.session("s").facts()
        engram.session("s").facts()

        assert [request.headers.get("Engram-Min-Index") for request in cluster.requests] == [None, "7"]
        assert cluster.requests[0].headers["Engram-Consistency"] == "linearizable"

    def test_read_does_not_wait_for_the_index_of_a_reset_log(self) -> None:
        log_index = iter([900, 3, 3])

        def handle(request: httpx2.Request) -> httpx2.Response:
            index = next(log_index)
            written = {"messages": [{"id": "m", "index": index, "status": "created"}]}
            return ok_response(written if request.method == "POST" else {"facts": []}, index)

        cluster = FakeCluster(a=handle)
        session = cluster.engram("a").session("s")
        session.facts()
        session.add("Hi", id="m")  # the folder was emptied meanwhile
        session.facts()

        assert cluster.requests[-1].headers["Engram-Min-Index"] == "3"

    def test_read_fails_over_and_stays_on_the_new_node(self) -> None:
        cluster = FakeCluster(a=lambda _: httpx2.Response(503), b=lambda _: ok_response({"facts": []}))
        engram = cluster.engram("a", "b")
        for _ in range(3):
            engram.session("s").facts()

        assert [request.url.host for request in cluster.requests][-3:] == ["b", "b", "b"]


@pytest.mark.node
def test_unstarted_local_node_is_reported_at_once(caplog: pytest.LogCaptureFixture) -> None:
    url = f"http://127.0.0.1:{find_free_port()}"

    with Engram(url, timeout_s=0.01) as engram, pytest.raises(UnavailableError, match="engram serve"):
        engram.session("s").add("Hi")
    with Engram(url, timeout_s=0.2) as engram, pytest.raises(UnavailableError):
        engram.session("s").add("Hi")
    assert caplog.messages == [f"{url}: nothing listens there; start a node with `engram serve`"]


@pytest.mark.node
async def test_asynchronous_client_reports_an_unstarted_node() -> None:
    url = f"http://127.0.0.1:{find_free_port()}"

    async with AsyncEngram(url, timeout_s=0.3) as engram:
        with pytest.raises(UnavailableError, match="engram serve"):
            await engram.session("s").add("Hi")


@pytest.mark.node
def test_the_caller_learns_why_nothing_answers(caplog: pytest.LogCaptureFixture) -> None:
    url = f"http://127.0.0.1:{find_free_port()}"
    caplog.set_level(logging.INFO, "engram_client")

    with Engram(url, key="secret", timeout_s=0.2) as engram, pytest.raises(UnavailableError, match=url):
        engram.session("s").context("Where does Ann live?")
    assert "POST /sessions/{}/context: " in caplog.text
    assert "secret" not in caplog.text
    assert "Ann" not in caplog.text


def test_response_of_another_program_raises_stranger_error() -> None:
    page = FakeCluster(a=lambda _: httpx2.Response(200, html="<h1>My shop</h1>"))

    with pytest.raises(StrangerError, match="My shop"):
        page.engram("a").session("s").delete()


@pytest.mark.parametrize(
    ("settings", "reason"),
    [
        ({"url": "localhost:3000"}, "url is 'localhost:3000'; it takes http://HOST:PORT"),
        ({"url": []}, "url is empty"),
        ({"key": "two words"}, "key is empty or has a space"),
        ({"timeout_s": 0}, "timeout_s is 0"),
    ],
)
def test_a_setting_that_cannot_be_used_is_refused(settings: dict[str, object], reason: str) -> None:
    with pytest.raises(InvalidError, match=reason):
        Engram(**settings)  # type: ignore[arg-type]


def test_addresses_and_key_come_from_the_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ENGRAM_URL", "http://a:1,http://b:1/")
    monkeypatch.setenv("ENGRAM_KEY", "secret")
    cluster = FakeCluster(a=redirect_to("b"), b=lambda _: ok_response())
    with httpx2.Client(transport=httpx2.MockTransport(cluster.handle)) as http:
        Engram(http=http).session("s").forget("m")

    assert cluster.requests[-1].url.host == "b"
    assert cluster.requests[-1].headers["Authorization"] == "Bearer secret"


def test_many_threads_may_use_one_client(engram: Engram, session_id: str) -> None:
    session = engram.session(session_id)
    with ThreadPoolExecutor(8) as threads:
        ids = {each.id for each in threads.map(lambda number: session.add(f"message {number}"), range(40))}

    assert {each.id for each in session.messages()} == ids


def run_scenario(engram: Engram, session_id: str) -> list[object]:
    """Do everything once that changes a session, and return all that it comes to."""
    session = engram.create_session(session_id, user_id="ann")
    statuses = [each.status for each in session.add_all([("user", text) for text in ("One", "Two", "Three", "Four")])]
    session.forget(session.messages().all()[1].id)
    popped = session.pop()
    unpinned = session.pin("Ann rows.")
    session.pin("Ann can not swim.")
    session.unpin(unpinned)
    session.set_visibility("Shared")
    return [
        statuses,
        popped and popped.content,
        [each.content for each in session.messages()],
        [each.fact for each in session.facts()],
        session.view().visibility,
        session.view().counts,
    ]


@pytest.mark.node
def test_result_is_the_same_whichever_response_is_lost(
    engram: Engram, client_with_faults: Callable[..., tuple[Engram, Faulty]], session_id: str
) -> None:
    expected = run_scenario(engram, session_id)
    client, network = client_with_faults()
    run_scenario(client, f"{session_id}, undisturbed")

    for position in range(len(network.sent)):
        disturbed, _ = client_with_faults(*[None] * position, "answer lost")
        assert run_scenario(disturbed, f"{session_id}, {position}") == expected, f"request {position}"


def test_concurrent_pops_get_different_messages(session: Session) -> None:
    ids = {each.id for each in session.add_all(("user", f"message {number}") for number in range(12))}
    with ThreadPoolExecutor(4) as threads:
        popped = [each and each.id for each in threads.map(lambda _: session.pop(), range(14))]

    assert set(popped) == {*ids, None}
    assert len(popped) == len(ids) + 2


FORKING = """
import os, sys
from engram_client import Engram

with Engram(sys.argv[1]) as engram:
    session = engram.session(sys.argv[2])
    session.add("before")
    child = os.fork()
    for number in range(30):
        session.add(f"{'parent' if child else 'child'} {number}")
    if not child:
        os._exit(0)
    assert os.waitpid(child, 0)[1] == 0
"""


@pytest.mark.node
def test_a_forked_process_opens_connections_of_its_own(node: ServerProcess, session: Session) -> None:
    """In a process without threads: Python warns of forking others."""
    command = [sys.executable, "-c", FORKING, node.url, session.session_id]
    subprocess.run(command, env={"PYTHONPATH": str(PROJECT / "client")}, check=True, timeout=60)

    written = [each.content for each in session.messages()]
    assert sorted(written) == sorted(
        ["before", *(f"{who} {number}" for who in ("parent", "child") for number in range(30))]
    )


FORKING_IN_TURNS = """
import os, sys
from engram_client import Engram

session = Engram(sys.argv[1]).session("s")
session.add("before", id="m")
if child := os.fork():
    os.waitpid(child, 0)
session.add("after", id="m")
os._exit(0)
"""


@pytest.mark.slow
def test_a_child_does_not_use_its_parents_connection() -> None:
    """Processes that share a connection mix up their responses only now and then, so this looks at the ports."""
    client_ports: list[int] = []

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self) -> None:
            client_ports.append(self.client_address[1])
            self.rfile.read(int(self.headers["Content-Length"]))
            body = b'{"messages": [{"id": "m", "index": 1, "status": "created"}]}'
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Engram-Index", "1")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        command = [sys.executable, "-c", FORKING_IN_TURNS, f"http://127.0.0.1:{server.server_port}"]
        try:
            subprocess.run(command, env={"PYTHONPATH": str(PROJECT / "client")}, check=True, timeout=60)
        finally:
            server.shutdown()

    before, child, _ = client_ports
    assert child != before


def test_a_client_may_be_used_in_one_event_loop_after_another(node: ServerProcess, session_id: str) -> None:
    engram = AsyncEngram(node.url)

    async def write() -> None:
        await engram.session(session_id).add("Hi")
        await engram.aclose()

    asyncio.run(write())
    asyncio.run(write())


def test_request_has_the_documented_form(node: ServerProcess, session_id: str) -> None:
    cluster = FakeCluster(a=lambda _: ok_response({"messages": [{"id": "m", "index": 1, "status": "created"}]}))
    cluster.engram("a", tenant="acme").session("s", user_id="ann", metadata={"k": 1}).add("Hi", id="m")

    [request] = cluster.requests
    assert request.headers["Engram-Tenant"] == "acme"
    assert json.loads(request.content) == {
        "messages": [{"role": "user", "content": "Hi", "id": "m"}],
        "session": {"user_id": "ann", "metadata": {"k": 1}},
    }


def test_a_node_that_gave_no_answer_is_not_asked_first_again_even_if_the_call_has_failed() -> None:
    def stay_silent(request: httpx2.Request) -> httpx2.Response:
        raise httpx2.ReadTimeout("timed out", request=request)

    cluster = FakeCluster(a=stay_silent, b=lambda _: httpx2.Response(404, text="Not here."))
    for _ in range(20):  # the first node is chosen at random
        session = cluster.engram("a", "b").session("s")
        for _ in range(2):
            cluster.requests.clear()
            with pytest.raises(StrangerError):
                session.facts()

        assert [request.url.host for request in cluster.requests] == ["b"]
