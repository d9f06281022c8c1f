"""A node that an app starts leaves the app's own variables alone."""

from pathlib import Path

import pytest

from engram.errors import ConfigError
from engram.node.settings_file import FILE_NAME, check_running_node_settings, publish_settings
from engram.settings.config import Config

APP = {
    "REDIS_URL": "redis://127.0.0.1:6379/0",
    "NODE_ID": "web-1",
    "CLUSTER_PEERS": "web-2,web-3",
    "RUST_LOG": "tokio=trace",
    "EMBEDDING_MODEL": "all-MiniLM-L6-v2",
    "EMBEDDING_DIMENSION": "1536",
    "OPENAI_API_KEY": "your key here",
    "OPENAI_BASE_URL": "localhost:11434",
    "LANCE_DB_PATH": "/srv/app/vectors",
    "LANCEDB_PATH": "/srv/app/vectors",
    "OTEL_EXPORTER_OTLP_PROTOCOL": "grpc",
    "OTEL_EXPORTER_OTLP_ENDPOINT": "http://127.0.0.1:4317",
}


def local_config(folder: Path, inherited=None, dotenv=None, **given) -> Config:
    environ = {**(inherited or {}), **given, "SETTINGS_GIVEN": ",".join(given), "ENGRAM_DATA_DIR": str(folder)}
    return Config.from_env(environ, dotenv)


@pytest.mark.parametrize("name", APP)
def test_an_apps_variable_changes_nothing(tmp_path: Path, name: str) -> None:
    assert local_config(tmp_path, {name: APP[name]}) == local_config(tmp_path)


def test_an_apps_env_file_changes_nothing_and_causes_no_warning(tmp_path: Path) -> None:
    dotenv = tmp_path / ".env"
    dotenv.write_text("".join(f"{name}={value}\n" for name, value in {**APP, "REDIS_URI": "x"}.items()))
    assert local_config(tmp_path, dotenv=dotenv) == local_config(tmp_path)


def test_a_variable_counts_when_it_is_passed_or_no_app_started_the_node(tmp_path: Path) -> None:
    url = APP["REDIS_URL"]
    assert local_config(tmp_path, REDIS_URL=url).redis_url == url
    assert Config.from_env({"REDIS_URL": url}).redis_url == url


def test_a_model_server_keeps_its_model_and_dimension(tmp_path: Path) -> None:
    server = {"OPENAI_BASE_URL": "http://127.0.0.1:11434/v1", "EMBEDDING_MODEL": "nomic", "EMBEDDING_DIMENSION": "768"}
    config, unasked = local_config(tmp_path, server, EMBEDDER="openai"), local_config(tmp_path, server)
    assert (unasked.embedder, unasked.kept_server_dimension, unasked.warnings) == ("builtin", 768, ())
    assert "set EMBEDDER=openai" in local_config(tmp_path, **server).warnings[0]
    assert (config.embedder, config.embedding_model, config.embedding_dimension) == ("openai", "nomic", 768)
    assert local_config(tmp_path, server, EMBEDDER="builtin").embedding_dimension == 256


def test_a_folder_whose_table_is_elsewhere_keeps_it(tmp_path: Path) -> None:
    (tmp_path / "projections.db").touch()
    assert local_config(tmp_path, APP).lance_uri == APP["LANCE_DB_PATH"]
    (tmp_path / "lancedb").mkdir()
    assert local_config(tmp_path, APP).lance_uri == str(tmp_path / "lancedb")


def test_equal_values_match_however_they_are_spelled(tmp_path: Path) -> None:
    with publish_settings(
        local_config(tmp_path, ENGRAM_HOSTS="a.example,b.example", KNOWLEDGE_CHECK="off", SHORT_TERM_COUNT="5")
    ):
        check_running_node_settings(
            local_config(
                tmp_path, EMBEDDER="builtin", ENGRAM_HOSTS="b.example,a.example", KNOWLEDGE_CHECK="false", HF_HOME="x"
            )
        )
        with pytest.raises(ConfigError, match="SHORT_TERM_COUNT is '5' there, but '20' here"):
            check_running_node_settings(local_config(tmp_path, SHORT_TERM_COUNT="20"))
    assert not (tmp_path / FILE_NAME).exists()


def test_secrets_are_compared_but_neither_stored_nor_shown(tmp_path: Path) -> None:
    with publish_settings(local_config(tmp_path, {"OPENAI_API_KEY": "sk-first"}, EMBEDDER="openai")):
        assert "sk-first" not in (tmp_path / FILE_NAME).read_text()
        with pytest.raises(ConfigError, match="OPENAI_API_KEY") as raised:
            check_running_node_settings(local_config(tmp_path, OPENAI_API_KEY="sk-second"))
        assert "sk-" not in str(raised.value)
        with pytest.raises(ConfigError, match="EMBEDDER is 'openai' there, but 'builtin' here"):
            check_running_node_settings(local_config(tmp_path, EMBEDDER="builtin"))
