"""What holds for every answer: its index, its request id, its metrics, and the words of what went wrong."""

import asyncio
from collections.abc import Iterator

import pytest
from aiohttp import ClientSession

from engram.api.app import build_application
from engram.api.handler_services import DependencyStatus
from engram.api.http.errors import DependenciesNotReadyError, MediaTypeError, MethodNotAllowedError
from engram.api.http.responses import PROBLEMS
from engram.api.routes import ROUTES
from engram.api.server import HttpServer
from engram.errors import (
    CorruptionError,
    EngramError,
    FatalError,
    NoLeaderError,
    NotClusteredError,
    NotReadyError,
    OverloadedError,
    RequestError,
    TimedOutError,
)
from engram.events import SessionCreated, encode
from engram.inference.embedder import EmbedderError
from tests.api.fake_cluster import FakeCluster
from tests.api.node import Node
from tests.api.wire import exchange

MESSAGE = {"role": "user", "content": "hello"}

REFUSALS: list[tuple[EngramError, int, str | None]] = [
    (NoLeaderError("an election is under way"), 503, "1"),
    (OverloadedError("64 MiB wait to be committed"), 503, "1"),
    (NotReadyError("2 entries behind"), 503, "1"),
    (EmbedderError("away", permanent=False), 503, "1"),
    (TimedOutError("entry 7 was not applied within 5 s"), 504, None),
]


@pytest.mark.parametrize(("error", "status", "retry_after"), REFUSALS, ids=str)
async def test_an_error_of_a_lower_layer_becomes_a_problem_response(
    http: ClientSession, node: Node, error: EngramError, status: int, retry_after: str | None
) -> None:
    node.log.refuse_with = error

    response = await http.post("/sessions/s1/messages", json=MESSAGE)

    problem = await response.json()
    assert (response.status, problem["code"], problem["detail"]) == (status, error.code, str(error))
    assert problem["type"] == f"urn:engram:problem:{error.code}"
    assert response.headers.get("Retry-After") == retry_after


@pytest.mark.parametrize("error", [CorruptionError("entry 7: secret"), RuntimeError("secret"), KeyError("secret")])
async def test_an_internal_error_is_500_and_hides_its_reason(
    http: ClientSession, node: Node, caplog: pytest.LogCaptureFixture, error: Exception
) -> None:
    node.log.refuse_with = error

    response = await http.post("/sessions/s1/messages", json=MESSAGE, headers={"X-Request-ID": "r1"})

    assert (response.status, (await response.json())["code"]) == (500, "internal")
    assert "secret" not in await response.text()
    assert "Traceback" not in await response.text()
    [record] = [record for record in caplog.records if record.levelname == "ERROR"]
    assert record.__dict__["request_id"] == "r1"


async def test_a_standalone_node_says_so_before_it_looks_at_anything_else(http: ClientSession) -> None:
    for method, path in (
        ("GET", "/cluster"),
        ("POST", "/cluster/init"),
        ("POST", "/cluster/add-learner"),
        ("POST", "/cluster/change-membership"),
        ("POST", "/cluster/transfer-leadership"),
        ("POST", "/cluster/snapshot"),
    ):
        response = await http.request(method, path, data=b"not json")
        assert (response.status, (await response.json())["code"]) == (503, "not_clustered")
        assert "Retry-After" not in response.headers


def list_error_classes(base: type[EngramError]) -> Iterator[type[EngramError]]:
    for kind in base.__subclasses__():
        yield kind
        yield from list_error_classes(kind)


def test_every_code_of_an_error_that_a_client_can_cause_is_published() -> None:
    unpublished = {
        kind.code
        for kind in list_error_classes(EngramError)
        if not issubclass(kind, FatalError) and kind is not RequestError and kind.code not in PROBLEMS
    }

    assert unpublished <= {"invalid_request"}
    assert {NotClusteredError, MethodNotAllowedError, MediaTypeError, DependenciesNotReadyError} <= set(
        list_error_classes(EngramError)
    )


@pytest.mark.parametrize("sent", ["r1", "x" * 128, "a b/c:d"])
async def test_a_request_id_is_echoed(http: ClientSession, sent: str) -> None:
    for path in ("/health", "/nowhere"):
        assert (await http.get(path, headers={"X-Request-ID": sent})).headers["X-Request-ID"] == sent


@pytest.mark.parametrize("sent", ["", "x" * 129, "é"])
async def test_a_useless_request_id_is_replaced(http: ClientSession, sent: str) -> None:
    generated_ids = [
        (await http.get("/health", headers={"X-Request-ID": sent})).headers["X-Request-ID"] for _ in range(2)
    ]

    assert sent not in generated_ids
    assert generated_ids[0] != generated_ids[1]


async def test_every_response_has_the_log_index(http: ClientSession) -> None:
    await http.post("/sessions/s1/messages", json=MESSAGE)

    for path in ("/health", "/metrics", "/sessions/s1", "/nowhere", "/cluster", "/swagger-ui/"):
        assert (await http.get(path)).headers["Engram-Index"] == "1"


async def test_a_read_does_not_report_the_index_of_a_concurrent_write(http: ClientSession, node: Node) -> None:
    started, go_on = asyncio.Event(), asyncio.Event()
    read = node.store.session

    async def slow(session_id: str, tenant: str) -> object:
        started.set()
        await go_on.wait()
        return await read(session_id, tenant)

    await http.post("/sessions/s1/messages", json=MESSAGE)
    node.store.session = slow  # type: ignore[method-assign,assignment]
    async with asyncio.TaskGroup() as group:
        reading = group.create_task(http.get("/sessions/s1"))
        await started.wait()
        await http.post("/sessions/s1/messages", json=MESSAGE)
        go_on.set()

    assert reading.result().headers["Engram-Index"] == "1"


@pytest.mark.slow
@pytest.mark.parametrize("path", ["/sessions", "/sessions/s1", "/sessions/s1/messages", "/sessions/s1/context"])
@pytest.mark.usefixtures("impatient")
async def test_a_read_waits_for_the_index_it_needs(http: ClientSession, path: str) -> None:
    await http.post("/sessions/s1/messages", json=MESSAGE)

    assert (await http.get(path, params={"min_index": "1", "consistency": "linearizable"})).status == 200
    early = await http.get(path, headers={"Engram-Min-Index": "2", "Engram-Consistency": "local"})
    assert (early.status, (await early.json())["code"]) == (503, "not_ready")


@pytest.mark.slow
@pytest.mark.usefixtures("impatient")
async def test_an_index_with_another_tag_is_refused_only_if_this_log_lacks_it(http: ClientSession) -> None:
    tag = (await http.post("/sessions/s1/messages", json=MESSAGE)).headers["Engram-Cluster"]

    responses = [
        await http.get("/sessions", headers={"Engram-Min-Index": index, "Engram-Min-Index-Cluster": cluster})
        for index, cluster in (("1", "other"), ("2", "other"), ("2", tag))
    ]

    assert [(await response.json()).get("code") for response in responses] == [None, "foreign_index", "not_ready"]


@pytest.mark.slow
@pytest.mark.usefixtures("impatient")
async def test_a_follower_that_lags_waits_for_an_index_from_before_the_cluster_was_formed(
    cluster: FakeCluster, http: ClientSession
) -> None:
    cluster.leader_id, cluster.readable_at = 2, 5

    responses = [
        await http.get("/sessions", headers={"Engram-Min-Index": index, "Engram-Min-Index-Cluster": "alone"})
        for index in "56"
    ]

    assert [(await response.json())["code"] for response in responses] == ["not_ready", "foreign_index"]


@pytest.mark.slow
@pytest.mark.usefixtures("impatient")
async def test_requests_get_503_while_acknowledged_writes_are_being_folded(node: Node) -> None:
    node.floor_index = 2
    server = HttpServer(build_application(node.services()), host="127.0.0.1", port=0, stop_s=1)
    await server.start()
    async with ClientSession(server.url) as http:
        early = [
            await http.get("/sessions"),
            await http.get("/sessions/s1/context"),
            await http.post("/sessions/s1/search", json={"query": "tea", "top_k": 1}),
            await http.post("/sessions/s1/messages", json=MESSAGE),
            await http.delete("/sessions/s1"),
        ]
        alive = await http.get("/health")
        async with asyncio.TaskGroup() as group:
            waiting = group.create_task(http.get("/sessions/s1"))
            for _ in range(2):
                node.log.propose(encode([SessionCreated(session_id="s1", at_ms=1)]))
        later = waiting.result()
    await server.stop()

    assert [(response.status, (await response.json())["code"]) for response in early] == [(503, "not_ready")] * len(
        early
    )
    assert (alive.status, later.status, later.headers["Engram-Index"]) == (200, 200, "2")


async def test_head_is_get_without_the_body(http: ClientSession) -> None:
    await http.post("/sessions/s1/messages", json=MESSAGE)

    for path in ("/health", "/sessions/s1", "/swagger-ui/swagger-ui.css"):
        head, get = await http.head(path), await http.get(path)
        assert (head.status, await head.read()) == (200, b"")
        assert head.headers["Content-Length"] == str(len(await get.read()))


async def test_requests_are_counted_by_template_and_never_by_path(http: ClientSession) -> None:
    await http.post("/sessions/secret-1/messages", json=MESSAGE)
    await http.get("/sessions/secret-1")
    await http.get("/secret-2")
    await http.request("PROPFIND", "/sessions")
    await http.put("/sessions/secret-3")

    metrics = await (await http.get("/metrics")).text()
    for labels in (
        'method="POST",route="/sessions/{session_id}/messages",status="204"',
        'method="GET",route="/sessions/{session_id}",status="200"',
        'method="GET",route="unmatched",status="404"',
        'method="other",route="/sessions",status="405"',
        'method="PUT",route="/sessions/{session_id}",status="405"',
    ):
        assert f"engram_http_requests_total{{{labels}}} 1" in metrics
    assert 'engram_http_request_duration_seconds_count{method="GET",route="unmatched"} 1' in metrics
    assert "secret-" not in metrics


async def test_malformed_requests_are_counted(server: HttpServer, http: ClientSession) -> None:
    await exchange(server, b"\x16\x03\x01\r\n\r\n")

    metrics = await (await http.get("/metrics")).text()
    assert 'engram_http_requests_total{method="other",route="unmatched",status="400"} 1' in metrics


async def test_metrics_come_in_openmetrics_when_asked_for(http: ClientSession) -> None:
    plain = await http.get("/metrics")
    response = await http.get("/metrics", headers={"Accept": "application/openmetrics-text; version=1.0.0"})

    assert plain.headers["Content-Type"].startswith("text/plain; version=")
    assert response.headers["Content-Type"].startswith("application/openmetrics-text; version=1.0.0")
    assert (await response.text()).endswith("# EOF\n")


async def test_a_node_that_is_not_ready_names_the_missing_dependency(http: ClientSession, node: Node) -> None:
    node.dependencies = [
        DependencyStatus("log", ready=True, detail="index 7"),
        DependencyStatus("lancedb", ready=False, detail="away", required=False),
    ]
    assert (await http.get("/ready")).status == 200

    node.dependencies.append(DependencyStatus("projections", ready=False, detail="9 entries behind"))
    response = await http.get("/ready")

    problem = await response.json()
    assert (response.status, problem["code"], problem["detail"]) == (503, "not_ready", "not ready: projections")
    assert [(each["name"], each["ready"]) for each in problem["dependencies"]] == [
        ("log", True),
        ("lancedb", False),
        ("projections", False),
    ]
    assert (await http.get("/health")).status == 200


def test_every_read_of_memory_waits_for_what_was_acknowledged_before_a_start() -> None:
    """Events are numbered, so their readers see how far they are."""
    assert [route.path for route in ROUTES if route.needs == "read" and not route.is_about_memory] == ["/events"]
