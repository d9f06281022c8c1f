"""Calls to a node on this machine do without httpx2, and behave as they do with it. All on real sockets."""

import gzip
import logging
import os
import select
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from typing import Any

import httpx2
import pytest

from engram_client import AsyncEngram, DeniedError, Engram, StrangerError, TooLargeError
from engram_client.http import routes
from engram_client.http.call import ApiCall, raw_response
from engram_client.http.loopback import LoopbackPool
from engram_client.http.responses import find_cause
from engram_client.synchronous.transport import POOL_LIMITS
from tests.client.scripted_server import (
    WAIT_S,
    WRITTEN,
    ScriptedServer,
    Step,
    build_response,
    reset,
    send_and_close,
)
from tests.server_process import PROJECT

CALL = ApiCall(route=routes.ADD_MESSAGES, read_response=raw_response, path_params=["s"], body=b"{}")
LARGE_CALL = replace(CALL, body=bytes(32 * 1024 * 1024))
"""More than the buffers of a connection hold."""

SHORT_S = 0.05
PATIENT = httpx2.Timeout(WAIT_S)
CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"

Send = Callable[..., httpx2.Response]


def send_with(
    pool: LoopbackPool, url: str, call: ApiCall[Any] = CALL, timeout: httpx2.Timeout = PATIENT
) -> httpx2.Response:
    response = pool.send(call, url, {}, timeout)
    assert response is not None
    return response


def build_problem(status: int, code: str) -> bytes:
    body = f'{{"type": "", "title": "", "request_id": "", "status": {status}, "code": "{code}", "detail": "no"}}'
    return build_response(f"{status} Refused", body.encode())


@pytest.fixture
def pool() -> Iterator[LoopbackPool]:
    with closing(LoopbackPool({}, POOL_LIMITS)) as opened:
        yield opened


@pytest.fixture(params=["loopback", "httpx2"])
def send(request: pytest.FixtureRequest, pool: LoopbackPool) -> Iterator[Send]:
    """Send a call with either library: httpx2 shows that what a test expects is what httpx2 does."""
    with httpx2.Client(verify=False, trust_env=False) as http:

        def send_once(url: str, call: ApiCall[Any] = CALL, timeout: httpx2.Timeout = PATIENT) -> httpx2.Response:
            if request.param == "loopback":
                return send_with(pool, url, call, timeout)
            return http.request(call.route.method, url + call.target, content=call.body, timeout=timeout)

        yield send_once


@pytest.fixture
def httpx_log(caplog: pytest.LogCaptureFixture) -> Callable[[], list[str]]:
    """Return a function that lists the requests that httpx2 has sent."""
    caplog.set_level(logging.INFO, "httpx2")
    return lambda: [each.getMessage() for each in caplog.records if each.name == "httpx2"]


class TestChoiceOfLibrary:
    @pytest.mark.parametrize("host", ["127.0.0.1", "localhost"])
    def test_a_local_call_does_without_httpx(self, host: str, httpx_log: Callable[[], list[str]]) -> None:
        with ScriptedServer() as server, Engram(server.url.replace("127.0.0.1", host)) as engram:
            engram.session("s").add("Hello")

        assert (len(server.requests), httpx_log()) == (1, [])

    def test_the_callers_client_is_used(self, httpx_log: Callable[[], list[str]]) -> None:
        with ScriptedServer() as server, httpx2.Client(verify=False, trust_env=False) as http:
            Engram(server.url, http=http).session("s").add("Hello")

        assert len(httpx_log()) == 1

    async def test_the_asynchronous_client_uses_httpx(self, httpx_log: Callable[[], list[str]]) -> None:
        with ScriptedServer() as server:
            async with AsyncEngram(server.url) as engram:
                await engram.session("s").add("Hello")

        assert len(httpx_log()) == 1

    @pytest.mark.skipif(sys.platform != "linux", reason="127.0.0.2 stands for another machine")
    def test_other_machines_are_left_to_httpx(self, pool: LoopbackPool) -> None:
        with ScriptedServer(host="127.0.0.2") as server:
            response = pool.send(CALL, server.url, {}, PATIENT)

        assert (response, server.requests) == (None, [])

    def test_credentials_in_the_url_are_sent(self) -> None:
        with ScriptedServer() as server, Engram(server.url.replace("//", "//ann:secret@")) as engram:
            engram.session("s").add("Hello")

        assert ("Authorization", "Basic YW5uOnNlY3JldA==") in server.requests[0].headers

    def test_tls_streams_and_very_long_urls_are_left_to_httpx(self, pool: LoopbackPool) -> None:
        with ScriptedServer() as server:
            responses = [
                pool.send(CALL, server.url.replace("http:", "https:"), {}, PATIENT),
                pool.send(replace(CALL, is_stream=True), server.url, {}, PATIENT),
                pool.send(replace(CALL, path_params=["s" * 70_000]), server.url, {}, PATIENT),
            ]

        assert (responses, server.requests) == ([None] * 3, [])

    @pytest.mark.parametrize("value", ["a\r\nX-Other: b", "a\r\n b", "größer", " a", "a\0", "a\n", 1])
    def test_an_unusual_header_value_is_left_to_httpx(self, pool: LoopbackPool, value: Any) -> None:
        with ScriptedServer() as server:
            response = pool.send(CALL, server.url, {"If-Match": value}, PATIENT)

        assert (response, server.requests) == (None, [])

    @pytest.mark.slow
    def test_a_local_call_does_not_load_the_connections_of_httpx(self) -> None:
        program = "import sys, engram_client as e; e.Engram(sys.argv[1]).session('s').add('a'); print(*sys.modules)"
        with ScriptedServer() as server:
            modules = subprocess.check_output(
                [sys.executable, "-c", program, server.url], env={"PYTHONPATH": str(PROJECT / "client")}, timeout=60
            )

        assert b"httpcore2" not in modules.split()


class TestRequests:
    @pytest.mark.parametrize("prefix", ["", "/memory/", "/a b/größe/../%7Ec"])
    @pytest.mark.parametrize("headers", [{}, {"user-agent": "mine", "accept": "application/json", "HOST": "cell-a"}])
    def test_they_are_those_that_httpx_sends(self, prefix: str, headers: dict[str, str]) -> None:
        ids = ["search", ".", "..", "a/b?c#d", "größe 🚣", "100%", "%41", "+&=;~*'\"\\"]
        with ScriptedServer() as server, httpx2.Client(verify=False, trust_env=False) as http:
            for supplied in (None, http):
                with Engram(server.url + prefix, key="k", tenant="t", headers=headers, http=supplied) as engram:
                    for each in ids:
                        session = engram.session(each, user_id=each)
                        session.add("Größe", id="m")
                        session.delete()
                        with suppress(StrangerError):
                            session.view()
                        with suppress(StrangerError):
                            engram.admin.take_snapshot()

        # Connections of HTTP/1.1 are kept alive without a header, and each call has its own key.
        sent = [
            (
                each.line,
                {name: name == "Idempotency-Key" or value for name, value in each.headers if name != "Connection"},
                each.body,
            )
            for each in server.requests
        ]
        assert len(sent) == 8 * len(ids)
        assert sent[: len(sent) // 2] == sent[len(sent) // 2 :]

    def test_a_header_of_the_call_replaces_that_of_the_client(self) -> None:
        with ScriptedServer() as server, closing(LoopbackPool({"prefer": "client"}, POOL_LIMITS)) as pool:
            pool.send(CALL, server.url, {"Prefer": "call"}, PATIENT)

        assert [value for name, value in server.requests[0].headers if name.lower() == "prefer"] == ["call"]

    def test_a_node_may_listen_on_ipv6(self, send: Send) -> None:
        try:
            server = ScriptedServer(host="::1")
        except OSError:
            pytest.skip("this machine has no IPv6")
        with server:
            send(server.url)

        assert ("Host", server.url.removeprefix("http://")) in server.requests[0].headers

    def test_a_large_body_arrives_whole(self, send: Send) -> None:
        body = os.urandom(8 * 1024 * 1024)
        with ScriptedServer() as server:
            send(server.url, replace(CALL, body=body))

        assert server.requests[0].body == body

    def test_the_cookie_of_a_proxy_is_sent_back(self, send: Send) -> None:
        with ScriptedServer(build_response("200 OK", WRITTEN, "Set-Cookie: cell=a; Path=/")) as server:
            send(server.url)
            send(server.url)

        assert ("Cookie", "cell=a") in server.requests[1].headers


class TestResponses:
    @pytest.mark.parametrize(
        "step",
        [
            pytest.param(CHUNKED + b"1\r\na\r\n1\r\nb\r\n0\r\n\r\n", id="chunked"),
            pytest.param(send_and_close(b"HTTP/1.0 200 OK\r\n\r\nab"), id="ended by closing"),
            pytest.param(build_response("200 OK", gzip.compress(b"ab"), "Content-Encoding: gzip"), id="compressed"),
            pytest.param(b"HTTP/1.1 103 Early Hints\r\n\r\n" + build_response("200 OK", b"ab"), id="after hints"),
        ],
    )
    def test_each_form_of_body_is_read(self, send: Send, step: Step) -> None:
        with ScriptedServer(step) as server:
            response = send(server.url)

        assert (response.status_code, response.content, response.text) == (200, b"ab", "ab")

    def test_reason_and_headers_are_read(self, send: Send) -> None:
        with ScriptedServer(build_response("503 Später", b"", "Retry-After:  2 ", "X-Name: größe")) as server:
            response = send(server.url)

        assert response.reason_phrase == "Spter"
        assert (response.headers["retry-after"], response.headers["x-name"]) == ("2", "größe")

    def test_an_error_knows_its_request(self) -> None:
        steps = (
            build_problem(401, "unauthorized"),
            build_problem(401, "unauthorized"),
            build_response("404 No", b"Shop"),
        )
        with ScriptedServer(*steps) as server, Engram(server.url) as engram, Engram(server.url, key="k") as keyed:
            with pytest.raises(DeniedError, match="asks for a key"):
                engram.session("s").add("Hello")
            with pytest.raises(DeniedError, match=r"^no"):
                keyed.session("s").add("Hello")
            with pytest.raises(StrangerError, match=f"{server.url} with status 404 is no engram node: 'Shop'"):
                engram.session("s").add("Hello")

    def test_a_refusal_is_read_although_the_body_was_not(self) -> None:
        with (
            ScriptedServer(send_and_close(build_problem(413, "too_large")), reads_bodies=False) as server,
            Engram(server.url) as engram,
            pytest.raises(TooLargeError),
        ):
            engram.session("s").add("a" * 32 * 1024 * 1024)

        assert len(server.requests) == 1


class TestErrors:
    def test_a_refused_connection(self, send: Send) -> None:
        with socket.socket() as unused:
            unused.bind(("127.0.0.1", 0))
            with pytest.raises(httpx2.ConnectError) as caught:
                send(f"http://127.0.0.1:{unused.getsockname()[1]}")

        assert find_cause(caught.value, ConnectionRefusedError)

    @pytest.mark.skipif(sys.platform != "linux", reason="other systems refuse a connection if the queue is full")
    def test_a_connection_that_is_not_accepted(self, send: Send) -> None:
        with (
            socket.create_server(("127.0.0.1", 0), backlog=0) as listener,
            socket.create_connection(listener.getsockname()),
            pytest.raises(httpx2.ConnectTimeout, match="timed out"),
        ):
            send(f"http://127.0.0.1:{listener.getsockname()[1]}", CALL, httpx2.Timeout(None, connect=SHORT_S))

    def test_a_body_that_is_not_read(self, send: Send) -> None:
        with socket.create_server(("127.0.0.1", 0)) as listener, pytest.raises(httpx2.WriteTimeout, match="timed out"):
            send(f"http://127.0.0.1:{listener.getsockname()[1]}", LARGE_CALL, httpx2.Timeout(None, write=SHORT_S))

    @pytest.mark.parametrize("sent", [b"", build_response()[:-1]], ids=["no response", "part of the body"])
    def test_a_late_response_is_not_taken_for_the_next(self, send: Send, sent: bytes) -> None:
        with ScriptedServer(build_response(), sent) as server:
            send(server.url)
            with pytest.raises(httpx2.ReadTimeout, match="timed out"):
                send(server.url, CALL, httpx2.Timeout(None, read=SHORT_S))
            assert server.ended.acquire(timeout=WAIT_S)
            send(server.url)

        assert server.connection_numbers == [0, 0, 1]

    @pytest.mark.parametrize(
        ("sent", "text"),
        [
            (b"", "Server disconnected without sending a response"),
            (b"SSH-2.0-OpenSSH\r\n\r\n", "illegal"),
            (build_response()[:-1], "without sending complete message body"),
            (CHUNKED + b"1\r\na\r\n", "without sending complete message body"),
        ],
    )
    def test_a_broken_response(self, send: Send, sent: bytes, text: str) -> None:
        with ScriptedServer(send_and_close(sent)) as server, pytest.raises(httpx2.RemoteProtocolError, match=text):
            send(server.url)

    @pytest.mark.slow
    @pytest.mark.parametrize("whole", [build_response("204 No Content", b""), CHUNKED + b"1\r\na\r\n0\r\n\r\n"])
    def test_a_response_is_refused_wherever_it_is_cut_off(self, send: Send, whole: bytes) -> None:
        with ScriptedServer(*(send_and_close(whole[:length]) for length in range(len(whole)))) as server:
            for _ in whole:
                with pytest.raises(httpx2.RemoteProtocolError):
                    send(server.url)

    def test_a_connection_that_is_reset(self, send: Send) -> None:
        with ScriptedServer(reset) as server, pytest.raises(httpx2.ReadError):
            send(server.url)

    def test_a_write_whose_response_is_cut_off_is_repeated(self) -> None:
        with ScriptedServer(send_and_close(build_response()[:20])) as server, Engram(server.url) as engram:
            engram.session("s").add("Hello")

        first, second = server.requests
        assert first.body == second.body


class TestConnections:
    def test_each_node_has_its_own_which_is_used_again(self, send: Send) -> None:
        with ScriptedServer() as first, ScriptedServer() as second:
            for server in (first, second, first, second):
                send(server.url)

        assert first.connection_numbers == second.connection_numbers == [0, 0]

    @pytest.mark.parametrize("has_poll", [True, False], ids=["poll", "as on Windows"])
    def test_one_that_the_node_closed_costs_no_attempt(
        self, *, has_poll: bool, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        """After an attempt with an unknown outcome, a delete reports that it found its target."""
        if not has_poll:
            monkeypatch.delattr(select, "poll", raising=False)
        absent = build_response("204 No Content", b"", "Engram-Deleted: false")
        with ScriptedServer(absent, absent, absent) as server, Engram(server.url) as engram:
            engram.session("s").delete()
            engram.session("s").delete()
            server.drop_connections()
            assert server.ended.acquire(timeout=WAIT_S)
            has_deleted = engram.session("s").delete()

        assert not has_deleted
        assert server.connection_numbers == [0, 0, 1]

    def test_one_may_have_a_high_descriptor(self, pool: LoopbackPool) -> None:
        with ScriptedServer() as server, ExitStack() as held:
            try:
                while held.enter_context(socket.socket()).fileno() < 1100:
                    pass
            except OSError:
                pytest.skip("a process may not have that many descriptors here")
            send_with(pool, server.url)
            send_with(pool, server.url)

        assert server.connection_numbers == [0, 0]

    def test_one_is_not_used_again_if_the_response_says_so(self, send: Send) -> None:
        with ScriptedServer(build_response("200 OK", WRITTEN, "Connection: close")) as server:
            send(server.url)
            send(server.url)

        assert server.connection_numbers == [0, 1]

    def test_one_that_was_idle_too_long_is_closed(self) -> None:
        limits = httpx2.Limits(max_connections=1, keepalive_expiry=0)
        with ScriptedServer() as server, closing(LoopbackPool({}, limits)) as pool:
            send_with(pool, server.url)
            send_with(pool, server.url)

            assert server.ended.acquire(timeout=WAIT_S)
            assert server.connection_numbers == [0, 1]

    @pytest.mark.skipif(sys.platform == "win32", reason="sends a signal to a thread")
    def test_one_is_closed_after_ctrl_c(self) -> None:
        def interrupt(_: socket.socket) -> None:
            signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGUSR1)

        limits = httpx2.Limits(max_connections=1, keepalive_expiry=WAIT_S)
        with ScriptedServer(interrupt) as server, closing(LoopbackPool({}, limits)) as pool, ExitStack() as stack:
            stack.callback(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, signal.default_int_handler))
            with pytest.raises(KeyboardInterrupt):
                send_with(pool, server.url)
            send_with(pool, server.url)

            assert server.ended.acquire(timeout=WAIT_S)
            assert server.connection_numbers == [0, 1]

    def test_a_call_waits_only_so_long_for_a_free_one(self) -> None:
        has_arrived = threading.Event()
        limits = httpx2.Limits(max_connections=1, keepalive_expiry=WAIT_S)
        with (
            ScriptedServer(lambda _: has_arrived.set()) as server,
            closing(LoopbackPool({}, limits)) as pool,
            ThreadPoolExecutor(1) as threads,
        ):
            first = threads.submit(send_with, pool, server.url)
            assert has_arrived.wait(WAIT_S)
            with pytest.raises(httpx2.PoolTimeout):
                send_with(pool, server.url, CALL, httpx2.Timeout(WAIT_S, pool=SHORT_S))
            server.connections[0].sendall(build_response())

            assert first.result().content == WRITTEN

    def test_threads_call_at_once_each_on_its_own(self, pool: LoopbackPool) -> None:
        barrier = threading.Barrier(8, timeout=WAIT_S)

        def respond_together(connection: socket.socket) -> None:
            barrier.wait()
            connection.sendall(build_response())

        with ScriptedServer(*[respond_together] * 80) as server, ThreadPoolExecutor(8) as threads:
            list(threads.map(lambda _: send_with(pool, server.url), range(80)))

        assert sorted(server.connection_numbers) == sorted([*range(8)] * 10)

    def test_closing_the_client_closes_them_and_ends_its_use(self) -> None:
        with ScriptedServer() as server:
            with Engram(server.url) as engram:
                engram.session("s").add("Hello")

            assert server.ended.acquire(timeout=WAIT_S)
            with pytest.raises(RuntimeError, match="has been closed"):
                engram.session("s").add("Hello")
            with pytest.raises(RuntimeError, match="has been closed"):
                next(iter(engram.export()))

    def test_one_that_is_in_use_when_the_pool_closes_is_closed_after_its_call(self, pool: LoopbackPool) -> None:
        def close_and_respond(connection: socket.socket) -> None:
            pool.close()
            connection.sendall(build_response())

        with ScriptedServer(close_and_respond) as server:
            response = send_with(pool, server.url)

            assert response.content == WRITTEN
            assert server.ended.acquire(timeout=WAIT_S)
