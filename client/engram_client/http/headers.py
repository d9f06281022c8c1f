"""The headers that a client sends with every request. Pure. Errors do not quote values, which may be secrets."""

import re
from collections.abc import Mapping
from typing import Final

from engram_client.errors import InvalidError
from engram_client.version import __version__
from engram_hooks.folder_key import KEY_HEADER

_NAME_PATTERN: Final = re.compile(r"[-!#$%&'*+.^_`|~0-9A-Za-z]+")
_VALUE_PATTERN: Final = re.compile(r"[!-~]([ -~]*[!-~])?")

_PER_REQUEST_HEADERS: Final = frozenset(
    {
        "content-length",
        "content-type",
        "engram-consistency",
        "engram-min-index",
        "engram-min-index-cluster",
        "idempotency-key",
        "transfer-encoding",
    }
)


def build_headers(
    key: str | None, tenant: str | None, extra: Mapping[str, str], folder_key: str = ""
) -> dict[str, str]:
    """Return the client's own headers together with `extra`, which may replace `User-Agent`.

    Raises:
        InvalidError: A value cannot be sent, or `extra` has a header that the client sets.
    """
    own = {"Accept-Encoding": "identity"}
    if key is not None:
        own["Authorization"] = f"Bearer {_check_word('key', key.strip())}"
    if folder_key:
        own[KEY_HEADER] = _check_word("the key in url", folder_key)
    if tenant is not None:
        own["Engram-Tenant"] = _check_word("tenant", tenant)
    if not isinstance(extra, Mapping):
        raise InvalidError(f"headers has type {type(extra).__name__}; it takes a dict, such as {{'X-Cell': 'a'}}")
    for name, value in extra.items():
        _check_extra_header(name, value)
        if name.lower() in _PER_REQUEST_HEADERS or name.lower() in map(str.lower, own):
            raise InvalidError(f"headers has {name!r}, which the client sets itself")
    if "user-agent" not in map(str.lower, extra):
        own["User-Agent"] = f"engram-py/{__version__}"
    return {**own, **extra}


def _check_extra_header(name: object, value: object) -> None:
    if not isinstance(name, str) or not _NAME_PATTERN.fullmatch(name):
        raise InvalidError("headers has a name that no header can have; it takes letters, digits and -, as in 'X-Cell'")
    if not isinstance(value, str) or not _VALUE_PATTERN.fullmatch(value):
        raise InvalidError(f"the value of the header {name!r} takes printable ASCII, without spaces at its ends")


def _check_word(name: str, value: str) -> str:
    if not value or not value.isascii() or not value.isprintable() or " " in value:
        raise InvalidError(
            f"{name} is empty or has a space or an unusual character; it takes printable ASCII without spaces"
        )
    return value
