"""Makes the embedders of a running node, and stores which one is in use for its next start."""

import asyncio
from collections import Counter
from collections.abc import Collection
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
from engram.inference.remote.prefixes import Prefixed
from engram.projections.primary.rows import Space
from engram.util.clock import Clock

FILE: Final = "embedder.json"
"""Beside the log. Without it a node starts with the embedder of its settings, or not at all."""


class Note(msgspec.Struct, frozen=True, kw_only=True):
    """Which embedder a node uses in place of the one that its settings name. No secret is in it."""

    model: str
    dimension: int
    base_url: str | None = None
    settings_model: str
    settings_dimension: int
    """The settings when it was written: ignored once they change."""


def read_note(folder: Path, settings: Space, aliases: Collection[Space] = ()) -> Note | None:
    """Return the stored override; None if there is none, or the settings have changed since. A change among `aliases` does not count.

    Raises:
        ConfigError: The file cannot be read.
    """
    path = folder / FILE
    try:
        note = msgspec.json.decode(path.read_bytes(), type=Note)
    except FileNotFoundError:
        return None
    except (OSError, msgspec.MsgspecError) as error:
        raise ConfigError(f"{path} cannot be read ({error}): delete it, and set EMBEDDER to what is stored") from error
    return note if (note.settings_model, note.settings_dimension) in {settings, *aliases} else None


class EmbedderSource:
    """Makes an embedder for each vector space."""

    def __init__(
        self,
        folder: Path,
        server: InferenceServer,
        settings: Space,
        note: Note | None,
        clock: Clock,
        pretrained: Prefixed | None = None,
    ) -> None:
        self._folder = folder
        self._server = server
        self._settings = settings
        self._clock = clock
        self.pretrained = pretrained
        """Name or folder of the pretrained model that the settings name, with their prefixes."""
        self.failures: Counter[FailureKind] = Counter()
        """Requests of all these embedders that failed."""
        self._addresses: dict[Space, str] = {}
        """Servers of models, from requests."""
        if note is not None and note.base_url is not None:
            self._addresses[Space(note.model, note.dimension)] = note.base_url

    async def first(self, space: Space) -> AnyEmbedder:
        """Return an embedder whose vectors are of `space`, for the start of a node: call `prepare` when it serves requests already.

        Raises:
            ConfigError: The node is not configured for it.
        """
        return await self._made(factory.stored(*space, self._addresses.get(space)), TRIES_MAX)

    async def make(self, space: Space) -> AnyEmbedder:
        """Return an embedder whose vectors are of `space`, prepared.

        Raises:
            ConfigError: The node is not configured for it.
        """
        made = await self.first(space)
        await self.prepare(made)
        return made

    async def make_chosen(self, wanted: EmbedderSpec, *, tries_max: int = TRIES_MAX) -> AnyEmbedder:
        """Return the embedder that was chosen, prepared.

        Raises:
            ConfigError: Its model cannot be loaded, or no server is configured.
        """
        made = await self._made(wanted, tries_max)
        await self.prepare(made)
        return made

    async def prepare(self, embedder: LocalEmbedder | RemoteEmbedder) -> None:
        """Load what an embedder needs before its first query comes: OpenAI's client takes most of a second."""
        if isinstance(embedder, OpenAIEmbedder):
            await embedder.prepare()

    async def _made(self, wanted: EmbedderSpec, tries_max: int) -> AnyEmbedder:
        return await asyncio.to_thread(
            factory.make,
            wanted,
            self._server,
            self._clock,
            tries_max=tries_max,
            failures=self.failures,
            pretrained=self.pretrained,
        )

    def remember(self, wanted: EmbedderSpec) -> None:
        """Store the server of a model, for later embedders of it."""
        space = Space(wanted.model, wanted.dimension)
        self._addresses.pop(space, None)
        if wanted.base_url is not None:
            self._addresses[space] = wanted.base_url

    async def note(self, space: Space) -> None:
        """Store durably that the embedder of `space` is in use; if it is the configured one, remove the override.

        Raises:
            StorageError: The disk failed.
        """
        if space == self._settings and space not in self._addresses:
            await asyncio.to_thread(disk.remove, self._folder / FILE)
            return
        note = Note(
            model=space.model,
            dimension=space.dimension,
            base_url=self._addresses.get(space),
            settings_model=self._settings.model,
            settings_dimension=self._settings.dimension,
        )
        await asyncio.to_thread(disk.write_durably, self._folder / FILE, msgspec.json.encode(note))

    async def close(self, embedder: LocalEmbedder | RemoteEmbedder) -> None:
        """Close the connections of an embedder, if it has any."""
        if isinstance(embedder, PretrainedEmbedder | OpenAIEmbedder):
            await embedder.close()
