"""Reads the API key of a command."""

import os
from pathlib import Path

from engram.errors import ConfigError
from engram.settings.environment import strip_quotes


def read_api_key(option_name: str, path: Path | None) -> str:
    """Return the key in the file that an option names, else that in ENGRAM_KEY; empty: there is none.

    Raises:
        ConfigError: The file cannot be read, or the key cannot be sent.
    """
    try:
        key = (
            strip_quotes(os.environ.get("ENGRAM_KEY", "")) if path is None else path.read_text(encoding="utf-8").strip()
        )
    except (OSError, UnicodeDecodeError) as error:
        raise ConfigError(f"{option_name} is {path}, which cannot be read: {error}") from None
    return check_api_key(key, "ENGRAM_KEY" if path is None else str(path))


def check_api_key(key: str, origin: str) -> str:
    """Return `key`; raises ConfigError if it cannot be sent in a header."""
    if not (key.isascii() and key.isprintable()):
        raise ConfigError(f"{origin} does not contain a valid key")
    return key
