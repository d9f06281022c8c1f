"""The header with which a request says that its work began earlier: a follower has received it, or a command sends it in parts.

It has an age and no time, so the sender's clock may be wrong.
"""

from collections.abc import Mapping
from typing import Final

from engram.api.http.errors import MalformedRequestError

AGE_HEADER: Final = "Engram-Age-Ms"

_DIGITS_MAX: Final = 12


def parse_age_ms(headers: Mapping[str, str]) -> int:
    """Return how many milliseconds before its arrival the work of a request began.

    Raises:
        MalformedRequestError: The header is no such number.
    """
    text = headers.get(AGE_HEADER)
    if text is None:
        return 0
    if not (text.isascii() and text.isdecimal() and len(text) <= _DIGITS_MAX):
        raise MalformedRequestError(
            f"{AGE_HEADER} is {text[:32]!r}; it takes milliseconds, in up to {_DIGITS_MAX} digits",
            code="malformed_request",
        )
    return int(text)
