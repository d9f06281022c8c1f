"""The embedder that the settings name, and whether it fits the stored vectors."""

import asyncio
import logging
from collections.abc import Awaitable, Callable

from engram.errors import ConfigError
from engram.inference import factory
from engram.inference.embedder import LocalEmbedder, RemoteEmbedder
from engram.inference.factory import AnyEmbedder, EmbedderSpec, InferenceServer
from engram.inference.remote.prefixes import PrefixedModel
from engram.projections.primary.rows import EmbeddingSpace
from engram.projections.primary.store import PrimaryStore
from engram.recall.ranking.query_vectors import Embedder
from engram.settings.config import PRETRAINED_EMBEDDERS, Config
from engram.util.clock import Clock
from engram.workers.embedding.factory import EmbedderOverride

_log = logging.getLogger(__name__)


def make_embedder(config: Config, clock: Clock, stored: EmbeddingSpace | None = None) -> AnyEmbedder:
    """Return the embedder that the settings name; that of the `stored` vectors, if the settings allow it.

    Raises:
        ConfigError: Its model cannot be loaded.
    """
    spec = (
        factory.spec_from_stored_vectors(*stored)
        if stored is not None and stored in alternative_vector_spaces(config)
        else _configured_embedder_spec(config)
    )
    return factory.create_embedder(
        spec, configured_inference_server(config), clock, pretrained=configured_pretrained_model(config)
    )


def configured_inference_server(config: Config) -> InferenceServer:
    """Return the OpenAI-compatible server that the settings name."""
    return InferenceServer(config.openai_base_url, config.openai_api_key, config.embedding_chunk_bytes)


def configured_pretrained_model(config: Config) -> PrefixedModel | None:
    """Return the pretrained model that the settings name. Their prefixes are its own, unless a server's model is in use."""
    if config.embedder_model is None:
        return None
    if config.embedder == "openai":
        return PrefixedModel(config.embedder_model)
    return PrefixedModel(config.embedder_model, config.embedding_query_prefix or "", config.embedding_text_prefix or "")


def kept_server_space(config: Config) -> EmbeddingSpace | None:
    """Return the space of the server that is set, but not chosen; None if there is none. It is used only if the log has its vectors.

    The model must be the same: a key alone would send the texts of a folder that a server of one's own has embedded to OpenAI.
    """
    dimension = config.kept_server_dimension
    return None if dimension is None else EmbeddingSpace(_configured_server_model(config).name, dimension)


def alternative_vector_spaces(config: Config) -> set[EmbeddingSpace]:
    """Return the spaces that stored vectors may have in place of the configured one.

    Raises:
        ConfigError: The pretrained model cannot be loaded.
    """
    kept = kept_server_space(config)
    return _equivalent_vector_spaces(config) if kept is None else {kept}


def _equivalent_vector_spaces(config: Config) -> set[EmbeddingSpace]:
    """Return the spaces of the pretrained model of the settings: earlier versions chose other prefixes, and their vectors stay in use.

    Raises:
        ConfigError: The model cannot be loaded.
    """
    pretrained = configured_pretrained_model(config)
    if pretrained is None or config.embedder not in PRETRAINED_EMBEDDERS:
        return set()
    dimension = configured_vector_space(config).dimension
    return {EmbeddingSpace(name, dimension) for name in factory.list_vector_model_names(pretrained)}


def configured_vector_space(config: Config) -> EmbeddingSpace:
    """Return the vector space of the embedder in the settings. A pretrained model is loaded for that.

    Raises:
        ConfigError: The model cannot be loaded.
    """
    spec = _configured_embedder_spec(config)
    return EmbeddingSpace(spec.model, spec.dimension)


def _configured_server_model(config: Config) -> PrefixedModel:
    return PrefixedModel(
        config.embedding_model, config.embedding_query_prefix or "", config.embedding_text_prefix or ""
    )


def _configured_embedder_spec(config: Config) -> EmbedderSpec:
    model = _configured_server_model(config)
    return factory.spec_from_settings(
        config.embedder, model.name, config.embedding_dimension, configured_pretrained_model(config)
    )


async def stored_vector_space(config: Config, store: PrimaryStore) -> EmbeddingSpace:
    """Return the space of the newest vectors; without any, that of the settings."""
    newest = await store.embedding_space()
    return await asyncio.to_thread(configured_vector_space, config) if newest is None else newest


async def vectors_match_settings(config: Config, store: PrimaryStore) -> bool:
    """Return whether the newest vectors, if any, are in the configured vector space."""
    settings = await asyncio.to_thread(configured_vector_space, config)
    return await stored_vector_space(config, store) in {
        settings,
        *await asyncio.to_thread(alternative_vector_spaces, config),
    }


async def create_startup_embedder(
    config: Config,
    store: PrimaryStore,
    make: Callable[[EmbeddingSpace], Awaitable[Embedder]],
    override: EmbedderOverride | None,
) -> Embedder:
    """Return the embedder to start with: that of the newest vectors, if `engram reembed` switched the running node to it.

    `override` names the embedder that this node was switched to. In a cluster the log is enough: another node may have recorded the switch.

    Raises:
        ConfigError: The stored vectors are not from the configured embedder, and there was no such switch; or the settings lack what
            that embedder needs.
    """
    settings = await asyncio.to_thread(configured_vector_space, config)
    newest = await store.embedding_space()
    override_space = None if override is None else EmbeddingSpace(override.model, override.dimension)
    space = newest or override_space or settings
    if space == kept_server_space(config):
        return await make(space)
    if space != settings and space in await asyncio.to_thread(_equivalent_vector_spaces, config):
        _log.warning(
            "the stored vectors were made with other prefixes than the model has now, and keep them until `engram reembed`",
            extra={"model": space.model, "settings": settings.model},
        )
        return await make(space)
    if newest is not None and override_space != space and config.node_id is None:
        _check_same_space(newest, settings)
    if space != settings:
        _log.warning(
            "memory was moved to another embedder than the settings name, and stays with it",
            extra={"model": space.model, "dimension": space.dimension, "settings": settings.model},
        )
    return await make(space)


async def check_embedding_space(store: PrimaryStore, embedder: LocalEmbedder | RemoteEmbedder) -> None:
    """Refuse vectors that cannot be compared with the ones that are stored.

    Raises:
        ConfigError: The store holds vectors of another model or dimension.
    """
    space = await store.embedding_space()
    if space is not None:
        _check_same_space(space, EmbeddingSpace(embedder.model, embedder.dimension))


def _check_same_space(stored: EmbeddingSpace, configured: EmbeddingSpace) -> None:
    if stored != configured:
        raise ConfigError(
            f"the stored vectors are of model {stored.model} with {stored.dimension} dimensions, but the settings name "
            f"{configured.model} with {configured.dimension}. To keep the stored vectors, set {_describe_settings(stored)}. "
            "To change the embedder, run `engram reembed` with the new settings, or `engram reembed --url` on the running node"
        )


def _describe_settings(space: EmbeddingSpace) -> str:
    """Return the settings with which vectors of this space are made."""
    kind = factory.spec_from_stored_vectors(*space).kind
    if factory.IN_PROCESS_MODELS.get(kind) == space:
        return f'EMBEDDER="{kind}"'
    setting = "EMBEDDING_MODEL" if kind == "openai" else "ENGRAM_EMBEDDER_MODEL"
    return f'EMBEDDER="{kind}", with {setting} and its other settings as before'
