"""Makes the embedders of a running node, and stores which one is in use for its next start."""

import asyncio
from collections import Counter
from collections.abc import Callable, Collection
from pathlib import Path
from typing import Final

import msgspec

from engram.disk import files as disk
from engram.errors import ConfigError
from engram.inference import factory
from engram.inference.embedder import FailureKind, LocalEmbedder, RemoteEmbedder
from engram.inference.factory import AnyEmbedder, EmbedderSpec, InferenceServer
from engram.inference.pretrained.embedder import PretrainedEmbedder
from engram.inference.remote.embedder import TRIES_MAX, OpenAIEmbedder
from engram.inference.remote.prefixes import PrefixedModel
from engram.projections.primary.rows import EmbeddingSpace
from engram.util.clock import Clock

OVERRIDE_FILE: Final = "embedder.json"
"""Beside the log. Without it a node starts with the embedder of its settings, or not at all."""


class EmbedderOverride(msgspec.Struct, frozen=True, kw_only=True):
    """Which embedder a node uses in place of the one that its settings name. No secret is in it."""

    model: str
    dimension: int
    base_url: str | None = None
    settings_model: str
    settings_dimension: int
    """The settings when it was written: ignored once they change."""


def read_embedder_override(
    folder: Path, settings: EmbeddingSpace, aliases: Collection[EmbeddingSpace] = ()
) -> EmbedderOverride | None:
    """Return the stored override; None if there is none, or the settings have changed since. A change among `aliases` does not count.

    Raises:
        ConfigError: The file cannot be read.
    """
    path = folder / OVERRIDE_FILE
    try:
        override = msgspec.json.decode(path.read_bytes(), type=EmbedderOverride)
    except FileNotFoundError:
        return None
    except (OSError, msgspec.MsgspecError) as error:
        raise ConfigError(f"{path} cannot be read ({error}): delete it, and set EMBEDDER to what is stored") from error
    return override if (override.settings_model, override.settings_dimension) in {settings, *aliases} else None


class EmbedderFactory:
    """Makes an embedder for each vector space."""

    def __init__(
        self,
        folder: Path,
        server: InferenceServer,
        settings: EmbeddingSpace,
        override: EmbedderOverride | None,
        clock: Clock,
        pretrained: PrefixedModel | None = None,
        *,
        kept_space: EmbeddingSpace | None = None,
        on_server_used: Callable[[EmbedderSpec], None] = lambda _: None,
    ) -> None:
        """`kept_space` is that of a server which only stored vectors choose. `on_server_used` is called once for each server's model."""
        self._folder = folder
        self._kept_space = kept_space
        self._on_server_used = on_server_used
        self._used_servers: set[EmbedderSpec] = set()
        self._server = server
        self._settings = settings
        self._clock = clock
        self.pretrained = pretrained
        """Name or folder of the pretrained model that the settings name, with their prefixes."""
        self.failures: Counter[FailureKind] = Counter()
        """Requests of all these embedders that failed."""
        self._base_urls: dict[EmbeddingSpace, str] = {}
        """Servers of models, from requests."""
        if override is not None and override.base_url is not None:
            self._base_urls[EmbeddingSpace(override.model, override.dimension)] = override.base_url

    async def create_unprepared(self, space: EmbeddingSpace) -> AnyEmbedder:
        """Return an embedder whose vectors are of `space`, for the start of a node: call `prepare` when it serves requests already.

        Raises:
            ConfigError: The node is not configured for it.
        """
        return await self._create_in_thread(
            factory.spec_from_stored_vectors(*space, self._base_urls.get(space)), TRIES_MAX
        )

    async def create_for_space(self, space: EmbeddingSpace) -> AnyEmbedder:
        """Return an embedder whose vectors are of `space`, prepared.

        Raises:
            ConfigError: The node is not configured for it.
        """
        embedder = await self.create_unprepared(space)
        await self.prepare(embedder)
        return embedder

    async def create_from_spec(self, spec: EmbedderSpec, *, tries_max: int = TRIES_MAX) -> AnyEmbedder:
        """Return the embedder that was chosen, prepared.

        Raises:
            ConfigError: Its model cannot be loaded, or no server is configured.
        """
        embedder = await self._create_in_thread(spec, tries_max)
        await self.prepare(embedder)
        return embedder

    async def prepare(self, embedder: LocalEmbedder | RemoteEmbedder) -> None:
        """Load what an embedder needs before its first query comes: OpenAI's client takes most of a second."""
        if isinstance(embedder, OpenAIEmbedder):
            await embedder.load_client()

    async def _create_in_thread(self, spec: EmbedderSpec, tries_max: int) -> AnyEmbedder:
        embedder = await asyncio.to_thread(
            factory.create_embedder,
            spec,
            self._server,
            self._clock,
            tries_max=tries_max,
            failures=self.failures,
            pretrained=self.pretrained,
        )
        if spec.kind == "openai" and spec not in self._used_servers:
            self._used_servers.add(spec)
            self._on_server_used(spec)
        return embedder

    def remember_base_url(self, spec: EmbedderSpec) -> None:
        """Store the server of a model, for later embedders of it."""
        space = EmbeddingSpace(spec.model, spec.dimension)
        self._base_urls.pop(space, None)
        if spec.base_url is not None:
            self._base_urls[space] = spec.base_url

    async def save_adopted(self, space: EmbeddingSpace) -> None:
        """Like `save_override`, for the space of the log's vectors. A kept server is not stored: it must go with its last vector."""
        await self.save_override(
            self._settings if space == self._kept_space and space not in self._base_urls else space
        )

    async def save_override(self, space: EmbeddingSpace) -> None:
        """Store durably that the embedder of `space` is in use; if it is the configured one, remove the override.

        Raises:
            StorageError: The disk failed.
        """
        if space == self._settings and space not in self._base_urls:
            await asyncio.to_thread(disk.remove, self._folder / OVERRIDE_FILE)
            return
        override = EmbedderOverride(
            model=space.model,
            dimension=space.dimension,
            base_url=self._base_urls.get(space),
            settings_model=self._settings.model,
            settings_dimension=self._settings.dimension,
        )
        await asyncio.to_thread(disk.write_durably, self._folder / OVERRIDE_FILE, msgspec.json.encode(override))

    async def close(self, embedder: LocalEmbedder | RemoteEmbedder) -> None:
        """Close the connections of an embedder, if it has any."""
        if isinstance(embedder, PretrainedEmbedder | OpenAIEmbedder):
            await embedder.close()
