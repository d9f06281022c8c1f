"""Finds the limits of an embedding server from the requests that it refuses.

Servers answer 400, 413, 422 or 500 to an unknown field, to too many texts, to a text that is too long for the model, and to too
much text, each with its own message. So the cause is found by tests: first with a short text, then with the possible causes one by
one.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Final

import numpy as np
from numpy.typing import NDArray

from engram.inference.embedder import PROBE_TEXT, EmbedderError
from engram.inference.remote.limits import BYTES_MIN, TOKENS_MIN, ServerLimits, estimate_tokens, split_by_tokens

COMMON_BATCH_SIZES: Final = (100, 64, 32, 20, 10, 4, 1)
"""Limits that are tried: Gemini takes 100 texts, SiliconFlow 64, Text Embeddings Inference 32, DashScope 20 or 10."""

Vector = NDArray[np.float32]

type VectorsByText = dict[str, Vector]
"""Vectors of the texts that were already embedded for the same caller."""

type Send = Callable[[Sequence[str], VectorsByText], Awaitable[None]]
"""Sends one request, with retries, and adds its vectors to those known."""


class LimitProber:
    """Lowers the server limits until a refused request fits."""

    def __init__(self, limits: ServerLimits, send: Send) -> None:
        self._limits = limits
        self._send = send
        self._lock = asyncio.Lock()

    async def lower_limits(
        self,
        request: Sequence[str],
        error: EmbedderError,
        vectors_by_text: VectorsByText,
        *,
        changes: int,
        is_single_text: bool,
    ) -> None:
        """Lower a limit, if needed, so that `request` is worth another try; `changes` is the count of changes when it was sent.

        `is_single_text`: only one text is to be embedded, so if it is not too long, it cannot be embedded at all.

        Raises:
            EmbedderError: No limit is the cause, but a text, or the server does not work at all.
        """
        if not (error.may_be_too_large and self._limits.may_exceed(request)):
            raise error
        async with self._lock:
            if self._limits.changes != changes:
                return  # another refused request has changed the limits meanwhile
            if not await self._find_and_lower_limit(request, error, vectors_by_text, is_single_text=is_single_text):
                raise error
            self._limits.changes += 1

    async def _find_and_lower_limit(
        self, request: Sequence[str], error: EmbedderError, vectors_by_text: VectorsByText, *, is_single_text: bool
    ) -> bool:
        limits = self._limits
        is_lower = False
        if limits.is_dimension_unconfirmed or not error.permanent:
            is_lower = await self._try_without_dimension()
        if not error.permanent and not is_lower and await self._try_request(request, vectors_by_text) is None:
            return True  # the server had failed for a moment: nothing was too much
        if len(request) > limits.texts_accepted and await self._lower_batch_size(len(request)):
            is_lower = True
        return (
            is_lower
            or await self._lower_token_limit(request, vectors_by_text, is_single_text=is_single_text)
            or await self._lower_byte_limit(request, vectors_by_text)
        )

    async def _try_without_dimension(self) -> bool:
        """Check that the server works; return whether it works only without the dimension parameter."""
        limits = self._limits
        was_sent = limits.sends_dimension
        refusal = await self._try_request([PROBE_TEXT])
        if refusal is not None and refusal.may_be_too_large and limits.is_dimension_unconfirmed:
            limits.sends_dimension = False
            refusal = await self._try_request([PROBE_TEXT])
            limits.sends_dimension = refusal is not None
            limits.is_dimension_unconfirmed = refusal is not None
        if refusal is not None:
            refusal.is_outage = True
            raise refusal
        return was_sent and not limits.sends_dimension

    async def _lower_batch_size(self, count: int) -> bool:
        """Lower the batch size if the server refuses `count` short texts; return whether it was lowered."""
        if await self._try_request([PROBE_TEXT] * count) is None:
            return False
        refusal: EmbedderError | None = None
        for fewer in (usual for usual in COMMON_BATCH_SIZES if usual < count):
            refusal = await self._try_request([PROBE_TEXT] * fewer)
            if refusal is None:
                self._limits.texts_max = fewer
                return True
            if not refusal.may_be_too_large:
                break
        assert refusal is not None, "more than one text was refused"
        refusal.is_outage = True
        raise refusal

    async def _lower_token_limit(
        self, request: Sequence[str], vectors_by_text: VectorsByText, *, is_single_text: bool
    ) -> bool:
        """Find the token limit of the model: cut the texts that may be too long into ever shorter pieces until the server takes them.

        Of several texts that is the longest, if it is refused alone, too; of a single text it is all of it that has no vector yet.
        """
        suspects = list(request)
        if not is_single_text:
            longest = self._limits.find_oversized_text(request)
            if longest is None or (len(request) > 1 and await self._try_request([longest], vectors_by_text) is None):
                return False
            suspects = [longest]
        tokens = max(map(estimate_tokens, suspects))
        while tokens > TOKENS_MIN:
            tokens = max(TOKENS_MIN, tokens // 2)
            text_pieces = [piece for text in suspects for piece in split_by_tokens(text, tokens)]
            if len(text_pieces) > self._limits.texts_accepted:
                await self._lower_batch_size(min(len(text_pieces), self._limits.texts_max))
            if await self._accepts_all(self._limits.group_into_requests(text_pieces), vectors_by_text):
                self._limits.tokens_max = tokens
                return True
        return False

    async def _lower_byte_limit(self, request: Sequence[str], vectors_by_text: VectorsByText) -> bool:
        size = sum(len(text.encode()) for text in request)
        if len(request) == 1 or size <= self._limits.bytes_accepted:
            return False
        while size > BYTES_MIN:
            size //= 2
            if await self._accepts_all(self._limits.group_into_requests(request, size), vectors_by_text):
                self._limits.bytes_max = size
                return True
        return False

    async def _accepts_all(self, requests: Iterable[Sequence[str]], vectors_by_text: VectorsByText) -> bool:
        for request in requests:
            if await self._try_request(request, vectors_by_text) is not None:
                return False
        return True

    async def _try_request(
        self, texts: Sequence[str], vectors_by_text: VectorsByText | None = None
    ) -> EmbedderError | None:
        """Send the texts that have no vector yet; return the error, or None on success."""
        missing = [text for text in texts if vectors_by_text is None or text not in vectors_by_text]
        try:
            if missing:
                await self._send(missing, {} if vectors_by_text is None else vectors_by_text)
        except EmbedderError as error:
            return error
        return None
