"""Embeddings over a real socket, from a server that fails in every way."""

import math
import random
import subprocess
import sys
from collections.abc import AsyncIterator, Sequence
from datetime import UTC, datetime
from email.utils import format_datetime

import numpy as np
import pytest
from aiohttp import web

from engram.inference.embedder import PROBE_TEXT, EmbedderError
from engram.inference.remote.embedder import (
    BACKOFF_S,
    REQUEST_BYTES_MAX,
    REQUEST_TEXTS_MAX,
    RETRY_WAIT_S_MAX,
    OpenAIEmbedder,
    parse_embeddings_response,
)
from engram.inference.remote.prefixes import PrefixedModel, parse_prefixed_model
from engram.util import clock as clocks
from engram.util.clock import SystemClock
from tests.fake_openai import (
    FakeOpenAI,
    Fault,
    adds_a_row,
    as_numbers,
    delay_per_text,
    drips,
    hangs,
    has_no_index,
    is_malformed,
    is_not_finite,
    is_shuffled,
    is_too_wide,
    leaves_out_index_0,
    omits_a_row,
    refuses,
    repeats_an_index,
    resets,
    sends_html_page,
    vector,
)
from tests.server_process import PROJECT
from tests.workers.memory import Clock as MovedClock

NOW_MS = 1_777_636_800_000
SECRET = "my secret text"


class Clock:
    def now_ms(self) -> int:
        return NOW_MS

    def monotonic_s(self) -> float:
        return 0.0


class Naps:
    """A sleep that only takes notes."""

    def __init__(self) -> None:
        self.taken_s: list[float] = []

    async def __call__(self, seconds: float) -> None:
        self.taken_s.append(seconds)


@pytest.fixture
async def server() -> AsyncIterator[FakeOpenAI]:
    async with FakeOpenAI() as running:
        yield running


@pytest.fixture
def naps() -> Naps:
    return Naps()


@pytest.fixture
async def embedder(server: FakeOpenAI, naps: Naps) -> AsyncIterator[OpenAIEmbedder]:
    embedder = connect(server.url, naps)
    yield embedder
    await embedder.close()


def connect(
    base_url: str,
    naps: Naps,
    *,
    model: str = "fake-model",
    api_key: str | None = None,
    sends_dimension: bool = False,
    is_foreign: bool = False,
    deadline_s: float = 10.0,
    clock: clocks.Clock | None = None,
) -> OpenAIEmbedder:
    return OpenAIEmbedder(
        model=model,
        dimension=8,
        sends_dimension=sends_dimension,
        base_url=base_url,
        api_key=api_key,
        is_foreign=is_foreign,
        clock=clock or Clock(),
        rng=random.Random(1),
        sleep=naps,
        deadline_s=deadline_s,
    )


def directions(texts: list[str]) -> np.ndarray[tuple[int, ...], np.dtype[np.float32]]:
    rows = [vector(text, 8) for text in texts]
    return np.stack([row / np.linalg.norm(row) for row in rows])


async def test_prefixes_are_added_to_queries_and_texts(server: FakeOpenAI, naps: Naps) -> None:
    prefixed_model = PrefixedModel("fake-model", "query:", 'the "passage":')
    embedder = connect(server.url, naps, model=prefixed_model.name)
    await embedder.embed(["I moved to Oslo."])
    await embedder.embed_with_deadline("Where do I live?", 5.0)
    await embedder.close()

    assert server.texts == ['the "passage": I moved to Oslo.', "query: Where do I live?"]
    assert {request.body["model"] for request in server.requests} == {"fake-model"}
    assert parse_prefixed_model(prefixed_model.name) == prefixed_model
    assert parse_prefixed_model("plain [model]") == PrefixedModel("plain [model]")


async def test_each_text_gets_its_normalized_vector(embedder: OpenAIEmbedder) -> None:
    vectors = await embedder.embed(["one", "two"])

    np.testing.assert_allclose(vectors, directions(["one", "two"]), atol=1e-6)
    assert vectors.dtype == np.float32


@pytest.mark.node
def test_load_client_imports_the_sdk_before_any_request() -> None:
    program = """
import asyncio, random, sys
from engram.util.clock import SystemClock
from engram.inference.remote.embedder import OpenAIEmbedder
clock, rng = SystemClock(), random.Random(1)
embedder = OpenAIEmbedder(
    model="m", dimension=8, sends_dimension=True, base_url="http://127.0.0.1:9", api_key=None, clock=clock, rng=rng
)
before = "openai" in sys.modules
asyncio.run(embedder.load_client())
print(before, "openai" in sys.modules)
"""

    process = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True, cwd=PROJECT)

    assert process.stdout == "False True\n"


async def test_no_text_needs_no_request(embedder: OpenAIEmbedder, server: FakeOpenAI) -> None:
    assert (await embedder.embed([])).shape == (0, 8)
    assert server.requests == []


async def test_float_lists_are_accepted_like_base64(embedder: OpenAIEmbedder, server: FakeOpenAI) -> None:
    server.form = as_numbers

    np.testing.assert_allclose(await embedder.embed(["one"]), directions(["one"]), atol=1e-6)


@pytest.mark.parametrize("fault", [is_shuffled, has_no_index, leaves_out_index_0])
async def test_vectors_are_ordered_by_their_index(fault: Fault, embedder: OpenAIEmbedder, server: FakeOpenAI) -> None:
    server.faults.append(fault)

    np.testing.assert_allclose(await embedder.embed(["one", "two"]), directions(["one", "two"]), atol=1e-6)


@pytest.mark.slow
async def test_requests_are_bounded_in_texts_and_bytes(embedder: OpenAIEmbedder, server: FakeOpenAI) -> None:
    many = [str(number) for number in range(REQUEST_TEXTS_MAX + 1)]
    large = ["x" * (REQUEST_BYTES_MAX // 2), "y" * (REQUEST_BYTES_MAX // 2), "z"]

    await embedder.embed(many)
    server.requests.clear()
    vectors = await embedder.embed([*many, *large])

    assert [len(request.texts) for request in server.requests] == [REQUEST_TEXTS_MAX, 2, 2]
    np.testing.assert_allclose(vectors, directions([*many, *large]), atol=1e-6)


async def test_the_width_is_sent_only_when_the_model_takes_it(server: FakeOpenAI, naps: Naps) -> None:
    for sends_dimension in (False, True):
        embedder = connect(server.url, naps, sends_dimension=sends_dimension)
        await embedder.embed(["x"])
        await embedder.close()

    without, with_width = (request.body for request in server.requests)
    assert "dimensions" not in without
    assert with_width["dimensions"] == 8
    assert with_width["model"] == "fake-model"


async def test_a_key_is_sent_when_there_is_one(server: FakeOpenAI, naps: Naps) -> None:
    for api_key in (None, "sk-1"):
        embedder = connect(server.url + "/v1/", naps, api_key=api_key)
        await embedder.embed(["x"])
        await embedder.close()

    without, with_key = (request.headers for request in server.requests)
    assert "Authorization" not in without
    assert with_key["Authorization"] == "Bearer sk-1"


async def test_other_server_gets_no_headers_from_the_environment(
    server: FakeOpenAI, naps: Naps, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OPENAI_CUSTOM_HEADERS", "X-Gateway-Key: secret\nauthorization: Bearer secret")
    monkeypatch.setenv("OPENAI_ORG_ID", "secret")
    monkeypatch.setenv("OPENAI_PROJECT_ID", "secret")
    for is_foreign in (True, False):
        embedder = connect(server.url, naps, is_foreign=is_foreign)
        await embedder.embed(["x"])
        await embedder.close()

    foreign, own = (request.headers for request in server.requests)
    assert "secret" not in str(foreign)
    assert (own["x-gateway-key"], own["openai-organization"], own["openai-project"]) == ("secret",) * 3


async def test_a_server_on_this_machine_is_reached_without_the_proxy(
    server: FakeOpenAI, naps: Naps, free_port: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("http_proxy", f"http://127.0.0.1:{free_port}")
    monkeypatch.delenv("no_proxy", raising=False)
    embedder = connect(server.url, naps)

    await embedder.embed(["x"])

    assert len(server.requests) == 1
    await embedder.close()


async def test_redirect_to_another_host_is_not_followed(server: FakeOpenAI, naps: Naps) -> None:
    async def redirects(_: FakeOpenAI, request: web.Request, texts: Sequence[str]) -> web.StreamResponse:
        return web.Response(
            status=307, headers={"Location": f"{server.url.replace('127.0.0.1', 'localhost')}/v1/embeddings"}
        )

    server.faults.append(redirects)
    embedder = connect(server.url, naps)

    with pytest.raises(EmbedderError, match="another host") as caught:
        await embedder.embed(["x"])

    assert caught.value.permanent
    assert len(server.requests) == 1
    await embedder.close()


@pytest.mark.slow
@pytest.mark.parametrize("status", [408, 409, 429, 500, 502, 503])
async def test_temporary_failures_are_retried(
    status: int, embedder: OpenAIEmbedder, server: FakeOpenAI, naps: Naps
) -> None:
    server.faults.extend([refuses(status)] * 2)

    np.testing.assert_allclose(await embedder.embed(["one"]), directions(["one"]), atol=1e-6)
    assert len(server.requests) == 3
    assert 0.5 * BACKOFF_S <= naps.taken_s[0] <= 1.5 * BACKOFF_S
    assert BACKOFF_S <= naps.taken_s[1] <= 3 * BACKOFF_S


@pytest.mark.parametrize("fault", [resets, is_malformed, sends_html_page, omits_a_row, adds_a_row, repeats_an_index])
async def test_malformed_response_is_retried(
    fault: Fault, embedder: OpenAIEmbedder, server: FakeOpenAI, naps: Naps
) -> None:
    server.faults.append(fault)

    np.testing.assert_allclose(await embedder.embed(["one", "two"]), directions(["one", "two"]), atol=1e-6)
    assert len(naps.taken_s) == 1


@pytest.mark.slow
@pytest.mark.parametrize("fault", [hangs, drips])
async def test_request_to_a_hanging_server_ends_at_the_deadline(fault: Fault, server: FakeOpenAI, naps: Naps) -> None:
    embedder = connect(server.url, naps, deadline_s=0.2)
    server.faults.append(fault)

    await embedder.embed(["one"])

    assert len(server.requests) == 2
    await embedder.close()


async def test_unreachable_server_is_a_temporary_failure(free_port: int, naps: Naps) -> None:
    embedder = connect(f"http://127.0.0.1:{free_port}", naps)

    with pytest.raises(EmbedderError, match="cannot be reached") as caught:
        await embedder.embed(["one"])

    assert not caught.value.permanent
    assert len(naps.taken_s) == 4
    await embedder.close()


@pytest.mark.slow
@pytest.mark.parametrize("seconds", [0.02, 0.1])
async def test_a_slow_server_gets_as_many_texts_as_it_embeds_in_time(
    seconds: float, server: FakeOpenAI, naps: Naps
) -> None:
    embedder = connect(server.url, naps, deadline_s=0.4, clock=SystemClock())
    server.always = delay_per_text(seconds)
    texts = [str(number) for number in range(40)]

    np.testing.assert_allclose(await embedder.embed(texts), directions(texts), atol=1e-6)

    assert PROBE_TEXT not in server.texts
    assert len(server.texts) < 2 * len(texts)
    await embedder.close()


@pytest.mark.slow
async def test_no_query_is_sent_right_after_one_timed_out(server: FakeOpenAI, naps: Naps) -> None:
    clock = MovedClock()
    embedder = connect(server.url, naps, clock=clock)
    await embedder.load_client()
    server.always = hangs
    for _ in range(3):
        with pytest.raises(EmbedderError, match=r"did not answer within 0\.2 s"):
            await embedder.embed_with_deadline("one", 0.2)
    assert server.texts == ["one"]

    clock.now_s += 1
    server.always = None

    np.testing.assert_allclose([await embedder.embed_with_deadline("two", 10)], directions(["two"]), atol=1e-6)
    await embedder.close()


@pytest.mark.slow
async def test_a_text_that_takes_longer_gets_more_time(server: FakeOpenAI, naps: Naps) -> None:
    embedder = connect(server.url, naps, deadline_s=0.5, clock=SystemClock())
    server.always = delay_per_text(0.6)

    np.testing.assert_allclose(await embedder.embed(["one"]), directions(["one"]), atol=1e-6)
    await embedder.close()


@pytest.mark.slow
async def test_timeout_error_states_the_deadline(server: FakeOpenAI, naps: Naps) -> None:
    embedder = connect(server.url, naps, deadline_s=0.05)
    server.always = hangs

    with pytest.raises(EmbedderError, match=r"did not answer within 0\.1 s") as caught:
        await embedder.embed(["one"])

    assert not caught.value.permanent
    await embedder.close()


async def test_retry_after_is_respected(embedder: OpenAIEmbedder, server: FakeOpenAI, naps: Naps) -> None:
    date = format_datetime(datetime.fromtimestamp(NOW_MS / 1000 + 7, UTC), usegmt=True)
    past = format_datetime(datetime.fromtimestamp(NOW_MS / 1000 - 7, UTC), usegmt=True)
    server.faults.extend([refuses(429, "2"), refuses(503, date), refuses(429, past)])

    await embedder.embed(["one"])

    assert [math.floor(nap) for nap in naps.taken_s] == [2, 7, 0]


@pytest.mark.parametrize("retry_after", ["soon", "nan", "", "86400", "inf"])
async def test_implausible_retry_after_is_ignored(
    retry_after: str, embedder: OpenAIEmbedder, server: FakeOpenAI, naps: Naps
) -> None:
    server.faults.append(refuses(429, retry_after))

    await embedder.embed(["one"])

    assert 0.5 * BACKOFF_S <= naps.taken_s[0] <= 1.5 * BACKOFF_S


async def test_a_long_wait_is_left_to_the_caller(embedder: OpenAIEmbedder, server: FakeOpenAI, naps: Naps) -> None:
    server.faults.append(refuses(429, str(RETRY_WAIT_S_MAX + 1)))

    with pytest.raises(EmbedderError) as caught:
        await embedder.embed(["one"])

    assert not caught.value.permanent
    assert caught.value.retry_after_s == RETRY_WAIT_S_MAX + 1
    assert naps.taken_s == []


async def test_tries_are_bounded(embedder: OpenAIEmbedder, server: FakeOpenAI) -> None:
    server.always = refuses(500)

    with pytest.raises(EmbedderError) as caught:
        await embedder.embed(["one"])

    assert not caught.value.permanent
    assert len(server.requests) == 5


@pytest.mark.node
@pytest.mark.parametrize(
    "fault",
    [refuses(400), refuses(401), refuses(403), refuses(404), refuses(413), refuses(418), is_too_wide, is_not_finite],
)
async def test_permanent_failures_are_not_retried(
    fault: Fault, embedder: OpenAIEmbedder, server: FakeOpenAI, naps: Naps
) -> None:
    server.always = fault

    with pytest.raises(EmbedderError) as caught:
        await embedder.embed(["one"])

    assert caught.value.permanent
    assert len(server.requests) == 1
    assert naps.taken_s == []


@pytest.mark.slow
@pytest.mark.parametrize("fault", [refuses(400), refuses(500), is_malformed, is_too_wide, resets])
async def test_errors_contain_neither_the_text_nor_the_response(
    fault: Fault, embedder: OpenAIEmbedder, server: FakeOpenAI
) -> None:
    server.always = fault

    with pytest.raises(EmbedderError) as caught:
        await embedder.embed([SECRET])

    assert SECRET not in str(caught.value)
    assert "because" not in str(caught.value)
    assert caught.value.__cause__ is None


async def test_wrong_dimension_error_states_both_numbers(embedder: OpenAIEmbedder, server: FakeOpenAI) -> None:
    server.faults.append(is_too_wide)

    with pytest.raises(EmbedderError, match="9 numbers; the dimension is set to 8"):
        await embedder.embed(["one"])


def test_zero_vector_stays_zero() -> None:
    body = b'{"data": [{"index": 0, "embedding": [0.0, 0.0]}, {"index": 1, "embedding": [3e38, 0.0]}]}'

    assert parse_embeddings_response(body, 2, 2).tolist() == [[0.0, 0.0], [1.0, 0.0]]
