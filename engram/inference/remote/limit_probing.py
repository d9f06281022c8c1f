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

from engram.inference.embedder import PROBE, EmbedderError
from engram.inference.remote.limits import BYTES_MIN, TOKENS_MIN, ServerLimits, estimated_tokens, pieces

USUAL_TEXTS: Final = (100, 64, 32, 20, 10, 4, 1)
"""Limits that are tried: Gemini takes 100 texts, SiliconFlow 64, Text Embeddings Inference 32, DashScope 20 or 10."""

Vector = NDArray[np.float32]

Known = dict[str, Vector]
"""Vectors of the texts that were already embedded for the same caller."""

Send = Callable[[Sequence[str], Known], Awaitable[None]]
"""Sends one request, with retries, and adds its vectors to those known."""


class LimitProber:
    """Lowers the server limits until a refused request fits."""

    def __init__(self, limits: ServerLimits, send: Send) -> None:
        self._limits = limits
        self._send = send
        self._asking = asyncio.Lock()

    async def fit(
        self, request: Sequence[str], error: EmbedderError, known: Known, *, changes: int, alone: bool
    ) -> None:
        """Lower a limit, if needed, so that `request` is worth another try; `changes` is the count of changes when it was sent.

        `alone`: only one text is to be embedded, so if it is not too long, it cannot be embedded at all.

        Raises:
            EmbedderError: No limit is the cause, but a text, or the server does not work at all.
        """
        if not (error.may_be_size and self._limits.may_exceed(request)):
            raise error
        async with self._asking:
            if self._limits.changes != changes:
                return  # another refused request has changed the limits meanwhile
            if not await self._lower(request, error, known, alone=alone):
                raise error
            self._limits.changes += 1

    async def _lower(self, request: Sequence[str], error: EmbedderError, known: Known, *, alone: bool) -> bool:
        limits = self._limits
        is_lower = False
        if limits.is_dimension_doubtful or not error.permanent:
            is_lower = await self._leave_out_dimension()
        if not error.permanent and not is_lower and await self._refusal(request, known) is None:
            return True  # the server had failed for a moment: nothing was too much
        if len(request) > limits.texts_taken and await self._lower_texts(len(request)):
            is_lower = True
        return (
            is_lower or await self._lower_tokens(request, known, alone=alone) or await self._lower_bytes(request, known)
        )

    async def _leave_out_dimension(self) -> bool:
        """Check that the server works; return whether it works only without the dimension parameter."""
        limits = self._limits
        was_sent = limits.sends_dimension
        refusal = await self._refusal([PROBE])
        if refusal is not None and refusal.may_be_size and limits.is_dimension_doubtful:
            limits.sends_dimension = False
            refusal = await self._refusal([PROBE])
            limits.sends_dimension = refusal is not None
            limits.is_dimension_doubtful = refusal is not None
        if refusal is not None:
            refusal.is_general = True
            raise refusal
        return was_sent and not limits.sends_dimension

    async def _lower_texts(self, count: int) -> bool:
        """Lower the batch size if the server refuses `count` short texts; return whether it was lowered."""
        if await self._refusal([PROBE] * count) is None:
            return False
        refusal: EmbedderError | None = None
        for fewer in (usual for usual in USUAL_TEXTS if usual < count):
            refusal = await self._refusal([PROBE] * fewer)
            if refusal is None:
                self._limits.texts_max = fewer
                return True
            if not refusal.may_be_size:
                break
        assert refusal is not None, "more than one text was refused"
        refusal.is_general = True
        raise refusal

    async def _lower_tokens(self, request: Sequence[str], known: Known, *, alone: bool) -> bool:
        """Find the token limit of the model: cut the texts that may be too long into ever shorter pieces until the server takes them.

        Of several texts that is the longest, if it is refused alone, too; of a single text it is all of it that has no vector yet.
        """
        suspects = list(request)
        if not alone:
            longest = self._limits.suspect(request)
            if longest is None or (len(request) > 1 and await self._refusal([longest], known) is None):
                return False
            suspects = [longest]
        tokens = max(map(estimated_tokens, suspects))
        while tokens > TOKENS_MIN:
            tokens = max(TOKENS_MIN, tokens // 2)
            cut = [piece for text in suspects for piece in pieces(text, tokens)]
            if len(cut) > self._limits.texts_taken:
                await self._lower_texts(min(len(cut), self._limits.texts_max))
            if await self._takes(self._limits.requests(cut), known):
                self._limits.tokens_max = tokens
                return True
        return False

    async def _lower_bytes(self, request: Sequence[str], known: Known) -> bool:
        size = sum(len(text.encode()) for text in request)
        if len(request) == 1 or size <= self._limits.bytes_taken:
            return False
        while size > BYTES_MIN:
            size //= 2
            if await self._takes(self._limits.requests(request, size), known):
                self._limits.bytes_max = size
                return True
        return False

    async def _takes(self, requests: Iterable[Sequence[str]], known: Known) -> bool:
        for request in requests:
            if await self._refusal(request, known) is not None:
                return False
        return True

    async def _refusal(self, texts: Sequence[str], known: Known | None = None) -> EmbedderError | None:
        """Send the texts that have no vector yet; return the error, or None on success."""
        missing = [text for text in texts if known is None or text not in known]
        try:
            if missing:
                await self._send(missing, {} if known is None else known)
        except EmbedderError as error:
            return error
        return None
