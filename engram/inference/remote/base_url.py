"""Where the server of a model is."""

from typing import Final
from urllib.parse import urlsplit

BASE_URL: Final = "https://api.openai.com/v1"

AZURE_HOSTS: Final = (".openai.azure.com", ".services.ai.azure.com")
"""Endings of the hosts whose version 1 is at `/openai/v1`."""


def add_api_version(base_url: str | None) -> str:
    """Return the address below which `/embeddings` is: a bare host means its version 1."""
    if base_url is None:
        return BASE_URL
    parts = urlsplit(base_url)
    if parts.path.strip("/"):
        return base_url
    return base_url.rstrip("/") + ("/openai/v1" if (parts.hostname or "").endswith(AZURE_HOSTS) else "/v1")
