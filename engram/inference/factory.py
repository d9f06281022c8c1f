"""Chooses and creates embedders: from the settings, from a request, or from the model name of stored vectors."""

import logging
import random
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final, Literal, NamedTuple
from urllib.parse import urlsplit

from engram.errors import ConfigError, InvalidError
from engram.inference import builtin
from engram.inference.builtin import BuiltinEmbedder
from engram.inference.embedder import FailureKind
from engram.inference.pretrained import cross_encoder
from engram.inference.pretrained.cross_encoder import pair_model
from engram.inference.pretrained.embedder import PretrainedEmbedder
from engram.inference.pretrained.reranker import PretrainedReranker
from engram.inference.pretrained.sentence_model import (
    MINILM,
    MINILM_DIMENSION,
    MINILM_NAME,
    MULTILINGUAL,
    MULTILINGUAL_NAME,
    NAME,
    SentenceModel,
    sentence_model,
)
from engram.inference.remote.embedder import TRIES_MAX, OpenAIEmbedder
from engram.inference.remote.prefixes import Prefixed, prefixed, put_before
from engram.util.clock import Clock

EmbedderKind = Literal["builtin", "minilm", "multilingual", "openai"]

AnyEmbedder = BuiltinEmbedder | PretrainedEmbedder | OpenAIEmbedder
"""Those that a setting can name."""

FIXED_WIDTH: Final = "text-embedding-ada-002"
"""The model that does not accept a dimension parameter."""

OWN: Final[Mapping[str, tuple[str, int]]] = {
    "builtin": (builtin.MODEL, builtin.DIMENSION),
    "minilm": (MINILM_NAME, MINILM_DIMENSION),
    "multilingual": (MULTILINGUAL_NAME, MINILM_DIMENSION),
}
"""Model and width of the embedders that run in a node, unless the settings name another pretrained model."""


PLACES: Final[Mapping[str, str]] = {MINILM_NAME: MINILM, MULTILINGUAL_NAME: MULTILINGUAL}
"""Hub locations of the pretrained models that need no setting, by the model name of their vectors."""

_log = logging.getLogger(__name__)


class InferenceServer(NamedTuple):
    """The OpenAI-compatible server that the settings name."""

    base_url: str | None
    api_key: str | None
    chunk_bytes_max: int | None = None
    """Size limit of texts sent to its embedding model; None: detected by probing."""

    @property
    def is_set(self) -> bool:
        """Whether the settings name one."""
        return self.base_url is not None or self.api_key is not None


class EmbedderSpec(NamedTuple):
    """Everything that is needed to create an embedder."""

    kind: EmbedderKind
    model: str
    dimension: int
    base_url: str | None = None
    """Set for a server other than the configured one; no API key is sent there."""


class EmbedderRequest(NamedTuple):
    """An embedder as a request names it; what is None follows from the rest."""

    kind: EmbedderKind
    model: str | None = None
    dimension: int | None = None
    base_url: str | None = None


class Move(NamedTuple):
    """Progress of the change from one embedder to another."""

    state: Literal["none", "running", "done"]
    model: str
    """The model that embeds new messages and re-embeds the others."""
    dimension: int
    others: tuple[str, ...]
    """Models whose vectors are still there."""
    done: int
    total: int
    """Messages with vectors."""
    refused: int
    """Messages that the model refused on this node: they keep their vectors."""
    error: str | None
    """Why it pauses."""


def chosen(
    wanted: EmbedderRequest, server: InferenceServer, widths: Mapping[str, int], pretrained: Prefixed | None = None
) -> EmbedderSpec:
    """Return the spec of the embedder that a request names. Models with a default dimension need none in the request.

    Raises:
        ConfigError: The configured pretrained model cannot be loaded.
        InvalidError: A field is missing or wrong, or does not apply to this kind of embedder.
    """
    if wanted.kind != "openai":
        for field in ("model", "dimension", "base_url"):
            if getattr(wanted, field) is not None:
                raise InvalidError(f"{field} is given, but the embedder {wanted.kind!r} has one model, in the node")
        return _own(wanted.kind, pretrained)
    if wanted.base_url is None and not server.is_set:
        raise InvalidError(
            "embedder 'openai' needs base_url here, or OPENAI_API_KEY or OPENAI_BASE_URL in the node's settings"
        )
    if not wanted.model or wanted.model in {model for model, _ in OWN.values()}:
        raise InvalidError(f"model is {wanted.model!r}; embedder 'openai' needs the name of a model of its server")
    dimension = wanted.dimension if wanted.dimension is not None else widths.get(wanted.model)
    if dimension is None:
        raise InvalidError(f"dimension must be given: the width of {wanted.model!r} is not known here")
    _check_url(wanted.base_url)
    return EmbedderSpec("openai", wanted.model, dimension, wanted.base_url)


def named(kind: EmbedderKind, model: str, dimension: int, pretrained: Prefixed | None = None) -> EmbedderSpec:
    """Return the embedder of the settings: `model` is of a server, `pretrained` runs in the node. Dimension 0 is the model's own.

    Raises:
        ConfigError: The pretrained model cannot be loaded, or has another dimension.
    """
    if kind == "openai":
        return EmbedderSpec(kind, model, dimension)
    own = _own(kind, pretrained)
    if dimension not in {0, own.dimension}:
        raise ConfigError(
            f"EMBEDDING_DIMENSION is {dimension}: vectors of {pretrained.model if pretrained else kind} have {own.dimension} dimensions"
        )
    return own


def _own(kind: EmbedderKind, pretrained: Prefixed | None) -> EmbedderSpec:
    """Return an embedder that runs in the node."""
    if kind != "builtin" and pretrained is not None:
        found = _configured(pretrained)
        return EmbedderSpec(kind, found.name, found.dimension)
    return EmbedderSpec(kind, *OWN[kind])


def stored(model: str, dimension: int, base_url: str | None = None) -> EmbedderSpec:
    """Return the embedder that made vectors of a model: one in the node, else one that a server has."""
    kinds: Sequence[EmbedderKind] = ("builtin", "minilm", "multilingual")
    for kind in kinds:
        if OWN[kind] == (model, dimension):
            return EmbedderSpec(kind, model, dimension)
    if NAME.fullmatch(model):
        return EmbedderSpec("minilm", model, dimension)
    return EmbedderSpec("openai", model, dimension, base_url)


def make(
    choice: EmbedderSpec,
    server: InferenceServer,
    clock: Clock,
    *,
    tries_max: int = TRIES_MAX,
    failures: Counter[FailureKind] | None = None,
    pretrained: Prefixed | None = None,
) -> AnyEmbedder:
    """Return the embedder. Key, custom headers and organization of the settings go to the server of the settings only.

    Requests to a server that fail are counted in `failures`. `pretrained` is the model that the settings name.

    Raises:
        ConfigError: Its model cannot be loaded, or no server is configured.
    """
    if choice.kind == "builtin":
        return BuiltinEmbedder()
    if choice.kind != "openai":
        return PretrainedEmbedder(_pretrained(choice.model, pretrained))
    elsewhere = choice.base_url is not None and choice.base_url != server.base_url
    if not elsewhere and not server.is_set:
        raise ConfigError(f"the model {choice.model!r} needs OPENAI_API_KEY or OPENAI_BASE_URL")
    return OpenAIEmbedder(
        model=choice.model,
        dimension=choice.dimension,
        sends_dimension=prefixed(choice.model).model != FIXED_WIDTH,
        base_url=choice.base_url if elsewhere else server.base_url,
        api_key=None if elsewhere else server.api_key,
        is_foreign=elsewhere,
        chunk_bytes_max=None if elsewhere else server.chunk_bytes_max,
        failures=failures,
        clock=clock,
        rng=random.SystemRandom(),
        tries_max=tries_max,
    )


def names_of(pretrained: Prefixed) -> set[str]:
    """Return the names of the vectors that the pretrained model of the settings can make: with its prefixes, or with default ones.

    Raises:
        ConfigError: It cannot be loaded.
    """
    return {variant.name for variant in _configured(pretrained).variants()}


def _configured(pretrained: Prefixed) -> SentenceModel:
    """Return a pretrained model. If the settings have a prefix, theirs replace both of its own."""
    model = sentence_model(pretrained.model)
    if not pretrained.query and not pretrained.text:
        return model
    return model.with_prefixes((put_before(pretrained.query, ""), put_before(pretrained.text, "")))


def _pretrained(name: str, pretrained: Prefixed | None) -> SentenceModel:
    """Return the model whose vectors are called `name`: that of the settings, or one of `PLACES`."""
    for each in ([] if pretrained is None else [pretrained]) + ([Prefixed(PLACES[name])] if name in PLACES else []):
        for model in _configured(each).variants():
            if model.name == name:
                details = {"from": each.model, "called": name, "dimension": model.dimension}
                prefixes = {"query_prefix": model.prefixes[0], "text_prefix": model.prefixes[1]}
                _log.info("pretrained model", extra=details | prefixes)
                return model
    told = "which is not set" if pretrained is None else f"which names another one: {pretrained.name}"
    raise ConfigError(f"vectors of {name} need the pretrained model that made them, in ENGRAM_EMBEDDER_MODEL, {told}")


def reranker_of(place: str | None) -> PretrainedReranker | None:
    """Return the reranker that the settings name: `minilm`, or the name or folder of another model; None: none.

    Raises:
        ConfigError: It cannot be loaded.
    """
    return (
        None if place is None else PretrainedReranker(pair_model(cross_encoder.MINILM if place == "minilm" else place))
    )


def _check_url(base_url: str | None) -> None:
    """Raise InvalidError if a URL is invalid or contains secrets: it is stored in a file, and shown to clients."""
    if base_url is None:
        return
    try:
        parts = urlsplit(base_url)
        sound = parts.scheme in {"http", "https"} and bool(parts.hostname) and parts.port != 0
    except ValueError:
        sound = False
        parts = urlsplit("")
    if not sound:
        raise InvalidError("base_url must be an address that starts with http:// or https://")
    if parts.username is not None or parts.password is not None or parts.query or parts.fragment:
        raise InvalidError("base_url has a user name, a password or a query in it: secrets belong in the settings")
