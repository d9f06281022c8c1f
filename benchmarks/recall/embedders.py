"""The embedders for `search_quality`: the built-in one, MiniLM, or a server that speaks OpenAI's protocol."""

import argparse
import asyncio
import os
import random
from collections.abc import Callable, Mapping, Sequence
from typing import Protocol, runtime_checkable

import numpy as np
from numpy.typing import NDArray

from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.chunking import TextSpan, split_text
from engram.inference.embedder import LocalEmbedder, Matrix
from engram.inference.pretrained.sentence_model import MINILM, MULTILINGUAL, get_sentence_model
from engram.inference.remote.embedder import OpenAIEmbedder
from engram.projections.primary.rows import VectorRow
from engram.util.clock import SystemClock

type QueryPooler = Callable[[Mapping[str, float]], NDArray[np.float32]]
"""Returns the L2-normalized vector of a query for the weights that its words have in a scope."""


@runtime_checkable
class QueryEmbedder(Protocol):
    """An embedder that reads each query as a whole, and embeds texts up to a limited length in one vector."""

    @property
    def chunk_bytes_max(self) -> int:
        """UTF-8 bytes of the longest text that gets a single vector."""

    def embed(self, texts: Sequence[str]) -> Matrix:
        """Return one row per text, L2-normalized."""

    def pool(self, query: str) -> QueryPooler:
        """Return what makes the vector of a query from its words' weights."""


type AnyEmbedder = LocalEmbedder | QueryEmbedder


class MiniLmEmbedder:
    """MiniLM, as a node runs it."""

    def __init__(self, location: str = MINILM) -> None:
        """Load the model.

        Raises:
            ConfigError: It cannot be downloaded from the hub.
        """
        self._model = get_sentence_model(location)
        self.model = self._model.name
        self.chunk_bytes_max = self._model.chunk_bytes_max

    def embed(self, texts: Sequence[str]) -> Matrix:
        return self._model.embed(texts)

    def pool(self, query: str) -> QueryPooler:
        return self._model.encode_query(query).weighted_pool


class RemoteEmbedder:
    """A server's model, asked with the client of a node. A query has the same vector whatever its words weigh."""

    chunk_bytes_max = OpenAIEmbedder.chunk_bytes_max

    def __init__(self, url: str, *, model: str, dimension: int, api_key: str | None) -> None:
        """Open no connection yet."""
        self.model = model
        self._runner = asyncio.Runner()
        self._client = OpenAIEmbedder(
            model=model,
            dimension=dimension,
            sends_dimension=False,
            base_url=url,
            api_key=api_key,
            clock=SystemClock(),
            rng=random.Random(1),
        )

    def embed(self, texts: Sequence[str]) -> Matrix:
        """Return one row per text.

        Raises:
            EmbedderError: The server returns no vectors.
        """
        return self._runner.run(self._client.embed(texts))

    def pool(self, query: str) -> QueryPooler:
        vector = self.embed([query])[0]
        return lambda _: vector

    def close(self) -> None:
        """Close the connections."""
        self._runner.run(self._client.close())
        self._runner.close()


def add_embedder_options(parser: argparse.ArgumentParser) -> None:
    """Add the options that choose the embedder."""
    parser.add_argument(
        "--embedder",
        default="builtin",
        metavar="builtin|minilm|multilingual|URL",
        help="default: builtin; URL: of a server with /embeddings, its key in OPENAI_API_KEY",
    )
    parser.add_argument("--embedding-model", default="text-embedding-3-small", help="of the server at URL")
    parser.add_argument("--embedding-dimension", type=int, help="width of its vectors; needed with a URL")


def create_embedder(options: argparse.Namespace) -> AnyEmbedder:
    """Return the embedder that the options choose.

    Raises:
        ConfigError: MiniLM cannot be downloaded from the hub.
        ValueError: The options do not fit together.
    """
    match options.embedder:
        case "builtin":
            return BuiltinEmbedder()
        case "minilm":
            return MiniLmEmbedder()
        case "multilingual":
            return MiniLmEmbedder(MULTILINGUAL)
        case str(url) if url.startswith(("http://", "https://")):
            if options.embedding_dimension is None or options.embedding_dimension < 1:
                raise ValueError(
                    f"--embedder {url} needs --embedding-dimension, 1 or more: the width of its model's vectors"
                )
            return RemoteEmbedder(
                url,
                model=options.embedding_model,
                dimension=options.embedding_dimension,
                api_key=os.environ.get("OPENAI_API_KEY"),
            )
        case other:
            raise ValueError(
                f"--embedder is {other!r}: it must be builtin, minilm, multilingual or an address like http://HOST/v1"
            )


def embedder_label(options: argparse.Namespace) -> str:
    """Return the name of the embedder for tables."""
    return str(options.embedding_model if options.embedder.startswith("http") else options.embedder)


def make_query_pooler(embedder: AnyEmbedder, query: str) -> QueryPooler:
    """Return what makes the vector of a query from its words' weights."""
    if isinstance(embedder, QueryEmbedder):
        return embedder.pool(query)
    return lambda weights: embedder.embed_query(weights, query)


def build_vector_rows(embedder: AnyEmbedder, texts: Sequence[str]) -> list[VectorRow]:
    """Return the vectors of messages as the read models would have them: long ones in chunks, blank ones without."""
    chunks = [
        (position, span)
        for position, text in enumerate(texts)
        if text.strip()
        for span in (
            split_text(text, embedder.chunk_bytes_max) if isinstance(embedder, QueryEmbedder) else [_full_span(text)]
        )
    ]
    vectors = embedder.embed([texts[position][span.start : span.end] for position, span in chunks]).astype("<f2")
    return [
        VectorRow(position, span.start, span.end, vector.tobytes())
        for (position, span), vector in zip(chunks, vectors, strict=True)
    ]


def _full_span(text: str) -> TextSpan:
    return TextSpan(0, len(text))
