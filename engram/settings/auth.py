"""Settings of access control that belong together: the issuer of tokens, and keys with their files."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from engram.settings import catalog as settings
from engram.settings.catalog import Setting
from engram.settings.environment import EnvironmentReader


@dataclass(frozen=True, slots=True, kw_only=True)
class IssuerSettings:
    """The issuer of JWTs that are accepted besides keys."""

    name: str
    audiences: frozenset[str]
    keys: Path | str
    """The file of its keys, or their https address."""
    audience_claim: str
    user_claim: str
    rights: frozenset[str]
    """Rights of tokens that name none."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ConfiguredKey:
    """A key in the settings: its value, or the file that holds it, or neither."""

    name: str
    """Name of the setting; the one for the file ends with `_FILE`."""
    value: str | None = field(default=None, repr=False)
    file: Path | None = None
    """It is read again when it changes."""


def read_configured_key(
    reader: EnvironmentReader, value: Setting[str | None], file: Setting[Path | None]
) -> ConfiguredKey:
    """Return the key that is given by its value or by its file."""
    reader.check(
        not (reader.is_set(value) and reader.is_set(file)),
        f"{value.name} and {file.name} are both set: set only one of them",
    )
    return ConfiguredKey(name=value.name, value=reader.get(value), file=reader.get(file))


def read_issuer_settings(reader: EnvironmentReader) -> IssuerSettings | None:
    """Return the issuer that the settings name; None: there is none."""
    name, audience, keys = (
        reader.get(settings.JWT_ISSUER),
        reader.get(settings.JWT_AUDIENCE),
        reader.get(settings.JWT_KEYS),
    )
    parts = (settings.JWT_ISSUER, settings.JWT_AUDIENCE, settings.JWT_KEYS)
    check_all_or_none(reader, parts, "tokens of an issuer need all three")
    optional_settings: Sequence[Setting[Any]] = (
        settings.JWT_AUDIENCE_CLAIM,
        settings.JWT_USER_CLAIM,
        settings.JWT_RIGHTS,
    )
    for setting in optional_settings:
        reader.check(
            name is not None or not reader.is_set(setting), f"{setting.name} is set, but ENGRAM_JWT_ISSUER is not"
        )
    if name is None or audience is None or keys is None:
        return None
    return IssuerSettings(
        name=name,
        audiences=frozenset({audience, *filter(None, map(str.strip, audience.split(",")))}),
        keys=keys,
        audience_claim=reader.get(settings.JWT_AUDIENCE_CLAIM),
        user_claim=reader.get(settings.JWT_USER_CLAIM),
        rights=reader.get(settings.JWT_RIGHTS),
    )


def check_all_or_none(reader: EnvironmentReader, parts: Sequence[Setting[Any]], reason: str) -> None:
    """Report a problem if some, but not all, of `parts` are set."""
    present = [part.name for part in parts if reader.is_set(part)]
    missing = [part.name for part in parts if not reader.is_set(part)]
    reader.check(
        not present or not missing, f"{' and '.join(missing)} must be set with {' and '.join(present)}: {reason}"
    )


def warn_if_auth_off(reader: EnvironmentReader) -> None:
    """Warn if authentication is off."""
    if reader.get(settings.AUTH) == "off":
        reader.warnings.append(
            "ENGRAM_AUTH is off: anyone who can reach this node has full access, unless a proxy checks keys"
        )
