"""Traces: a span for each request with its stages, within the caller's trace, and no text in any of them."""

import asyncio
import random
from collections.abc import AsyncIterator, Iterator, Sequence
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread
from typing import Any

import aiohttp
import pytest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.sdk.trace.export import SpanExportResult
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from engram.api.app import build_application
from engram.api.server import HttpServer
from engram.errors import ConfigError
from engram.inference.remote.embedder import OpenAIEmbedder
from engram.node.tracing import add_tracing
from engram.observability.tracing import (
    QUEUE_SPANS,
    CollectorConfig,
    Tracer,
    parse_collector_config,
    propagation_headers,
    trace_model_request,
)
from engram.observability.tracing import continue_trace as continue_remote_trace
from engram.util.clock import SystemClock
from tests.api.node import Node
from tests.fake_openai import FakeOpenAI

TO = CollectorConfig("http://127.0.0.1:1", {}, "engram", 1.0, 7)
TRACE = "0af7651916cd43dd8448eb211c80319c"
CALLER = {"traceparent": f"00-{TRACE}-b7ad6b7169203331-01", "X-Request-ID": "r1"}
SECRET = "the blue door"


class TracedClient:
    """A node whose spans are kept here."""

    def __init__(self, http: aiohttp.ClientSession, tracer: Tracer, exporter: InMemorySpanExporter) -> None:
        self.http = http
        self.tracer = tracer
        self._exporter = exporter

    async def request(self, method: str, path: str, **how: Any) -> None:
        async with self.http.request(method, path, headers=CALLER, **how) as response:
            await response.read()

    async def spans(self) -> Sequence[Any]:
        """Return all spans; there are no more after that."""
        await asyncio.to_thread(self.tracer.close)
        return self._exporter.get_finished_spans()


@pytest.fixture
async def traced_client(node: Node, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[TracedClient]:
    exporter = InMemorySpanExporter()
    monkeypatch.setattr("engram.observability.tracing._create_exporter", lambda _: exporter)
    services = add_tracing(replace(node.services(), clock=SystemClock()), TO)
    assert services.tracer is not None
    server = HttpServer(build_application(services), host="127.0.0.1", port=0, stop_s=1)
    await server.start()
    async with aiohttp.ClientSession(server.url) as client:
        yield TracedClient(client, services.tracer, exporter)
    await server.stop()


def tree(spans: Sequence[Any], route: str) -> dict[str, str]:
    """Return each stage of a request with the name of the span around it."""
    [root] = [span for span in spans if span.name == route]
    return dict(_within(spans, root))


def _within(spans: Sequence[Any], around: Any) -> Iterator[tuple[str, str]]:
    for span in spans:
        if span.parent is not None and span.parent.span_id == around.context.span_id:
            yield span.name, around.name
            yield from _within(spans, span)


@pytest.mark.slow
async def test_a_request_has_its_stages_within_the_callers_trace(traced_client: TracedClient) -> None:
    await traced_client.request("POST", "/sessions/s/messages", json={"role": "user", "content": SECRET, "id": "m"})
    await traced_client.request("GET", f"/sessions/s/context?query={SECRET}")
    await traced_client.request("DELETE", "/sessions/s/messages/m")
    await traced_client.request("GET", "/sessions/nobody")

    spans = await traced_client.spans()

    write, context = "POST /sessions/{session_id}/messages", "GET /sessions/{session_id}/context"
    delete = "DELETE /sessions/{session_id}/messages/{message_id}"
    assert tree(spans, write) == {"embed": write, "commit": write}
    assert tree(spans, delete) == {"commit": delete, "erase": delete}
    of_context = tree(spans, context)
    assert {name for name, around in of_context.items() if around == context} == {"read", "search", "pack"}
    assert of_context["rank"] == "search"
    assert {f"{span.context.trace_id:032x}" for span in spans} == {TRACE}
    [root] = [span for span in spans if span.name == context]
    assert root.attributes["gen_ai.operation.name"] == "search_memory"
    assert root.attributes["gen_ai.conversation.id"] == "s"
    assert root.attributes["engram.request_id"] == "r1"
    assert root.attributes["http.response.status_code"] == 200
    assert SECRET not in "".join(span.to_json() for span in spans)


@pytest.mark.slow
async def test_the_trace_is_propagated_to_a_model_server(traced_client: TracedClient) -> None:
    async with FakeOpenAI() as openai:
        embedder = OpenAIEmbedder(
            model="m", dimension=openai.dimension, sends_dimension=False, base_url=openai.url, api_key=None,
            clock=SystemClock(), rng=random.Random(1),
        )  # fmt: skip
        await embedder.embed([SECRET])
        await embedder.close()
        [sent] = openai.requests

    [span] = await traced_client.spans()
    assert sent.headers["traceparent"].startswith(f"00-{span.context.trace_id:032x}-{span.context.span_id:016x}-")
    assert (span.name, span.attributes["engram.texts"]) == ("embeddings m", 1)
    assert SECRET not in span.to_json()


async def test_the_trace_is_propagated_to_another_process(traced_client: TracedClient) -> None:
    trace_headers: dict[str, str] = {}

    async def capture_headers() -> None:
        traced_client.tracer.start_request(CALLER)
        trace_headers.update(propagation_headers())

    async def continue_trace() -> None:
        continue_remote_trace(trace_headers)
        with trace_model_request("embeddings", "m", 1):
            pass

    async with asyncio.TaskGroup() as tasks:  # each has a context of its own, as in two processes
        await tasks.create_task(capture_headers())
        await tasks.create_task(continue_trace())

    [span] = await traced_client.spans()
    assert f"{span.context.trace_id:032x}" == TRACE
    assert f"{span.parent.span_id:016x}" == trace_headers["traceparent"].split("-")[2]


async def test_a_recall_names_its_trace(traced_client: TracedClient) -> None:
    await traced_client.request("POST", "/sessions/s/messages", json={"role": "user", "content": SECRET})
    await traced_client.request("GET", "/sessions/s/context")

    async with traced_client.http.get("/recalls") as response:
        [recall] = (await response.json())["recalls"]

    assert recall["trace_id"] == TRACE


async def test_a_request_duration_exemplar_names_its_trace(traced_client: TracedClient) -> None:
    await traced_client.request("GET", "/sessions")

    async with traced_client.http.get(
        "/metrics", headers={"Accept": "application/openmetrics-text; version=1.0.0"}
    ) as response:
        lines = (await response.text()).splitlines()

    [named] = [line for line in lines if TRACE in line]
    assert named.startswith('engram_http_request_duration_seconds_bucket{le="')
    assert 'route="/sessions"' in named


async def test_there_is_no_tracer_if_tracing_is_off(node: Node) -> None:
    assert add_tracing(node.services(), None).tracer is None


@pytest.mark.parametrize(
    ("sampler", "share", "heeds_sender"),
    [
        ("parentbased_traceidratio", 0.5, True),
        ("traceidratio", 0.5, False),
        ("always_off", 0.0, False),
        ("parentbased_always_on", 1.0, True),
    ],
)
def test_a_sampler_has_its_name_from_opentelemetry(sampler: str, share: float, heeds_sender: bool) -> None:  # noqa: FBT001
    read = parse_collector_config("http://c:4318/", "", "memory", "0.5", 3, sampler)

    assert (read.share, read.heeds_sender) == (share, heeds_sender)
    with pytest.raises(ConfigError, match="OTEL_TRACES_SAMPLER"):
        parse_collector_config("http://c:4318/", "", "memory", "0.5", 3, "sometimes")


def test_tracing_variables_are_parsed_and_invalid_ones_named() -> None:
    read = parse_collector_config("http://c:4318/", "Authorization=Basic%20x, a=b", "memory", "0.5", 3)

    assert read == CollectorConfig("http://c:4318/", {"authorization": "Basic x", "a": "b"}, "memory", 0.5, 3)
    for wrong in (("c:4318", "", "1"), ("http://c", "abc", "1"), ("http://c", "", "2"), ("http://c", "", "always")):
        with pytest.raises(ConfigError, match="OTEL_"):
            parse_collector_config(wrong[0], wrong[1], "s", wrong[2], 1)


class _CollectorHandler(BaseHTTPRequestHandler):
    """A collector that is a list."""

    received: list[tuple[str, str | None, ExportTraceServiceRequest]] = []  # noqa: RUF012 - it is what all requests share

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.received.append((self.path, self.headers["Authorization"], ExportTraceServiceRequest.FromString(body)))
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        """Say nothing."""


@pytest.fixture
def collector() -> Iterator[str]:
    server = HTTPServer(("127.0.0.1", 0), _CollectorHandler)
    Thread(target=server.serve_forever, daemon=True).start()
    yield f"http://127.0.0.1:{server.server_port}"
    server.shutdown()
    server.server_close()


@pytest.mark.slow
def test_a_collector_gets_the_spans_with_its_headers(collector: str) -> None:
    tracer = Tracer(
        parse_collector_config(collector, "authorization=key", "memory", "1", 3), SystemClock(), lambda _: None
    )
    tracer.end_request(tracer.start_request({}), "GET", "/search", 500, "r", [])
    tracer.close()

    [(path, key, request)] = _CollectorHandler.received
    [resource] = request.resource_spans
    [span] = resource.scope_spans[0].spans
    assert (path, key, span.name) == ("/v1/traces", "key", "GET /search")
    assert "memory" in str(resource.resource)
    assert "error.type" in str(span)


def test_spans_that_a_collector_rejects_are_counted_and_delay_nothing() -> None:
    class Refusing(InMemorySpanExporter):
        def export(self, spans: Sequence[Any]) -> SpanExportResult:
            return SpanExportResult.FAILURE

    dropped: list[int] = []
    tracer = Tracer(TO, SystemClock(), dropped.append, Refusing())
    for _ in range(QUEUE_SPANS // 8):
        tracer.end_request(tracer.start_request({}), "GET", "/search", 200, "r", [])
    tracer.close()

    assert sum(dropped) == QUEUE_SPANS // 8
