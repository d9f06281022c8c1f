"""Embedders turn text into vectors. There are two interfaces, for local and for remote ones.

A local embedder is fast enough to run while a message is being written, so that the vector travels in the same log
entry. A remote one is a network call that can take seconds and fail: it runs afterwards, in a worker.
"""

import math
from collections.abc import Mapping, Sequence
from typing import Final, Literal, Protocol

import numpy as np
from numpy.typing import NDArray

from engram.errors import UnavailableError

type Matrix = NDArray[np.float32]
"""One row a text, L2-normalized; a text without a vector, such as an empty one, has a row of zeros."""


PROBE_TEXT: Final = "Is anybody there?"
"""Sent to test the embedder: if it embeds this, the text that it failed on is the cause."""


def l2_normalize(vector: NDArray[np.float32]) -> NDArray[np.float32]:
    """Return a vector L2-normalized; zeros stay zeros."""
    norm = math.sqrt(float(vector @ vector))
    return vector / np.float32(norm) if norm > 0 else vector


class LocalEmbedder(Protocol):
    """Runs in this process, without waiting for anything."""

    @property
    def model(self) -> str:
        """Name that goes into the events; another model's vectors are never compared with these."""

    @property
    def dimension(self) -> int:
        """Width of every vector."""

    def embed(self, texts: Sequence[str]) -> Matrix:
        """Return one row a text; none for no text."""

    def embed_query(self, weights: Mapping[str, float], text: str = "", /) -> NDArray[np.float32]:
        """Return the vector of a query of weighted words, L2-normalized. `text` is the whole query, if it is known."""


class RemoteEmbedder(Protocol):
    """An embedder that is slow and may fail, and so is called asynchronously."""

    @property
    def model(self) -> str:
        """Name that goes into the events; another model's vectors are never compared with these."""

    @property
    def dimension(self) -> int:
        """Width of every vector."""

    @property
    def chunk_bytes_max(self) -> int | None:
        """UTF-8 bytes of the longest text that one vector describes well; None: any length, never chunked."""

    async def embed(self, texts: Sequence[str]) -> Matrix:
        """Return one row a text; none for no text.

        Raises:
            EmbedderError: No vectors, also after retries.
        """


type FailureKind = Literal["unreachable", "timeout", "limited", "refused", "failed", "unusable"]
"""In order: no connection; timeout; rate limit; 4xx; 5xx; a response without the expected vectors."""


class EmbedderError(UnavailableError):
    """Embedding failed. The message never contains client text or a library's error message."""

    code = "embedder_unavailable"

    def __init__(
        self,
        detail: str,
        *,
        permanent: bool,
        retry_after_s: float | None = None,
        kind: FailureKind = "failed",
        may_be_too_large: bool = False,
        is_outage: bool = False,
    ) -> None:
        super().__init__(detail)
        self.kind: FailureKind = kind
        """Its label in metrics."""
        self.permanent = permanent
        """The same request will fail again: the text, the key, the model or the width is wrong."""
        self.retry_after_s = retry_after_s
        """The pause that the server asks for."""
        self.may_be_too_large = may_be_too_large
        """A smaller request, or one without optional fields, may succeed."""
        self.is_outage = is_outage
        """The same server has just failed on a short plain text, too: the text is not the cause."""
