"""The key of a node that a program starts. The node keeps it in its data folder, and the console's address carries it."""

import os
from typing import Final

KEY_VARIABLE: Final = "FOLDER_ENGRAM_KEY"
"""The environment variable that gives a new node its key."""

KEY_FILE: Final = "local-key"

KEY_HEADER: Final = "X-API-Key"
"""`Authorization` stays free for ENGRAM_KEY, which counts instead once the folder has API keys."""

_FRAGMENT: Final = "#key="
"""Browsers send a fragment to no server, so it gets into no log."""


def make_key() -> str:
    """Return a new key."""
    return os.urandom(24).hex()  # importing `secrets` would slow down every hook


def format_console_url(url: str, key: str) -> str:
    """Return the address that opens a node's console, and that clients and commands take as its URL. `key` may be empty."""
    return f"{url}/{_FRAGMENT}{key}" if key else f"{url}/"


def split_console_url(console_url: str) -> tuple[str, str]:
    """Return a URL without its key, and the key; that is empty if it has none."""
    url, _, key = console_url.strip().partition(_FRAGMENT)
    return url, key
