"""What a node keeps in mind of a move, and where it finds the embedders of stored vectors."""

import asyncio
from pathlib import Path

import pytest

from engram.errors import ConfigError, StorageError
from engram.inference import builtin_embedder
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.factory import EmbedderSpec, InferenceServer
from engram.inference.remote.embedder import OpenAIEmbedder
from engram.projections.primary.rows import EmbeddingSpace
from engram.util.clock import SystemClock
from engram.workers.embedding.factory import OVERRIDE_FILE, EmbedderFactory, EmbedderOverride, read_embedder_override
from tests.fake_openai import FakeOpenAI

NOWHERE = InferenceServer(None, None)
SETTINGS, MOVED = EmbeddingSpace(builtin_embedder.MODEL, builtin_embedder.DIMENSION), EmbeddingSpace("m", 8)


def source(folder: Path, *, server: InferenceServer = NOWHERE, note: EmbedderOverride | None = None) -> EmbedderFactory:
    return EmbedderFactory(folder, server, SETTINGS, note, SystemClock())


async def test_override_is_stored_with_the_base_url_and_no_secret(tmp_path: Path) -> None:
    first = source(tmp_path, server=InferenceServer("http://ours", "sk-secret"))
    first.remember_base_url(EmbedderSpec("openai", *MOVED, base_url="http://theirs"))

    await first.save_override(MOVED)
    note = await asyncio.to_thread(read_embedder_override, tmp_path, SETTINGS)
    written = await asyncio.to_thread((tmp_path / OVERRIDE_FILE).read_text)

    assert note is not None
    assert (note.model, note.dimension, note.base_url) == ("m", 8, "http://theirs")
    assert "sk-secret" not in written


async def test_override_is_ignored_after_the_settings_change(tmp_path: Path) -> None:
    await source(tmp_path).save_override(MOVED)

    assert await asyncio.to_thread(read_embedder_override, tmp_path, EmbeddingSpace("other", 8)) is None
    assert await asyncio.to_thread(read_embedder_override, tmp_path / "elsewhere", SETTINGS) is None


async def test_configured_embedder_needs_no_override(tmp_path: Path) -> None:
    await source(tmp_path).save_override(MOVED)

    await source(tmp_path).save_override(SETTINGS)

    assert await asyncio.to_thread(lambda: list(tmp_path.iterdir())) == []


def test_error_for_a_damaged_override_says_what_to_do(tmp_path: Path) -> None:
    (tmp_path / OVERRIDE_FILE).write_text('{"model": ')

    with pytest.raises(ConfigError, match=r"embedder\.json cannot be read .* delete it, and set EMBEDDER"):
        read_embedder_override(tmp_path, SETTINGS)


async def test_unwritable_override_is_a_storage_error(tmp_path: Path) -> None:
    with pytest.raises(StorageError, match="No such file or directory"):
        await source(tmp_path / "gone").save_override(MOVED)


@pytest.mark.slow
async def test_embedder_for_stored_vectors_uses_the_saved_base_url(tmp_path: Path) -> None:
    async with FakeOpenAI(8) as theirs:
        note = EmbedderOverride(
            model="m", dimension=8, base_url=theirs.url, settings_model=SETTINGS.model,
            settings_dimension=SETTINGS.dimension,
        )  # fmt: skip
        noted = source(tmp_path, note=note)

        own, far = await noted.create_for_space(SETTINGS), await noted.create_for_space(MOVED)

        assert isinstance(own, BuiltinEmbedder)
        assert isinstance(far, OpenAIEmbedder)
        assert (await far.embed(["a lake"])).shape == (1, 8)
        await noted.close(own)
        await noted.close(far)


async def test_remote_embedder_cannot_be_created_without_an_address(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="the model 'm' needs OPENAI_API_KEY or OPENAI_BASE_URL"):
        await source(tmp_path).create_for_space(MOVED)


async def test_override_survives_a_new_name_for_the_configured_model(tmp_path: Path) -> None:
    await source(tmp_path).save_override(MOVED)

    note = await asyncio.to_thread(read_embedder_override, tmp_path, EmbeddingSpace("renamed", 8), {SETTINGS})

    assert note is not None
    assert note.model == MOVED.model
