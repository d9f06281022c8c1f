"""An embedding server on this machine that speaks OpenAI's protocol, with an embedder of engram's: built in, or MiniLM.

    python tools/local_embed_server.py --port 8085
    EMBEDDER=openai OPENAI_BASE_URL=http://127.0.0.1:8085 EMBEDDING_MODEL=builtin EMBEDDING_DIMENSION=256 engram serve

    python tools/local_embed_server.py --model minilm

For trying a node with a remote embedder, and for other programs; a node by itself needs none. Texts are embedded in a
thread, so requests do not wait for one another.
"""

import argparse
import asyncio
import base64
import logging
import sys
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NoReturn, Protocol

import numpy as np
from aiohttp import web

from engram.errors import ConfigError
from engram.inference import builtin_embedder
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.embedder import Matrix
from engram.inference.pretrained.sentence_model import MINILM, MINILM_DIMENSION, MINILM_NAME, get_sentence_model


class SyncEmbedder(Protocol):
    """Turns texts into vectors, synchronously."""

    @property
    def dimension(self) -> int:
        """Width of every vector."""

    def embed(self, texts: Sequence[str]) -> Matrix:
        """Return one row per text."""


MODELS: Mapping[str, Callable[[], SyncEmbedder]] = {
    "builtin": BuiltinEmbedder,
    builtin_embedder.MODEL: BuiltinEmbedder,
    "minilm": lambda: get_sentence_model(MINILM),
    MINILM_NAME: lambda: get_sentence_model(MINILM),
}

BODY_BYTES_MAX = 16 * 1024 * 1024
TEXTS_MAX = 2048
"""Texts in one request, as in OpenAI's API."""

PORT_MAX = 65_535

Json = Any


class EmbeddingServer:
    """Answers with the first `dimension` numbers of an embedder's vectors."""

    def __init__(self, embedder: SyncEmbedder, *, name: str, dimension: int, normalizes: bool) -> None:
        self._embedder = embedder
        self._name = name
        self._dimension = dimension
        self._normalizes = normalizes

    def build_application(self) -> web.Application:
        """Return the application, which is not served yet."""
        application = web.Application(client_max_size=BODY_BYTES_MAX)
        application.router.add_get("/health", self.health)
        application.router.add_get("/v1/models", self.models)
        application.router.add_post("/v1/embeddings", self.embeddings)
        return application

    async def health(self, _request: web.Request) -> web.Response:
        """Report that the server is up, and its model."""
        return web.json_response({"status": "ok", "model": self._name, "embedding_dimension": self._dimension})

    async def models(self, _request: web.Request) -> web.Response:
        """List the model."""
        model = {"id": self._name, "object": "model", "owned_by": "engram"}
        return web.json_response({"object": "list", "data": [model]})

    async def embeddings(self, request: web.Request) -> web.Response:
        """Return a vector for each text."""
        body = await self._parse_body(request)
        texts = self._parse_texts(body)
        dimension = self._parse_dimension(body)
        vectors = await asyncio.to_thread(self._embed, texts, dimension)
        is_packed = body.get("encoding_format") == "base64"
        rows = [
            {
                "object": "embedding",
                "index": position,
                "embedding": _encode_base64(vector) if is_packed else vector.tolist(),
            }
            for position, vector in enumerate(vectors)
        ]
        words = sum(len(text.split()) for text in texts)
        usage = {"prompt_tokens": words, "total_tokens": words}
        model = str(body.get("model") or self._name)
        return web.json_response({"object": "list", "data": rows, "model": model, "usage": usage})

    def _embed(self, texts: Sequence[str], dimension: int) -> Matrix:
        vectors = self._embedder.embed(texts)[:, :dimension]
        if self._normalizes:
            norms = np.linalg.norm(vectors, axis=1, keepdims=True)
            norms[norms == 0] = 1.0
            vectors = vectors / norms
        return vectors.astype(np.float32)

    async def _parse_body(self, request: web.Request) -> Mapping[str, Json]:
        try:
            body = await request.json()
        except ValueError:
            _raise_bad_request("the body is no JSON")
        if not isinstance(body, dict):
            _raise_bad_request("the body is no object")
        return body

    def _parse_texts(self, body: Mapping[str, Json]) -> list[str]:
        raw_input = body.get("input")
        texts = [raw_input] if isinstance(raw_input, str) else raw_input
        if not isinstance(texts, list) or not texts:
            _raise_bad_request("input must be a text or a list of texts, at least one")
        if len(texts) > TEXTS_MAX:
            _raise_bad_request(f"input has {len(texts)} texts; the most is {TEXTS_MAX}")
        for position, text in enumerate(texts):
            if not isinstance(text, str) or not text.strip():
                _raise_bad_request(f"input[{position}] is blank or no text")
        return texts

    def _parse_dimension(self, body: Mapping[str, Json]) -> int:
        dimension = body.get("dimensions") or self._dimension
        if not isinstance(dimension, int) or isinstance(dimension, bool) or not 1 <= dimension <= self._dimension:
            _raise_bad_request(f"dimensions is {dimension!r}; it must be an integer from 1 to {self._dimension}")
        return dimension


def main(arguments: Sequence[str]) -> int:
    """Serve until the process is terminated."""
    options = _build_parser().parse_args(arguments)
    logging.basicConfig(level=options.log_level.upper())
    try:
        embedder = MODELS[options.model]()
    except ConfigError as error:
        sys.stderr.write(f"local_embed_server: {error}\n")
        return 2
    dimension = options.embedding_dimension or embedder.dimension
    if dimension > embedder.dimension:
        sys.stderr.write(
            f"local_embed_server: --embedding-dimension is {dimension}: vectors of {options.model} have "
            f"{embedder.dimension} numbers\n"
        )
        return 2
    server = EmbeddingServer(embedder, name=options.model, dimension=dimension, normalizes=options.normalize_embeddings)
    web.run_app(server.build_application(), host=options.host, port=options.port, print=None, access_log=None)
    return 0


def _build_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="local_embed_server", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--model", choices=MODELS, default="builtin")
    parser.add_argument(
        "--embedding-dimension",
        type=_make_integer_parser(max(builtin_embedder.DIMENSION, MINILM_DIMENSION)),
        help="only the first N numbers; default: all, 256 of builtin, 384 of minilm",
    )
    parser.add_argument(
        "--normalize-embeddings",
        action=argparse.BooleanOptionalAction,
        default=False,
        help="scale vectors to length 1, which cut ones do not have",
    )
    parser.add_argument("--host", default="127.0.0.1")
    parser.add_argument("--port", type=_make_integer_parser(PORT_MAX), default=8085)
    parser.add_argument("--log-level", choices=("debug", "info", "warning", "error", "critical"), default="info")
    return parser


def _make_integer_parser(highest: int) -> Any:
    def integer(text: str) -> int:
        if not text.isdecimal() or not 1 <= int(text) <= highest:
            raise argparse.ArgumentTypeError(f"{text!r} is no integer from 1 to {highest}")
        return int(text)

    return integer


def _encode_base64(vector: np.ndarray) -> str:
    return base64.b64encode(vector.astype("<f4").tobytes()).decode()


def _raise_bad_request(message: str) -> NoReturn:
    problem = {"error": {"message": message, "type": "invalid_request_error"}}
    raise web.HTTPBadRequest(text=web.json_response(problem).text, content_type="application/json")


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
