"""Embeddings from an OpenAI-compatible server, with batching, retries and validation of responses."""

import asyncio
import base64
import binascii
import logging
import random
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Final

import msgspec
import numpy as np
from numpy.typing import NDArray

from engram.inference.embedder import EmbedderError, FailureKind, Matrix
from engram.inference.remote.lazy_client import LazyOpenAIClient
from engram.inference.remote.limit_probing import LimitProber, Vector, VectorsByText
from engram.inference.remote.limits import ServerLimits, estimate_tokens
from engram.inference.remote.prefixes import add_prefix, parse_prefixed_model
from engram.inference.remote.truncation import CONTEXT_WINDOWS, TruncationProbe
from engram.util.backoff import backoff_s
from engram.util.clock import Clock

CHUNK_BYTES_MAX = 2_000
"""About 450 tokens of English: within the window of small models, and little enough for one vector to describe."""

TOKEN_BYTES: Final = 3
"""Chunk bytes per token of the model's context, for a server that truncates texts: few enough for most languages."""

WINDOW_SHARE: Final = 7 / 8
"""Tokens are only estimated: a text is sent in pieces if it has more than this part of what the model reads."""

REQUEST_TEXTS_MAX = 128
"""An answer of 128 vectors of 1536 numbers is 1 MiB; most servers take more, and some fewer."""

REQUEST_BYTES_MAX = 256 * 1024
"""Bytes are never fewer than tokens, and a request takes 300 000 tokens."""

DEADLINE_S = 30.0
"""Initial timeout of one request. A slower server first gets smaller batches, and then a longer timeout."""

TRIES_MAX = 5
BACKOFF_S = 0.5
"""Before the second try; doubled before each further one."""

RETRY_WAIT_S_MAX = 30.0
"""A longer wait than this, also one that the server asks for, is left to the caller."""

QUERY_TRIES_MAX = 2
"""Tries while a client's request waits: enough to replace a connection that the server had closed, but not to wait out an outage."""

TIMEOUTS_MAX: Final = 2
"""A text that is not embedded in time after so many tries is left to the caller."""

BUSY_S_MAX: Final = 30.0
"""Longest pause after a query that was not answered in time."""

REFUSALS_MAX = 2
"""A server that fails so often on a request that may be too large (500) gets smaller requests."""

_log = logging.getLogger(__name__)


class _EmbeddingRow(msgspec.Struct):
    embedding: str | list[float]
    """Base64 of little-endian float32, or numbers from a server that does not know that form."""
    index: int | None = None


class _EmbeddingsResponse(msgspec.Struct):
    data: list[_EmbeddingRow]


_response_decoder = msgspec.json.Decoder(_EmbeddingsResponse)


class OpenAIEmbedder:
    """A RemoteEmbedder. Its policy of retries is the only one: the package's own is off.

    If a server refuses a request for its size, all further ones are smaller.
    """

    chunk_bytes_max = CHUNK_BYTES_MAX

    def __init__(
        self,
        *,
        model: str,
        dimension: int,
        sends_dimension: bool,
        base_url: str | None,
        api_key: str | None,
        clock: Clock,
        rng: random.Random,
        is_foreign: bool = False,
        chunk_bytes_max: int | None = None,
        failures: Counter[FailureKind] | None = None,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
        deadline_s: float = DEADLINE_S,
        tries_max: int = TRIES_MAX,
    ) -> None:
        """Connect to nothing yet.

        `sends_dimension`: ask for that width, unless the server refuses that; not every model can be asked.
        `is_foreign`: the server is another one than that of the settings. Each request that fails is counted in `failures`.
        Without `chunk_bytes_max` the server is tested for how much of a text it reads.
        """
        self.chunk_bytes_max = chunk_bytes_max or CHUNK_BYTES_MAX
        # OpenAI itself refuses a text that is too long.
        self._truncation_probe = (
            TruncationProbe(self._embed_once) if chunk_bytes_max is None and base_url is not None else None
        )
        self.model = model
        self._prefixed_model = parse_prefixed_model(model)
        self.dimension = dimension
        self._limits = ServerLimits(
            sends_dimension=sends_dimension,
            texts_max=REQUEST_TEXTS_MAX,
            bytes_max=REQUEST_BYTES_MAX,
            deadline_s=deadline_s,
        )
        self._limit_prober = LimitProber(self._limits, self._request_with_retries)
        self._connection = LazyOpenAIClient(base_url=base_url, api_key=api_key, clock=clock, is_foreign=is_foreign)
        self._failures = Counter() if failures is None else failures
        self._clock = clock
        self._rng = rng
        self._sleep = sleep
        self._tries_max = tries_max
        self._consecutive_timeouts = 0
        """Queries in a row whose vectors came too late."""
        self._busy_until_s = float("-inf")

    @property
    def batch_size(self) -> int:
        """How many texts go into one request at present."""
        return self._limits.batch_size

    async def embed(self, texts: Sequence[str]) -> Matrix:
        return await self._embed(
            [add_prefix(self._prefixed_model.text_prefix, text) for text in texts], self._tries_max
        )

    async def adapt_chunk_size(self, texts: Iterable[str]) -> None:
        """Before `texts` are cut into chunks: if one may be too long, lower `chunk_bytes_max` to what the server reads."""
        if self._truncation_probe is None or self._limits.tokens_max is not None:
            return
        short = WINDOW_SHARE * CONTEXT_WINDOWS[0]
        if all(
            len(text) <= short or (len(text) <= CHUNK_BYTES_MAX and estimate_tokens(text) <= short) for text in texts
        ):
            return
        if (window := await self._truncation_probe.run()) is not None:
            self.chunk_bytes_max = min(self.chunk_bytes_max, TOKEN_BYTES * window)
            self._limits.tokens_max = int(WINDOW_SHARE * window)
            _log.info(
                "the embedding server cuts long texts off, so it gets shorter ones",
                extra={"model": self.model, "tokens": window, "chunk_bytes": self.chunk_bytes_max},
            )

    async def _embed_once(self, text: str) -> Vector:
        """Return a vector of the model's own width, by one request that changes no limit."""
        client = await self._connection.get_client()
        body = await client.embeddings(
            [text], model=self._prefixed_model.model, dimension=None, deadline_s=self._limits.deadline_s
        )
        vector: Vector = parse_embeddings_response(body, 1, None)[0]
        return vector

    async def check_reachable(self) -> None:
        """Check that the server can be reached; works before `load_client`.

        Raises:
            EmbedderError: It cannot.
        """
        if not await self._connection.is_reachable():
            self._failures["unreachable"] += 1
            raise EmbedderError("the embedder cannot be reached", permanent=False, kind="unreachable")

    async def embed_with_deadline(self, text: str, deadline_s: float) -> Vector:
        """Return the vector of a text for which a client's request is waiting.

        Raises:
            EmbedderError: Embedding failed after at most one retry, or the deadline passed. After a timeout such calls fail at once for a
            while: the server may still be busy with the last one.
        """
        timeout_error = EmbedderError(
            f"the embedder did not answer within {deadline_s:g} s", permanent=False, kind="timeout"
        )
        if self._clock.monotonic_s() < self._busy_until_s:
            raise timeout_error
        try:
            async with asyncio.timeout(deadline_s):
                query = add_prefix(self._prefixed_model.query_prefix, text)
                vector: Vector = (await self._embed([query], min(QUERY_TRIES_MAX, self._tries_max)))[0]
        except TimeoutError:
            self._failures["timeout"] += 1
            self._consecutive_timeouts += 1
            self._busy_until_s = self._clock.monotonic_s() + min(BUSY_S_MAX, deadline_s * 2**self._consecutive_timeouts)
            raise timeout_error from None
        self._consecutive_timeouts = 0
        return vector

    async def _embed(self, texts: Sequence[str], tries_max: int) -> Matrix:
        vectors_by_text: VectorsByText = {}
        while True:
            changes = self._limits.changes
            pieces_per_text = await self._split_to_token_limit(texts)
            refused = await self._embed_missing(pieces_per_text, vectors_by_text, tries_max)
            if refused is None:
                rows = [_average_pieces(text_pieces, vectors_by_text) for text_pieces in pieces_per_text]
                return np.stack(rows) if rows else np.empty((0, self.dimension), np.float32)
            await self._limit_prober.lower_limits(
                *refused, vectors_by_text, changes=changes, is_single_text=len(texts) == 1
            )

    async def load_client(self) -> None:
        """Load the client, which takes most of a second; do it outside of any deadline."""
        await self._connection.get_client()

    async def close(self) -> None:
        """Close the connections."""
        await self._connection.close()

    async def _split_to_token_limit(self, texts: Sequence[str]) -> list[list[str]]:
        """Return each text in pieces that fit into the model's context."""
        if self._limits.tokens_max is None:
            return [[text] for text in texts]
        return await asyncio.to_thread(lambda: [self._limits.split_to_token_limit(text) for text in texts])

    async def _embed_missing(
        self, pieces_per_text: Sequence[Sequence[str]], vectors_by_text: VectorsByText, tries_max: int
    ) -> tuple[Sequence[str], EmbedderError] | None:
        """Embed the pieces that have no vector yet; return the first request that failed and its error, if any.

        A request that times out is sent again in smaller requests.
        """
        texts_max = REQUEST_TEXTS_MAX
        while missing := [
            piece for text_pieces in pieces_per_text for piece in text_pieces if piece not in vectors_by_text
        ]:
            request = next(self._limits.group_into_requests(missing))[:texts_max]
            try:
                await self._request_with_retries(request, vectors_by_text, tries_max)
            except EmbedderError as error:
                if error.kind != "timeout" or len(request) == 1:
                    return request, error
                texts_max = len(request) // 2  # also where other requests are answered: it may be one of these texts
        return None

    async def _request_with_retries(
        self, texts: Sequence[str], vectors_by_text: VectorsByText, tries_max: int | None = None
    ) -> None:
        """Send one request and store its vectors in the mapping; retry while that may help."""
        tries = 1
        while True:
            try:
                vectors = await self._request_embeddings(texts)
            except EmbedderError as error:
                self._failures[error.kind] += 1
                wait_s = self._retry_delay_s(tries, error)
                if error.permanent or tries == (tries_max or self._tries_max) or wait_s > RETRY_WAIT_S_MAX:
                    raise
                if error.kind == "timeout" and (len(texts) > 1 or tries == TIMEOUTS_MAX):
                    raise
                if tries == REFUSALS_MAX and error.may_be_too_large and self._limits.may_exceed(texts):
                    raise
            else:
                vectors_by_text.update(zip(texts, vectors, strict=True))
                return
            tries += 1
            await self._sleep(wait_s)

    def _retry_delay_s(self, tries: int, error: EmbedderError) -> float:
        if error.retry_after_s is not None:
            # With some jitter: the server gives many clients the same time.
            return error.retry_after_s + self._rng.random() * BACKOFF_S
        return backoff_s(tries, self._rng, first_s=BACKOFF_S)

    async def _request_embeddings(self, texts: Sequence[str]) -> Matrix:
        client = await self._connection.get_client()
        started_s, deadline_s = self._clock.monotonic_s(), self._limits.deadline_s
        try:
            body = await client.embeddings(
                texts,
                model=self._prefixed_model.model,
                dimension=self.dimension if self._limits.sends_dimension else None,
                deadline_s=deadline_s,
            )
        except EmbedderError as error:
            if error.kind == "timeout":
                self._limits.record_timeout(texts, deadline_s)
            raise
        vectors = await asyncio.to_thread(parse_embeddings_response, body, len(texts), self.dimension)
        self._limits.record_success(texts, self._clock.monotonic_s() - started_s)
        return vectors


def _average_pieces(text_pieces: Sequence[str], vectors_by_text: VectorsByText) -> Vector:
    """Return the vector of a text: that of its only piece, or the mean of them, each by its length."""
    if len(text_pieces) == 1:
        return vectors_by_text[text_pieces[0]]
    total = np.average(
        [vectors_by_text[piece] for piece in text_pieces], axis=0, weights=[len(piece) for piece in text_pieces]
    )
    norm = float(np.linalg.norm(total))
    return np.asarray(total / (norm or 1.0), np.float32)


def parse_embeddings_response(body: bytes, count: int, dimension: int | None) -> Matrix:
    """Return the vectors of a response in the order of the `count` texts, L2-normalized. Without `dimension` any width is accepted.

    Raises:
        EmbedderError: The response cannot be decoded (temporary), or its vectors have the wrong width or are not finite (permanent).
    """
    try:
        rows = _order_rows(_response_decoder.decode(body).data, count)
        vectors = [_decode_vector(row.embedding) for row in rows]
    except msgspec.MsgspecError, UnicodeDecodeError, binascii.Error, ValueError:
        raise EmbedderError(
            f"the embedder sent {len(body)} bytes that are no embeddings", permanent=False, kind="unusable"
        ) from None
    for vector in vectors:
        if dimension is not None and len(vector) != dimension:
            raise EmbedderError(
                f"the embedder sends vectors of {len(vector)} numbers; the dimension is set to {dimension}",
                permanent=True,
                kind="unusable",
            )
    matrix = np.stack(vectors)
    if not np.isfinite(matrix).all():
        raise EmbedderError("the embedder sent numbers that are not finite", permanent=True, kind="unusable")
    norms = np.linalg.norm(matrix.astype(np.float64), axis=1, keepdims=True)
    norms[norms == 0] = 1.0
    normalized: Matrix = (matrix / norms).astype(np.float32)
    return normalized


def _order_rows(rows: Sequence[_EmbeddingRow], count: int) -> Sequence[_EmbeddingRow]:
    """Return the rows in the order of the texts: by `index`, and those without one in the places that are left.

    Some servers have none, and others leave it out where it is 0.

    Raises:
        ValueError: They are not one for each text.
    """
    rows_by_index = {row.index: row for row in rows if row.index is not None}
    unnumbered = [row for row in rows if row.index is None]
    free = [index for index in range(count) if index not in rows_by_index]
    rows_by_index.update(zip(free, unnumbered, strict=True))
    if len(rows) != count or len(rows_by_index) != count:
        raise ValueError
    return [rows_by_index[index] for index in range(count)]


def _decode_vector(embedding: str | Sequence[float]) -> NDArray[np.float32]:
    if isinstance(embedding, str):
        return np.frombuffer(base64.b64decode(embedding, validate=True), "<f4").astype(np.float32)
    with np.errstate(over="ignore"):
        return np.array(embedding, np.float32)
