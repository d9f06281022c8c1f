"""Finds out whether an embedding server cuts long texts off without saying so, as Ollama and Text Embeddings Inference do.

Two texts that differ only at the end get the same vector if the model does not read that far.

The test runs before the first long message, unless `EMBEDDING_CHUNK_BYTES` is set.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from engram.inference.embedder import EmbedderError
from engram.inference.remote.limit_probing import Vector

CONTEXT_WINDOWS: Final = (128, 256, 384, 512, 1024)
"""Usual numbers of tokens that small models read. One that reads more takes any chunk."""

FILLER: Final = "the "
"""One token for every model."""

ENDINGS: Final = (
    "volcano eruption lava ash earthquake island geology magma crater disaster " * 3,
    "violin concert melody orchestra piano opera singer rhythm ballet applause " * 3,
)

SAME_COSINE_MIN: Final = 0.9999
"""Servers compute in half precision, so the same tokens do not always give the same numbers."""

ATTEMPTS_MAX: Final = 3
"""A server that can be reached, but fails on the test so often, is not tested again."""


class TruncationProbe:
    """Tests a server once. `embed` sends one text, without retries."""

    def __init__(self, embed: Callable[[str], Awaitable[Vector]]) -> None:
        self._embed = embed
        self._attempts_left = ATTEMPTS_MAX
        self._lock = asyncio.Lock()

    async def run(self) -> int | None:
        """Return after how many tokens the server truncates texts, from the one call that detects it; else None."""
        async with self._lock:
            if not self._attempts_left:
                return None
            try:
                window = await self._find_context_window()
            except EmbedderError as error:
                if (
                    error.permanent and error.may_be_too_large
                ):  # it refuses what is too long, and `LimitProber` learns from that
                    self._attempts_left = 0
                elif error.may_be_too_large or error.kind in {"timeout", "unusable"}:
                    self._attempts_left -= 1
                return None
            self._attempts_left = 0
            return window

    async def _find_context_window(self) -> int | None:
        if await self._reads_past(CONTEXT_WINDOWS[-1]):
            return None
        for tokens in CONTEXT_WINDOWS[:-1]:
            if not await self._reads_past(tokens):
                return tokens
        return CONTEXT_WINDOWS[-1]

    async def _reads_past(self, tokens: int) -> bool:
        first, second = [await self._embed(FILLER * tokens + ending) for ending in ENDINGS]
        return first.shape != second.shape or float(first @ second) < SAME_COSINE_MIN
