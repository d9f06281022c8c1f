"""Says in the log which servers get the text of memory, and what each gets."""

import logging
from collections.abc import Iterator
from typing import Final
from urllib.parse import urlsplit

from engram.inference.factory import EmbedderSpec
from engram.inference.remote.base_url import BASE_URL
from engram.settings.config import Config

_LOCAL_LANCE_SCHEMES: Final = ("file", "memory", "shared-memory")
"""Beginnings of LanceDB's schemes that involve no server."""

_log = logging.getLogger(__name__)


def log_recipients(config: Config) -> None:
    """Name the servers that the settings choose, except that of the embedder, which the stored vectors choose."""
    for url, what, setting in _list_recipients(config):
        _log_recipient(config, url, f"{what} ({setting})")


def log_embedding_server(config: Config, spec: EmbedderSpec) -> None:
    """Name the server of an embedder that is put to use."""
    kinds = ", ".join(sorted(config.embedder_sends, key=("messages", "files", "notes").index))
    reason = "EMBEDDER=openai" if config.embedder == "openai" else "memory uses that model until `engram reembed`"
    what = f"all {kinds} and queries, private ones too, to embed them with {spec.model} ({reason})"
    _log_recipient(config, spec.base_url or config.openai_base_url, what)


def _list_recipients(config: Config) -> Iterator[tuple[str | None, str, str]]:
    """Yield the address of each server, what it gets, and the setting that chose it."""
    if config.summaries.summarizer == "openai":
        yield config.summaries.base_url, "the older messages of long sessions, to summarize them", "SUMMARIZER=openai"
    if config.learning is not None:
        what = "the messages of sessions, to write notes, and a whole context for each `answer`"
        yield config.learning.base_url, what, "KNOWLEDGE_EXTRACTOR=openai"
    if config.redis_url is not None:
        yield config.redis_url, "a copy of recent messages and facts", "REDIS_URL"
    if "://" in config.lance_uri and not config.lance_uri.startswith(_LOCAL_LANCE_SCHEMES):
        yield config.lance_uri, "a copy of the long-term memory, with its text", "LANCE_DB_PATH"


def _log_recipient(config: Config, url: str | None, what: str) -> None:
    """Log only the scheme, host and port: the other parts of an address may hold a secret."""
    parts = urlsplit(url or BASE_URL)
    level = logging.WARNING if config.is_started_by_app else logging.INFO  # an app shows only its node's warnings
    _log.log(level, "%s://%s gets %s", parts.scheme, parts.netloc.rpartition("@")[2], what)
