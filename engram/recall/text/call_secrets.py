"""Finds the secrets in tool calls, as `call_text` writes them. Pure; takes linear time.

Prose needs a value that looks like a secret. An argument's name says what it is, so any value counts.
That is a guess for an email address under `credentials`, or a folder under `pwd`, so these are no *sure* secrets.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from engram.inference.secret_detection import EDGE_CHARACTERS, find_secrets, has_secret
from engram.recall.text.call_text import HEADING, QUOTE
from engram.recall.text.text_cache import cache_by_text

VALUE_CHARACTERS_MIN: Final = 3
FIELD_CHARACTERS: Final = 40
OVERLAP_CHARACTERS: Final = 8_000
"""A long text is searched in parts. A private key fits into what they share."""

_NAME: Final = r"""(?: pass(?:word|wd|phrase|code)s? | secrets? | token | credentials? | authorization | cookies?
    | (?:api|access|secret|private|signing|encryption|licen[cs]e|subscription)[_-]?keys?
    | card[_-]?number | (?:security|verification|access|recovery|backup|auth|pin|otp|mfa|2fa)[_-]?codes?
    | (?: (?<![a-z]) | (?-i:(?<=[a-z])(?=[A-Z])) ) (?:pass|pwd?|pin|t?otp|cv[vc]|ssn|auth|jwt)   # userPin, not spin
    ) (?: [_-]?(?:\d|value|string|confirm(?:ation)?) )?"""

_HINT: Final = re.compile("pass|secret|token|credential|auth|cookie|key|card|code|pw|pin|otp|cv|ssn|jwt|bearer")
"""Every name has one of these, which are found much faster."""

_SECRET_NAME: Final = re.compile(rf"{_NAME} \W{{0,3}} \Z", re.IGNORECASE | re.VERBOSE)
_INSIDE_VALUE: Final = re.compile(
    rf"""{_NAME} \\?["']?[ ]?[:=][ ]?\\?["'] ([^"'\\\n]{{1,200}}+)                    # "password": "blue horse"
      | {_NAME} = ([^\s"'&;,()$=]{{1,200}}+) (?![(,)])                                # PGPASSWORD=horse, but no code
      | {_NAME} :[ ] ([^\s"'(,$]{{5,200}}+) (?=["'\n]|\Z)                             # token: horse
      | (?: --{_NAME} | bearer | authorization:[ ]\w{{1,9}}+ ) [ ]["']? ([^\s"'$]{{1,2000}}+)   # --password horse""",
    re.IGNORECASE | re.VERBOSE,
)
_ARGUMENT: Final = re.compile(r"( ++)(?!\| )(\S++) =(?: (.*+))?")
_IDENTIFIER: Final = re.compile(r"(?:[ _]id|Id)s? = (\S++)$", re.MULTILINE)

_PATH: Final = re.compile(r"[~.]{0,2}/|[A-Za-z]:\\")

_NO_VALUES: Final = frozenset({"true", "false", "null", "none"})
_FIELD_VALUES: Final = frozenset({"value", "text"})
"""The argument before such a one says what it is: `selector = #password`, and then `text = horse`."""


@cache_by_text
def list_call_secrets(text: str, *, only_sure: bool = False) -> Sequence[str]:
    """Return the distinct secrets of a message with calls."""
    lines = [line for line in text.split("\n") if _HINT.search(line.lower())]
    inside = (match[match.lastindex or 0] for line in lines for match in _INSIDE_VALUE.finditer(line))
    by_name = (value for name, value in _find_by_name(text) if not only_sure or _is_sure(name, value))
    named = map(str.strip, (*by_name, *inside))
    # Each part by itself: in a short text, a label counts from further away.
    by_form = [secret for part in HEADING.split(text)[::2] for secret in _find_by_form(part)]
    secrets = dict.fromkeys(filter(_is_value, (*named, *by_form)))
    return [secret for secret in secrets if not (only_sure and _PATH.match(secret))]


def _is_sure(name: str, value: str) -> bool:
    """Return whether a value's own name means a secret, and it looks like one: `cookies = chocolate chip` does not."""
    if not _SECRET_NAME.search(name):
        return False
    return any(map(str.isdigit, value)) or has_secret(f'{name}: "{value}"')


def _is_value(value: str) -> bool:
    return len(value) >= VALUE_CHARACTERS_MIN and value.lower() not in _NO_VALUES


def _find_by_name(text: str) -> Iterator[tuple[str, str]]:
    """Yield the arguments whose names mean a secret, and all that is nested in them, as names and values."""
    secret_indent: str | None = None
    field_name = label = ""
    for line in text.split("\n"):
        argument = _ARGUMENT.fullmatch(line)
        indent, name, value = argument.groups("") if argument else ("", "", line.lstrip().removeprefix(QUOTE))
        if name:
            label = field_name if name in _FIELD_VALUES else name
        if secret_indent is None or not line.startswith(f"{secret_indent} "):
            secret_indent = indent if name and _SECRET_NAME.search(label) else None
            field_name = value[-FIELD_CHARACTERS:] if name and " " not in value else ""
        if secret_indent is not None:
            yield label, value


def _find_by_form(text: str) -> Iterator[str]:
    """Yield what would be a secret in prose, too. An id is as random as a key, and opens nothing."""
    identifiers = set(_IDENTIFIER.findall(text))
    length = 2 * EDGE_CHARACTERS
    for start in range(0, max(len(text) - OVERLAP_CHARACTERS, 1), length - OVERLAP_CHARACTERS):
        yield from (each for each in find_secrets(text[start : start + length]) if each not in identifiers)
