"""Describes the values of settings, so that a program that joins a running node can compare them with those that it asked for."""

import hashlib
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from engram.settings.catalog import BIND_ADDR, DATA_DIR, SETTINGS, Setting
from engram.settings.environment import EnvironmentReader

SECRET_DIGEST_CHARACTERS: Final = 4
"""Enough to tell two secrets apart, and too few to confirm a guess of one."""


def describe_settings(reader: EnvironmentReader, resolved: Mapping[str, object]) -> dict[str, str]:
    """Return a text for each setting that is equal for equal values, however they were spelled.

    `resolved` has the values that depend on other settings. The address and the folder are left out, as flags override them.
    """
    return {
        setting.name: _describe(setting, resolved.get(setting.name, reader.get(setting)))
        for setting in SETTINGS
        if setting not in (BIND_ADDR, DATA_DIR)
    }


def _describe(setting: Setting[Any], value: object) -> str:
    if value is None:
        return "unset"
    if setting.secret:
        digest = hashlib.sha256(str(value).encode(errors="surrogatepass")).hexdigest()
        return f"a secret with the checksum {digest[:SECRET_DIGEST_CHARACTERS]}"
    if isinstance(value, frozenset):
        return repr(sorted(map(str, value)))
    return repr(str(value.absolute() if isinstance(value, Path) else value))
