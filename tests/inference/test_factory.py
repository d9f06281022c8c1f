"""Which embedder a setting, a request or stored vectors mean, and who is told the key."""

import asyncio
from pathlib import Path

import pytest

from engram.errors import ConfigError, InvalidError
from engram.inference import builtin, factory
from engram.inference.builtin import BuiltinEmbedder
from engram.inference.factory import EmbedderRequest, EmbedderSpec, InferenceServer
from engram.inference.pretrained.embedder import PretrainedEmbedder
from engram.inference.pretrained.sentence_model import MINILM_NAME, sentence_model
from engram.inference.remote.embedder import OpenAIEmbedder
from engram.inference.remote.prefixes import Prefixed
from engram.node.storage import make_embedder, space_of_settings
from engram.projections.primary.rows import Space
from engram.settings.config import MODEL_DIMENSIONS, Config
from engram.util.clock import SystemClock
from tests.fake_openai import FakeOpenAI
from tests.inference.pretrained.hub import minilm
from tests.inference.pretrained.tiny import WIDTH, weights, write_model

NOWHERE = InferenceServer(None, None)
OURS = InferenceServer("http://ours:1", "sk-secret")


def config(folder: Path, **settings: str) -> Config:
    return Config.from_env({"ENGRAM_DATA_DIR": str(folder), **settings})


def test_the_settings_of_a_new_node_mean_the_builtin_one(tmp_path: Path) -> None:
    made = make_embedder(config(tmp_path), SystemClock())

    assert isinstance(made, BuiltinEmbedder)
    assert space_of_settings(config(tmp_path)) == Space(made.model, made.dimension)


@pytest.mark.thorough
async def test_the_settings_can_mean_minilm(tmp_path: Path) -> None:
    await asyncio.to_thread(minilm)
    settings = config(tmp_path, EMBEDDER="minilm")
    made = await asyncio.to_thread(make_embedder, settings, SystemClock())

    assert isinstance(made, PretrainedEmbedder)
    assert space_of_settings(settings) == Space(made.model, made.dimension) == Space("all-MiniLM-L6-v2-int8", 384)
    assert (await made.embed(["a lake"])).shape == (1, 384)
    await made.close()


async def test_the_settings_can_mean_a_pretrained_model_in_a_folder(tmp_path: Path) -> None:
    settings = config(tmp_path, ENGRAM_EMBEDDER_MODEL=await asyncio.to_thread(write_model, tmp_path / "model"))
    made = await asyncio.to_thread(make_embedder, settings, SystemClock())

    assert isinstance(made, PretrainedEmbedder)
    assert await asyncio.to_thread(space_of_settings, settings) == Space(made.model, WIDTH)
    assert factory.stored(made.model, WIDTH) == EmbedderSpec("minilm", made.model, WIDTH)
    assert (await made.embed(["a lake"])).shape == (1, WIDTH)
    await made.close()


def test_a_pretrained_model_with_another_width_than_was_set_is_refused(tmp_path: Path) -> None:
    settings = config(tmp_path, ENGRAM_EMBEDDER_MODEL=write_model(tmp_path / "model"), EMBEDDING_DIMENSION="384")

    with pytest.raises(ConfigError, match=rf"EMBEDDING_DIMENSION is 384: vectors of .*model have {WIDTH} dimensions"):
        space_of_settings(settings)


def test_vectors_of_a_pretrained_model_take_that_very_model(tmp_path: Path) -> None:
    first = sentence_model(write_model(tmp_path / "first")).name
    other = write_model(tmp_path / "other", tensors=weights(2))

    with pytest.raises(
        ConfigError, match=rf"vectors of {first} need .* ENGRAM_EMBEDDER_MODEL, which names another one: .*/other"
    ):
        factory.make(factory.stored(first, WIDTH), NOWHERE, SystemClock(), pretrained=Prefixed(other))
    with pytest.raises(ConfigError, match=rf"vectors of {first} need .* ENGRAM_EMBEDDER_MODEL, which is not set"):
        factory.make(factory.stored(first, WIDTH), NOWHERE, SystemClock())


async def test_the_settings_can_mean_a_servers_model(tmp_path: Path) -> None:
    async with FakeOpenAI(8) as server:
        environ = {"OPENAI_BASE_URL": server.url, "OPENAI_API_KEY": "sk-secret", "EMBEDDING_MODEL": "m"}
        made = make_embedder(config(tmp_path, **environ, EMBEDDING_DIMENSION="8"), SystemClock())
        assert isinstance(made, OpenAIEmbedder)
        await made.embed(["a lake"])

        assert server.requests[0].headers["Authorization"] == "Bearer sk-secret"
        assert server.requests[0].body["dimensions"] == 8
        await made.close()


@pytest.mark.parametrize(
    ("wanted", "meant"),
    [
        (EmbedderRequest("builtin"), EmbedderSpec("builtin", builtin.MODEL, 256)),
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
def test_a_request_means(wanted: EmbedderRequest, meant: EmbedderSpec) -> None:
    assert factory.chosen(wanted, OURS, MODEL_DIMENSIONS) == meant


@pytest.mark.parametrize(
    ("wanted", "server", "why"),
    [
        (EmbedderRequest("builtin", model="m"), OURS, "model is given, but the embedder 'builtin' has one model"),
        (EmbedderRequest("minilm", dimension=384), OURS, "dimension is given"),
        (EmbedderRequest("minilm", base_url="http://x"), OURS, "base_url is given"),
        (EmbedderRequest("openai"), OURS, "model is None"),
        (EmbedderRequest("openai", builtin.MODEL, 256), OURS, "needs the name of a model of its server"),
        (EmbedderRequest("openai", "m"), OURS, "dimension must be given: the width of 'm' is not known here"),
        (EmbedderRequest("openai", "m", 8), NOWHERE, "base_url here, or OPENAI_API_KEY or OPENAI_BASE_URL"),
        (EmbedderRequest("openai", "m", 8, "ftp://x"), OURS, "starts with http:// or https://"),
        (EmbedderRequest("openai", "m", 8, "http://"), OURS, "starts with http:// or https://"),
        (EmbedderRequest("openai", "m", 8, "http://x:99999"), OURS, "starts with http:// or https://"),
        (EmbedderRequest("openai", "m", 8, "http://me:pw@x"), OURS, "secrets belong in the settings"),
        (EmbedderRequest("openai", "m", 8, "http://x/v1?key=1"), OURS, "secrets belong in the settings"),
    ],
)
def test_a_request_is_refused(wanted: EmbedderRequest, server: InferenceServer, why: str) -> None:
    with pytest.raises(InvalidError) as refused:
        factory.chosen(wanted, server, MODEL_DIMENSIONS)

    assert why in str(refused.value)
    assert "pw" not in str(refused.value)


def test_a_request_for_minilm_means_the_pretrained_model_of_the_settings(tmp_path: Path) -> None:
    place = write_model(tmp_path)

    chosen = factory.chosen(EmbedderRequest("minilm"), OURS, MODEL_DIMENSIONS, Prefixed(place))

    assert chosen == EmbedderSpec("minilm", sentence_model(place).name, WIDTH)


def test_stored_vectors_name_their_embedder() -> None:
    assert factory.stored(builtin.MODEL, 256).kind == "builtin"
    assert factory.stored(MINILM_NAME, 384).kind == "minilm"
    assert factory.stored("m", 8, "http://x") == EmbedderSpec("openai", "m", 8, "http://x")
    assert factory.stored(builtin.MODEL, 255).kind == "openai"


async def test_the_key_goes_to_the_server_of_the_settings_only() -> None:
    async with FakeOpenAI(8) as ours, FakeOpenAI(8) as theirs:
        server = InferenceServer(ours.url, "sk-secret")
        for base_url in (None, ours.url, theirs.url):
            made = factory.make(EmbedderSpec("openai", "m", 8, base_url), server, SystemClock())
            assert isinstance(made, OpenAIEmbedder)
            await made.embed(["a lake"])
            await made.close()

        assert [request.headers.get("Authorization") for request in ours.requests] == ["Bearer sk-secret"] * 2
        assert [request.headers.get("Authorization") for request in theirs.requests] == [None]


def test_a_servers_model_without_a_server_is_a_matter_of_the_settings() -> None:
    with pytest.raises(ConfigError, match="the model 'm' needs OPENAI_API_KEY or OPENAI_BASE_URL"):
        factory.make(EmbedderSpec("openai", "m", 8), NOWHERE, SystemClock())


def test_with_its_prefixes_in_the_settings_a_model_has_one_name_in_any_folder(tmp_path: Path) -> None:
    by_name = config(tmp_path, ENGRAM_EMBEDDER_MODEL=write_model(tmp_path / "e5-small"))
    by_settings = config(
        tmp_path,
        ENGRAM_EMBEDDER_MODEL=write_model(tmp_path / "model"),
        EMBEDDING_QUERY_PREFIX="query:",
        EMBEDDING_TEXT_PREFIX="passage:",
    )

    assert space_of_settings(by_settings) == space_of_settings(by_name)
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
    place = write_model(tmp_path / folder, config_sentence_transformers={"prompts": prompts})
    settings = config(tmp_path, ENGRAM_EMBEDDER_MODEL=place)
    original = sentence_model(place).with_prefixes(earlier)

    embedder = make_embedder(settings, SystemClock(), Space(original.name, WIDTH))

    assert isinstance(embedder, PretrainedEmbedder)
    assert embedder.model == original.name != space_of_settings(settings).model
    assert (asyncio.run(embedder.embed(["the cat"])) == original.embed(["the cat"])).all()
    asyncio.run(embedder.close())
