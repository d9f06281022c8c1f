"""Chooses and creates embedders: from the settings, from a request, or from the model name of stored vectors."""

import logging
import random
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final, Literal, NamedTuple
from urllib.parse import urlsplit

from engram.errors import ConfigError, InvalidError
from engram.inference import builtin_embedder
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.embedder import FailureKind
from engram.inference.pretrained import cross_encoder
from engram.inference.pretrained.cross_encoder import get_cross_encoder
from engram.inference.pretrained.embedder import PretrainedEmbedder
from engram.inference.pretrained.reranker import PretrainedReranker
from engram.inference.pretrained.sentence_model import (
    HASHED_NAME_PATTERN,
    MINILM,
    MINILM_DIMENSION,
    MINILM_NAME,
    MULTILINGUAL,
    MULTILINGUAL_NAME,
    SentenceModel,
    get_sentence_model,
)
from engram.inference.remote.embedder import TRIES_MAX, OpenAIEmbedder
from engram.inference.remote.prefixes import PrefixedModel, add_prefix, parse_prefixed_model
from engram.util.clock import Clock

EmbedderKind = Literal["builtin", "minilm", "multilingual", "openai"]

type AnyEmbedder = BuiltinEmbedder | PretrainedEmbedder | OpenAIEmbedder
"""Those that a setting can name."""

FIXED_DIMENSION_MODEL: Final = "text-embedding-ada-002"
"""The model that does not accept a dimension parameter."""

IN_PROCESS_MODELS: Final[Mapping[str, tuple[str, int]]] = {
    "builtin": (builtin_embedder.MODEL, builtin_embedder.DIMENSION),
    "minilm": (MINILM_NAME, MINILM_DIMENSION),
    "multilingual": (MULTILINGUAL_NAME, MINILM_DIMENSION),
}
"""Model and width of the embedders that run in a node, unless the settings name another pretrained model."""


DEFAULT_MODEL_LOCATIONS: Final[Mapping[str, str]] = {MINILM_NAME: MINILM, MULTILINGUAL_NAME: MULTILINGUAL}
"""Hub locations of the pretrained models that need no setting, by the model name of their vectors."""

_log = logging.getLogger(__name__)


class InferenceServer(NamedTuple):
    """The OpenAI-compatible server that the settings name."""

    base_url: str | None
    api_key: str | None
    chunk_bytes_max: int | None = None
    """Size limit of texts sent to its embedding model; None: detected by probing."""

    @property
    def is_configured(self) -> bool:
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


class ReembedProgress(NamedTuple):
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


def spec_from_request(
    request: EmbedderRequest,
    server: InferenceServer,
    default_dimensions: Mapping[str, int],
    pretrained: PrefixedModel | None = None,
) -> EmbedderSpec:
    """Return the spec of the embedder that a request names. Models with a default dimension need none in the request.

    Raises:
        ConfigError: The configured pretrained model cannot be loaded.
        InvalidError: A field is missing or wrong, or does not apply to this kind of embedder.
    """
    if request.kind != "openai":
        for field in ("model", "dimension", "base_url"):
            if getattr(request, field) is not None:
                raise InvalidError(f"{field} is given, but the embedder {request.kind!r} has one model, in the node")
        return _in_process_spec(request.kind, pretrained)
    if request.base_url is None and not server.is_configured:
        raise InvalidError(
            "embedder 'openai' needs base_url here, or OPENAI_API_KEY or OPENAI_BASE_URL in the node's settings"
        )
    if not request.model or request.model in {model for model, _ in IN_PROCESS_MODELS.values()}:
        raise InvalidError(f"model is {request.model!r}; embedder 'openai' needs the name of a model of its server")
    dimension = request.dimension if request.dimension is not None else default_dimensions.get(request.model)
    if dimension is None:
        raise InvalidError(f"dimension must be given: the width of {request.model!r} is not known here")
    _check_base_url(request.base_url)
    return EmbedderSpec("openai", request.model, dimension, request.base_url)


def spec_from_settings(
    kind: EmbedderKind, model: str, dimension: int, pretrained: PrefixedModel | None = None
) -> EmbedderSpec:
    """Return the embedder of the settings: `model` is of a server, `pretrained` runs in the node. Dimension 0 is the model's own.

    Raises:
        ConfigError: The pretrained model cannot be loaded, or has another dimension.
    """
    if kind == "openai":
        return EmbedderSpec(kind, model, dimension)
    spec = _in_process_spec(kind, pretrained)
    if dimension not in {0, spec.dimension}:
        raise ConfigError(
            f"EMBEDDING_DIMENSION is {dimension}: vectors of {pretrained.model if pretrained else kind} have {spec.dimension} dimensions"
        )
    return spec


def _in_process_spec(kind: EmbedderKind, pretrained: PrefixedModel | None) -> EmbedderSpec:
    """Return an embedder that runs in the node."""
    if kind != "builtin" and pretrained is not None:
        model = _load_configured_model(pretrained)
        return EmbedderSpec(kind, model.name, model.dimension)
    return EmbedderSpec(kind, *IN_PROCESS_MODELS[kind])


def spec_from_stored_vectors(model: str, dimension: int, base_url: str | None = None) -> EmbedderSpec:
    """Return the embedder that made vectors of a model: one in the node, else one that a server has."""
    kinds: Sequence[EmbedderKind] = ("builtin", "minilm", "multilingual")
    for kind in kinds:
        if IN_PROCESS_MODELS[kind] == (model, dimension):
            return EmbedderSpec(kind, model, dimension)
    if HASHED_NAME_PATTERN.fullmatch(model):
        return EmbedderSpec("minilm", model, dimension)
    return EmbedderSpec("openai", model, dimension, base_url)


def create_embedder(
    spec: EmbedderSpec,
    server: InferenceServer,
    clock: Clock,
    *,
    tries_max: int = TRIES_MAX,
    failures: Counter[FailureKind] | None = None,
    pretrained: PrefixedModel | None = None,
) -> AnyEmbedder:
    """Return the embedder. Key, custom headers and organization of the settings go to the server of the settings only.

    Requests to a server that fail are counted in `failures`. `pretrained` is the model that the settings name.

    Raises:
        ConfigError: Its model cannot be loaded, or no server is configured.
    """
    if spec.kind == "builtin":
        return builtin_embedder.get_builtin_embedder()
    if spec.kind != "openai":
        return PretrainedEmbedder(_find_pretrained_model(spec.model, pretrained))
    is_other_server = spec.base_url is not None and spec.base_url != server.base_url
    if not is_other_server and not server.is_configured:
        raise ConfigError(f"the model {spec.model!r} needs OPENAI_API_KEY or OPENAI_BASE_URL")
    return OpenAIEmbedder(
        model=spec.model,
        dimension=spec.dimension,
        sends_dimension=parse_prefixed_model(spec.model).model != FIXED_DIMENSION_MODEL,
        base_url=spec.base_url if is_other_server else server.base_url,
        api_key=None if is_other_server else server.api_key,
        is_foreign=is_other_server,
        chunk_bytes_max=None if is_other_server else server.chunk_bytes_max,
        failures=failures,
        clock=clock,
        rng=random.SystemRandom(),
        tries_max=tries_max,
    )


def list_vector_model_names(pretrained: PrefixedModel) -> set[str]:
    """Return the names of the vectors that the pretrained model of the settings can make: with its prefixes, or with default ones.

    Raises:
        ConfigError: It cannot be loaded.
    """
    return {variant.name for variant in _load_configured_model(pretrained).prefix_variants()}


def _load_configured_model(pretrained: PrefixedModel) -> SentenceModel:
    """Return a pretrained model. If the settings have a prefix, theirs replace both of its own."""
    model = get_sentence_model(pretrained.model)
    if not pretrained.query_prefix and not pretrained.text_prefix:
        return model
    return model.with_prefixes((add_prefix(pretrained.query_prefix, ""), add_prefix(pretrained.text_prefix, "")))


def _find_pretrained_model(name: str, pretrained: PrefixedModel | None) -> SentenceModel:
    """Return the model whose vectors are called `name`: that of the settings, or one of `DEFAULT_MODEL_LOCATIONS`."""
    for candidate in ([] if pretrained is None else [pretrained]) + (
        [PrefixedModel(DEFAULT_MODEL_LOCATIONS[name])] if name in DEFAULT_MODEL_LOCATIONS else []
    ):
        for model in _load_configured_model(candidate).prefix_variants():
            if model.name == name:
                details = {"from": candidate.model, "called": name, "dimension": model.dimension}
                prefixes = {"query_prefix": model.prefixes[0], "text_prefix": model.prefixes[1]}
                _log.info("pretrained model", extra=details | prefixes)
                return model
    reason = "which is not set" if pretrained is None else f"which names another one: {pretrained.name}"
    raise ConfigError(f"vectors of {name} need the pretrained model that made them, in ENGRAM_EMBEDDER_MODEL, {reason}")


def create_reranker(location: str | None) -> PretrainedReranker | None:
    """Return the reranker that the settings name: `minilm`, or the name or folder of another model; None: none.

    Raises:
        ConfigError: It cannot be loaded.
    """
    return (
        None
        if location is None
        else PretrainedReranker(get_cross_encoder(cross_encoder.MINILM if location == "minilm" else location))
    )


def _check_base_url(base_url: str | None) -> None:
    """Raise InvalidError if a URL is invalid or contains secrets: it is stored in a file, and shown to clients."""
    if base_url is None:
        return
    try:
        parts = urlsplit(base_url)
        is_valid = parts.scheme in {"http", "https"} and bool(parts.hostname) and parts.port != 0
    except ValueError:
        is_valid = False
        parts = urlsplit("")
    if not is_valid:
        raise InvalidError("base_url must be an address that starts with http:// or https://")
    if parts.username is not None or parts.password is not None or parts.query or parts.fragment:
        raise InvalidError("base_url has a user name, a password or a query in it: secrets belong in the settings")
