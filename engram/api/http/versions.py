"""The version of a document, a message or a session in headers: `ETag` has it, and `If-Match` expects it."""

import re
from collections.abc import Mapping
from typing import Final

from engram.api.http.validation_errors import quote_text
from engram.errors import InvalidError

IF_MATCH: Final = "If-Match"
ETAG: Final = "ETag"

_ETAG_PATTERN: Final = re.compile(r'\s*(?:W/)?"?([0-9]{1,19})"?\s*', re.ASCII)


def parse_if_match(headers: Mapping[str, str], kind: str) -> int | None:
    """Return the version of a `kind` of thing that a request expects; None if it takes any."""
    if IF_MATCH not in headers:
        return None
    match = _ETAG_PATTERN.fullmatch(headers[IF_MATCH])
    if match is None:
        raise InvalidError(
            f"{IF_MATCH} is {quote_text(headers[IF_MATCH])}; it takes the version of a {kind}, such as '42'"
        )
    return int(match[1])


def build_etag_headers(version: int) -> Mapping[str, str]:
    """Return the headers of a response that names a version."""
    return {ETAG: f'"{version}"'}
