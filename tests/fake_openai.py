"""A fake OpenAI server on a real socket: embeddings and minimal chat completions, with injectable faults.

It can imitate the limits and quirks of other servers, and rejects requests with their real error messages.
"""

import asyncio
import base64
import hashlib
import json
from bisect import bisect_left
from collections import deque
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from types import TracebackType
from typing import Any, NamedTuple, Self

import numpy as np
from aiohttp import web
from numpy.typing import NDArray
from tokenizers import Tokenizer
from tokenizers.models import WordPiece
from tokenizers.normalizers import BertNormalizer
from tokenizers.pre_tokenizers import BertPreTokenizer

from engram.inference.subword_tokenizer import create_encoder

VOCABULARY = Path(__file__).parent / "bert_uncased_vocabulary.txt"


def vector(text: str, dimension: int) -> NDArray[np.float32]:
    """Return the server's embedding of `text`: pseudo-random, deterministic, not normalized."""
    seed = int.from_bytes(hashlib.sha256(text.encode()).digest()[:8])
    return np.random.default_rng(seed).normal(0.1, 1.0, dimension).astype(np.float32)


@cache
def _load_encoder() -> Callable[[str], list[int]]:
    pieces = VOCABULARY.read_text("utf-8").split("\n")[:-1]
    tokenizer = Tokenizer(WordPiece({piece: index for index, piece in enumerate(pieces)}, unk_token="[UNK]"))
    tokenizer.normalizer = BertNormalizer(lowercase=True)
    tokenizer.pre_tokenizer = BertPreTokenizer()
    return create_encoder(tokenizer.to_str())


def token_count(text: str) -> int:
    """Return the token count of `text` for bge, e5 and all-MiniLM: BERT's word pieces plus two special tokens."""
    return len(_load_encoder()(text)) + 2


class Limits(NamedTuple):
    """The request limits of an embedding server; None means unlimited."""

    texts: int | None = None
    """Maximum number of texts per request."""
    tokens: int | None = None
    """Maximum number of tokens per text."""
    request_bytes: int | None = None
    """Maximum total size of the texts of one request."""
    takes_dimensions: bool = True
    status: int | None = None
    """HTTP status for any request that exceeds a limit; None uses the status of the real server."""

    def refusal(self, body: Mapping[str, Any]) -> web.Response | None:
        """Return the real servers' error response for a request that exceeds a limit, or None if it is acceptable."""
        texts = body["input"]
        longest = max(map(token_count, texts)) if self.tokens is not None else 0
        if not self.takes_dimensions and "dimensions" in body:  # vLLM
            message = f'Model "{body["model"]}" does not support matryoshka representation, changing output dimensions will lead to poor results.'
            return error_response(self.status or 400, message)
        if self.texts is not None and len(texts) > self.texts:  # Text Embeddings Inference
            return error_response(
                self.status or 422, f"batch size {len(texts)} > maximum allowed batch size {self.texts}"
            )
        if self.tokens is not None and longest > self.tokens:  # the same
            message = f"Input validation error: `inputs` must have less than {self.tokens} tokens. Given: {longest}"
            return error_response(self.status or 413, message)
        if self.request_bytes is not None and sum(len(text.encode()) for text in texts) > self.request_bytes:
            return error_response(self.status or 413, "Payload Too Large")
        return None


class Request(NamedTuple):
    """A request that the server received."""

    texts: list[str]
    body: Mapping[str, Any]
    headers: Mapping[str, str]


class FakeOpenAI:
    """The fake server. Each request consumes the next of `faults`; a request that contains `poison` is rejected."""

    def __init__(self, dimension: int = 8) -> None:
        self.dimension = dimension
        self.requests: list[Request] = []
        self.faults: deque[Fault] = deque()
        self.always: Fault | None = None
        self.limits = Limits()
        self.window: int | None = None
        """Texts are silently truncated to this many tokens before embedding, as in Ollama."""
        self.poison: str | None = None
        self.poison_status = 400
        self.form: Callable[[NDArray[np.float32]], object] = as_base64
        self.in_flight = 0
        self.in_flight_max = 0
        self.reached = asyncio.Event()
        self.released = asyncio.Event()
        self.prompts: list[str] = []
        self.chat_reply: object = "An answer."
        self.finish_reason: str | None = "stop"
        self.thinks_tokens = 0
        """A chat reply is cut off if the request allows no more than this many tokens."""
        self.refused_fields: set[str] = set()
        self.context_tokens: int | None = None
        """A prompt with more tokens than this loses its beginning, as in Ollama."""
        self.refused_chats = 0
        self.chats: list[Request] = []
        self.chat_faults: deque[Fault] = deque()
        self.chat_always: Callable[[str], Awaitable[None]] | None = None
        """A hook that is awaited with the prompt before each chat reply."""
        self._runner: web.AppRunner | None = None

    @property
    def texts(self) -> list[str]:
        """Every text that was sent, in order."""
        return [text for request in self.requests for text in request.texts]

    @property
    def url(self) -> str:
        assert self._runner is not None, "it is started"
        host, port = self._runner.addresses[0][:2]
        return f"http://{host}:{port}"

    async def __aenter__(self) -> Self:
        app = web.Application(client_max_size=64 * 1024 * 1024)
        app.router.add_post("/v1/embeddings", self._handle_embeddings)
        app.router.add_post("/v1/chat/completions", self._chat)
        self._runner = web.AppRunner(app, shutdown_timeout=0.1)
        await self._runner.setup()
        await web.TCPSite(self._runner, "127.0.0.1", 0).start()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.released.set()
        if self._runner is not None:
            await self._runner.cleanup()

    async def _handle_embeddings(self, request: web.Request) -> web.StreamResponse:
        body = await request.json()
        texts = list(body["input"])
        self.requests.append(Request(texts, body, dict(request.headers)))
        self.reached.set()
        self.in_flight += 1
        self.in_flight_max = max(self.in_flight, self.in_flight_max)
        try:
            fault = self.faults.popleft() if self.faults else self.always
            if fault is not None:
                return await fault(self, request, texts)
            if self.poison is not None and any(self.poison in text for text in texts):
                return error_response(self.poison_status, f"this text is refused: {texts}")
            return self.limits.refusal(body) or self.respond(texts)
        finally:
            self.in_flight -= 1

    async def _chat(self, request: web.Request) -> web.StreamResponse:
        """Respond to every prompt with `chat_reply`, after rejecting the first `refused_chats` requests."""
        if self.refused_chats:
            self.refused_chats -= 1
            return error_response(429, "too many requests")
        body = await request.json()
        self.prompts.append(body["messages"][-1]["content"])
        self.reached.set()
        self.chats.append(Request([self.prompts[-1]], body, dict(request.headers)))
        if self.chat_faults:
            return await self.chat_faults.popleft()(self, request, [self.prompts[-1]])
        if self.poison is not None and self.poison in self.prompts[-1]:
            return error_response(self.poison_status, f"this text is refused: {self.prompts[-1]}")
        if refused := self.refused_fields & body.keys():
            return error_response(400, f"Unsupported parameter: {refused}")
        if self.chat_always is not None:
            await self.chat_always(self.prompts[-1])
        prompt_tokens = sum(token_count(message["content"]) for message in body["messages"])
        read = prompt_tokens if self.context_tokens is None else min(prompt_tokens, self.context_tokens)
        message = {"role": "assistant", "content": self.chat_reply}
        choice = {"index": 0, "message": message, "finish_reason": self.finish_reason}
        limit = body.get("max_tokens") or body.get("max_completion_tokens")
        if limit is not None and limit <= self.thinks_tokens:
            choice["finish_reason"] = "length"
        usage = {"prompt_tokens": read, "completion_tokens": min(limit or 2**20, self.thinks_tokens + 16)}
        return web.json_response({"choices": [choice], "usage": usage})

    def read(self, text: str) -> str:
        """Return the part of `text` that fits into `window` and is embedded."""
        if self.window is None or token_count(text) <= self.window:
            return text
        end = bisect_left(range(len(text)), self.window + 1, key=lambda length: token_count(text[:length]))
        return text[: end - 1].rstrip()

    def rows(self, texts: Sequence[str]) -> list[dict[str, object]]:
        """Return the rows of a correct response."""
        return [
            {"object": "embedding", "index": index, "embedding": self.form(vector(self.read(text), self.dimension))}
            for index, text in enumerate(texts)
        ]

    def respond(self, texts: Sequence[str]) -> web.Response:
        """Return a correct response."""
        return embeddings_response(self.rows(texts))


Fault = Callable[[FakeOpenAI, web.Request, Sequence[str]], Awaitable[web.StreamResponse]]


def as_base64(values: NDArray[np.float32]) -> str:
    return base64.b64encode(values.astype("<f4").tobytes()).decode()


def as_numbers(values: NDArray[np.float32]) -> list[float]:
    return [float(value) for value in values]


def embeddings_response(rows: Sequence[Mapping[str, object]]) -> web.Response:
    return web.json_response({"object": "list", "data": rows, "model": "fake", "usage": {}})


def error_response(status: int, message: str, retry_after: str | None = None) -> web.Response:
    headers = {} if retry_after is None else {"Retry-After": retry_after}
    return web.json_response({"error": {"message": message}}, status=status, headers=headers)


def refuses(status: int, retry_after: str | None = None) -> Fault:
    async def fault(server: FakeOpenAI, request: web.Request, texts: Sequence[str]) -> web.StreamResponse:
        return error_response(status, f"no, because of {texts}", retry_after)

    fault.__name__ = f"refuses_{status}" if retry_after is None else f"refuses_{status}_for_{retry_after}"
    return fault


async def works(server: FakeOpenAI, request: web.Request, texts: Sequence[str]) -> web.StreamResponse:
    return server.respond(texts)


async def hangs(server: FakeOpenAI, request: web.Request, texts: Sequence[str]) -> web.StreamResponse:
    """Respond only when the test ends or sets `released`."""
    await server.released.wait()
    return server.respond(texts)


async def hangs_on_poison(server: FakeOpenAI, request: web.Request, texts: Sequence[str]) -> web.StreamResponse:
    """Hang on requests that contain `poison`, and respond normally to the others."""
    assert server.poison is not None, "it was said what it hangs on"
    return await (hangs if any(server.poison in text for text in texts) else works)(server, request, texts)


async def waits_for_second_request(
    server: FakeOpenAI, request: web.Request, texts: Sequence[str]
) -> web.StreamResponse:
    """Respond once two requests are in flight, and late enough that a third one would be noticed."""
    if server.in_flight > 1:
        server.released.set()
    await server.released.wait()
    for _ in range(20):
        await asyncio.sleep(0)
    return server.respond(texts)


def delay_per_text(seconds: float) -> Fault:
    """Return a fault that takes `seconds` per text, serves one request at a time, and keeps working if the client disconnects."""
    busy = asyncio.Lock()

    async def fault(server: FakeOpenAI, request: web.Request, texts: Sequence[str]) -> web.StreamResponse:
        async with busy:
            with suppress(TimeoutError):
                await asyncio.wait_for(server.released.wait(), seconds * len(texts))
        return server.respond(texts)

    return fault


def delay_per_character(seconds: float) -> Callable[[str], Awaitable[None]]:
    """Return a `chat_always` hook that takes `seconds` per character of a prompt, one prompt at a time."""
    busy = asyncio.Lock()

    async def read(prompt: str) -> None:
        async with busy:
            with suppress(TimeoutError):
                await asyncio.wait_for(asyncio.Event().wait(), seconds * len(prompt))

    return read


async def drips(server: FakeOpenAI, request: web.Request, texts: Sequence[str]) -> web.StreamResponse:
    """Trickle out the response until the test ends, so that no single read takes long."""
    response = web.StreamResponse(headers={"Content-Type": "application/json"})
    await response.prepare(request)
    while not server.released.is_set():
        await response.write(b" ")
        with suppress(TimeoutError):
            await asyncio.wait_for(server.released.wait(), 0.02)
    return response


async def resets(server: FakeOpenAI, request: web.Request, texts: Sequence[str]) -> web.StreamResponse:
    """Abort the connection."""
    assert request.transport is not None, "it is connected"
    request.transport.abort()
    return web.Response()


async def is_malformed(server: FakeOpenAI, request: web.Request, texts: Sequence[str]) -> web.StreamResponse:
    """Send the first half of the JSON body as a complete response."""
    whole = json.dumps({"data": server.rows(texts)})
    return web.Response(text=whole[: len(whole) // 2], content_type="application/json")


async def sends_html_page(server: FakeOpenAI, request: web.Request, texts: Sequence[str]) -> web.StreamResponse:
    """Send an HTML page, as an intermediate proxy might."""
    return web.Response(text="<html>Welcome</html>", content_type="text/html")


async def is_too_wide(server: FakeOpenAI, request: web.Request, texts: Sequence[str]) -> web.StreamResponse:
    return embeddings_response(
        [{"index": index, "embedding": [1.0] * (server.dimension + 1)} for index in range(len(texts))]
    )


async def is_not_finite(server: FakeOpenAI, request: web.Request, texts: Sequence[str]) -> web.StreamResponse:
    values = np.full(server.dimension, np.nan, np.float32)
    return embeddings_response([{"index": index, "embedding": as_base64(values)} for index in range(len(texts))])


async def is_shuffled(server: FakeOpenAI, request: web.Request, texts: Sequence[str]) -> web.StreamResponse:
    return embeddings_response(server.rows(texts)[::-1])


async def has_no_index(server: FakeOpenAI, request: web.Request, texts: Sequence[str]) -> web.StreamResponse:
    return embeddings_response([{"embedding": row["embedding"]} for row in server.rows(texts)])


async def leaves_out_index_0(server: FakeOpenAI, request: web.Request, texts: Sequence[str]) -> web.StreamResponse:
    """Respond like Gemini, whose encoder omits fields that are zero."""
    return embeddings_response(
        [{name: value for name, value in row.items() if value != 0} for row in server.rows(texts)]
    )


async def omits_a_row(server: FakeOpenAI, request: web.Request, texts: Sequence[str]) -> web.StreamResponse:
    return embeddings_response(server.rows(texts)[:-1])


async def adds_a_row(server: FakeOpenAI, request: web.Request, texts: Sequence[str]) -> web.StreamResponse:
    rows = server.rows(texts)
    return embeddings_response([*rows, rows[-1]])


async def repeats_an_index(server: FakeOpenAI, request: web.Request, texts: Sequence[str]) -> web.StreamResponse:
    return embeddings_response([{**row, "index": 0} for row in server.rows(texts)])
