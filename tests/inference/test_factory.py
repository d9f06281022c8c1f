"""Which embedder a setting, a request or stored vectors mean, and who is told the key."""

import asyncio
from pathlib import Path

import pytest

from engram.errors import ConfigError, InvalidError
from engram.inference import builtin_embedder, factory
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.factory import EmbedderRequest, EmbedderSpec, InferenceServer
from engram.inference.pretrained.embedder import PretrainedEmbedder
from engram.inference.pretrained.sentence_model import MINILM_NAME, get_sentence_model
from engram.inference.remote.embedder import OpenAIEmbedder
from engram.inference.remote.prefixes import PrefixedModel
from engram.node.embedder_setup import configured_vector_space, make_embedder
from engram.projections.primary.rows import EmbeddingSpace
from engram.settings.config import MODEL_DIMENSIONS, Config
from engram.util.clock import SystemClock
from tests.fake_openai import FakeOpenAI
from tests.inference.pretrained.hub import minilm
from tests.inference.pretrained.tiny import WIDTH, weights, write_model

NOWHERE = InferenceServer(None, None)
OURS = InferenceServer("http://ours:1", "sk-secret")


def config(folder: Path, **settings: str) -> Config:
    return Config.from_env({"ENGRAM_DATA_DIR": str(folder), **settings})


def test_default_settings_select_the_builtin_embedder(tmp_path: Path) -> None:
    embedder = make_embedder(config(tmp_path), SystemClock())

    assert isinstance(embedder, BuiltinEmbedder)
    assert configured_vector_space(config(tmp_path)) == EmbeddingSpace(embedder.model, embedder.dimension)


@pytest.mark.slow
async def test_settings_can_select_minilm(tmp_path: Path) -> None:
    await asyncio.to_thread(minilm)
    settings = config(tmp_path, EMBEDDER="minilm")
    embedder = await asyncio.to_thread(make_embedder, settings, SystemClock())

    assert isinstance(embedder, PretrainedEmbedder)
    assert (
        configured_vector_space(settings)
        == EmbeddingSpace(embedder.model, embedder.dimension)
        == EmbeddingSpace("all-MiniLM-L6-v2-int8", 384)
    )
    assert (await embedder.embed(["a lake"])).shape == (1, 384)
    await embedder.close()


async def test_settings_can_select_a_pretrained_model_in_a_folder(tmp_path: Path) -> None:
    settings = config(tmp_path, ENGRAM_EMBEDDER_MODEL=await asyncio.to_thread(write_model, tmp_path / "model"))
    embedder = await asyncio.to_thread(make_embedder, settings, SystemClock())

    assert isinstance(embedder, PretrainedEmbedder)
    assert await asyncio.to_thread(configured_vector_space, settings) == EmbeddingSpace(embedder.model, WIDTH)
    assert factory.spec_from_stored_vectors(embedder.model, WIDTH) == EmbedderSpec("minilm", embedder.model, WIDTH)
    assert (await embedder.embed(["a lake"])).shape == (1, WIDTH)
    await embedder.close()


def test_a_pretrained_model_with_another_width_than_was_set_is_refused(tmp_path: Path) -> None:
    settings = config(tmp_path, ENGRAM_EMBEDDER_MODEL=write_model(tmp_path / "model"), EMBEDDING_DIMENSION="384")

    with pytest.raises(ConfigError, match=rf"EMBEDDING_DIMENSION is 384: vectors of .*model have {WIDTH} dimensions"):
        configured_vector_space(settings)


def test_stored_pretrained_vectors_require_the_same_model(tmp_path: Path) -> None:
    first = get_sentence_model(write_model(tmp_path / "first")).name
    other = write_model(tmp_path / "other", tensors=weights(2))

    with pytest.raises(
        ConfigError, match=rf"vectors of {first} need .* ENGRAM_EMBEDDER_MODEL, which names another one: .*/other"
    ):
        factory.create_embedder(
            factory.spec_from_stored_vectors(first, WIDTH), NOWHERE, SystemClock(), pretrained=PrefixedModel(other)
        )
    with pytest.raises(ConfigError, match=rf"vectors of {first} need .* ENGRAM_EMBEDDER_MODEL, which is not set"):
        factory.create_embedder(factory.spec_from_stored_vectors(first, WIDTH), NOWHERE, SystemClock())


async def test_settings_can_select_a_remote_model(tmp_path: Path) -> None:
    async with FakeOpenAI(8) as server:
        environ = {
            "EMBEDDER": "openai",
            "OPENAI_BASE_URL": server.url,
            "OPENAI_API_KEY": "sk-secret",
            "EMBEDDING_MODEL": "m",
        }
        embedder = make_embedder(config(tmp_path, **environ, EMBEDDING_DIMENSION="8"), SystemClock())
        assert isinstance(embedder, OpenAIEmbedder)
        await embedder.embed(["a lake"])

        assert server.requests[0].headers["Authorization"] == "Bearer sk-secret"
        assert server.requests[0].body["dimensions"] == 8
        await embedder.close()


@pytest.mark.parametrize(
    ("embedder_request", "expected"),
    [
        (EmbedderRequest("builtin"), EmbedderSpec("builtin", builtin_embedder.MODEL, 256)),
        (EmbedderRequest("minilm"), EmbedderSpec("minilm", MINILM_NAME, 384)),
        (EmbedderRequest("openai", "m", 8), EmbedderSpec("openai", "m", 8)),
        (EmbedderRequest("openai", "text-embedding-3-small"), EmbedderSpec("openai", "text-embedding-3-small", 1536)),
        (
            EmbedderRequest("openai", "text-embedding-3-small", 512),
            EmbedderSpec("openai", "text-embedding-3-small", 512),
        ),
        (EmbedderRequest("openai", "m", 8, "http://theirs:2/v1"), EmbedderSpec("openai", "m", 8, "http://theirs:2/v1")),
    ],
)
def test_request_resolves_to_an_embedder_spec(embedder_request: EmbedderRequest, expected: EmbedderSpec) -> None:
    assert factory.spec_from_request(embedder_request, OURS, MODEL_DIMENSIONS) == expected


@pytest.mark.parametrize(
    ("embedder_request", "server", "why"),
    [
        (EmbedderRequest("builtin", model="m"), OURS, "model is given, but the embedder 'builtin' has one model"),
        (EmbedderRequest("minilm", dimension=384), OURS, "dimension is given"),
        (EmbedderRequest("minilm", base_url="http://x"), OURS, "base_url is given"),
        (EmbedderRequest("openai"), OURS, "model is None"),
        (EmbedderRequest("openai", builtin_embedder.MODEL, 256), OURS, "needs the name of a model of its server"),
        (EmbedderRequest("openai", "m"), OURS, "dimension must be given: the width of 'm' is not known here"),
        (EmbedderRequest("openai", "m", 8), NOWHERE, "base_url here, or OPENAI_API_KEY or OPENAI_BASE_URL"),
        (EmbedderRequest("openai", "m", 8, "ftp://x"), OURS, "starts with http:// or https://"),
        (EmbedderRequest("openai", "m", 8, "http://"), OURS, "starts with http:// or https://"),
        (EmbedderRequest("openai", "m", 8, "http://x:99999"), OURS, "starts with http:// or https://"),
        (EmbedderRequest("openai", "m", 8, "http://me:pw@x"), OURS, "secrets belong in the settings"),
        (EmbedderRequest("openai", "m", 8, "http://x/v1?key=1"), OURS, "secrets belong in the settings"),
    ],
)
def test_invalid_embedder_request_is_refused(
    embedder_request: EmbedderRequest, server: InferenceServer, why: str
) -> None:
    with pytest.raises(InvalidError) as refused:
        factory.spec_from_request(embedder_request, server, MODEL_DIMENSIONS)

    assert why in str(refused.value)
    assert "pw" not in str(refused.value)


def test_a_request_for_minilm_means_the_pretrained_model_of_the_settings(tmp_path: Path) -> None:
    location = write_model(tmp_path)

    chosen = factory.spec_from_request(EmbedderRequest("minilm"), OURS, MODEL_DIMENSIONS, PrefixedModel(location))

    assert chosen == EmbedderSpec("minilm", get_sentence_model(location).name, WIDTH)


def test_stored_vectors_name_their_embedder() -> None:
    assert factory.spec_from_stored_vectors(builtin_embedder.MODEL, 256).kind == "builtin"
    assert factory.spec_from_stored_vectors(MINILM_NAME, 384).kind == "minilm"
    assert factory.spec_from_stored_vectors("m", 8, "http://x") == EmbedderSpec("openai", "m", 8, "http://x")
    assert factory.spec_from_stored_vectors(builtin_embedder.MODEL, 255).kind == "openai"


@pytest.mark.slow
async def test_the_key_goes_to_the_server_of_the_settings_only() -> None:
    async with FakeOpenAI(8) as ours, FakeOpenAI(8) as theirs:
        server = InferenceServer(ours.url, "sk-secret")
        for base_url in (None, ours.url, theirs.url):
            embedder = factory.create_embedder(EmbedderSpec("openai", "m", 8, base_url), server, SystemClock())
            assert isinstance(embedder, OpenAIEmbedder)
            await embedder.embed(["a lake"])
            await embedder.close()

        assert [request.headers.get("Authorization") for request in ours.requests] == ["Bearer sk-secret"] * 2
        assert [request.headers.get("Authorization") for request in theirs.requests] == [None]


def test_remote_model_without_a_server_is_a_configuration_error() -> None:
    with pytest.raises(ConfigError, match="the model 'm' needs OPENAI_API_KEY or OPENAI_BASE_URL"):
        factory.create_embedder(EmbedderSpec("openai", "m", 8), NOWHERE, SystemClock())


def test_with_its_prefixes_in_the_settings_a_model_has_one_name_in_any_folder(tmp_path: Path) -> None:
    by_name = config(tmp_path, ENGRAM_EMBEDDER_MODEL=write_model(tmp_path / "e5-small"))
    by_settings = config(
        tmp_path,
        ENGRAM_EMBEDDER_MODEL=write_model(tmp_path / "model"),
        EMBEDDING_QUERY_PREFIX="query:",
        EMBEDDING_TEXT_PREFIX="passage:",
    )

    assert configured_vector_space(by_settings) == configured_vector_space(by_name)
    assert by_settings.warnings == ()


@pytest.mark.parametrize(
    ("folder", "prompts", "earlier"),
    [
        ("e5-tuned", {"query": "", "document": ""}, ("", "")),
        ("e5-large-instruct", {}, ("query: ", "passage: ")),
        ("mine", {"query": "q: ", "document": "", "passage": "p: "}, ("q: ", "")),
    ],
)
def test_vectors_with_the_prefixes_that_earlier_versions_chose_are_still_made(
    tmp_path: Path, folder: str, prompts: dict[str, str], earlier: tuple[str, str]
) -> None:
    location = write_model(tmp_path / folder, config_sentence_transformers={"prompts": prompts})
    settings = config(tmp_path, ENGRAM_EMBEDDER_MODEL=location)
    original = get_sentence_model(location).with_prefixes(earlier)

    embedder = make_embedder(settings, SystemClock(), EmbeddingSpace(original.name, WIDTH))

    assert isinstance(embedder, PretrainedEmbedder)
    assert embedder.model == original.name != configured_vector_space(settings).model
    assert (asyncio.run(embedder.embed(["the cat"])) == original.embed(["the cat"])).all()
    asyncio.run(embedder.close())
