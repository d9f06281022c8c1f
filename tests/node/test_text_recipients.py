"""What a node says at its start of the servers that get text."""

import logging

import pytest

from engram.inference.factory import EmbedderSpec
from engram.node.text_recipients import log_embedding_server, log_recipients
from engram.settings.config import Config


@pytest.fixture(autouse=True)
def info(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO, "engram")


def test_no_server_is_named_by_default(caplog: pytest.LogCaptureFixture) -> None:
    log_recipients(Config.from_env({"OPENAI_API_KEY": "sk-secret", "LANCE_DB_PATH": "file:///srv/vectors"}))

    assert caplog.messages == []


def test_each_server_is_named_with_what_it_gets_and_without_its_secrets(caplog: pytest.LogCaptureFixture) -> None:
    config = Config.from_env(
        {
            "EMBEDDER": "openai",
            "ENGRAM_EMBEDDER_SENDS": "notes,messages",
            "OPENAI_API_KEY": "sk-secret",
            "SUMMARIZER": "openai",
            "KNOWLEDGE_EXTRACTOR": "openai",
            "KNOWLEDGE_BASE_URL": "https://me:secret@notes.example:8443/secret/v1",
            "REDIS_URL": "redis://:secret@cache.example/0",
            "LANCE_DB_PATH": "s3://bucket/memory",
        }
    )

    log_recipients(config)
    log_embedding_server(config, EmbedderSpec("openai", "m", 8, "http://127.0.0.1:8085/v1"))

    assert [message.partition(",")[0].partition(" (")[0] for message in caplog.messages] == [
        "https://api.openai.com gets the older messages of long sessions",
        "https://notes.example:8443 gets the messages of sessions",
        "redis://cache.example gets a copy of recent messages and facts",
        "s3://bucket gets a copy of the long-term memory",
        "http://127.0.0.1:8085 gets all messages",
    ]
    assert "all messages, notes and queries" in caplog.messages[-1]
    assert "secret" not in caplog.text


@pytest.mark.parametrize(("environ", "level"), [({}, logging.INFO), ({"SETTINGS_GIVEN": ""}, logging.WARNING)])
def test_an_app_that_shows_only_warnings_is_told(
    environ: dict[str, str], level: int, caplog: pytest.LogCaptureFixture
) -> None:
    log_recipients(Config.from_env({"SUMMARIZER": "openai", "OPENAI_API_KEY": "sk-secret", **environ}))

    assert [record.levelno for record in caplog.records] == [level]
