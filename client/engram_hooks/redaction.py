"""Removes private parts and secrets from a text. Pure; every pattern takes linear time."""

import re
from typing import Final

SECRET: Final = "[secret]"  # noqa: S105 - what stands in its place

_TAG: Final = re.compile(r"<(/?)(private|engram-memory|system-reminder)>", re.IGNORECASE)
_PRIVATE_TAG: Final = re.compile(r"<private>", re.IGNORECASE)

_PRIVATE_KEY: Final = re.compile(
    r"-----BEGIN [A-Z ]{0,20}PRIVATE KEY[A-Z ]{0,10}-----"
    r"(?:[^-]++|-(?!----END ))*+(?:-----END [A-Z ]{0,40}-----)?"
)
_KNOWN_KEY: Final = re.compile(
    r"(?<![\w-])(?:"
    r"(?:sk-|[sr]k_(?:live|test)_|whsec_|gh[pousr]_|github_pat_|glpat-|xox[abeprs]-|xapp-|hf_|npm_|pypi-|gsk_|xai-|dop_v1_|shpat_"
    r"|AIza|GOCSPX-|ya29\.|hvs\.|AGE-SECRET-KEY-|egk_)(?=[\w-]{0,60}[0-9A-Z])[\w-]{20,}+"
    r"|(?:AKIA|ASIA)[0-9A-Z]{16}(?![\w+/])"
    r"|(?:eyJ[\w-]{8,}+|SG)\.[\w-]{8,}+\.[\w-]{8,}+"
    r")",
    re.ASCII,
)
_URL_PASSWORD: Final = re.compile(r"(://[^\s:/@]{0,200}+:)(?![$<{])[^\s/\"]{1,200}(?=@)")
_AUTHORIZATION: Final = re.compile(
    r"(Bearer (?=[\w.~+/-]{0,60}\d)|Authorization: (?:Basic|Token) )[\w.~+/=-]{12,}+", re.IGNORECASE
)
_ASSIGNMENT: Final = re.compile(
    r"(?P<name>password|passwd|passphrase|[_-]pass|pwd|secret|token|(?:api|access|account|private|secret|signing|encryption)[_-]?key)"
    r"(?P<sign>(?:\\?[\"'`])?[ \t]{0,20}+(?::=|=>|[:=])[ \t]{0,20}+| is )"
    r"(?:(?P<quote>\\?[\"'`])(?P<quoted>[^\n]{1,400}?)(?=(?P=quote))|(?P<bare>[^\s\"'`\\]++))",
    re.IGNORECASE,
)
_CODE: Final = re.compile(r"[$<{\[%=]|[A-Za-z_][\w.]*+[(\[]|[\d_.,]{1,5}[,;)]*+$")
"""The beginning of a value that is a variable, a placeholder, a call or a small number."""

_VALUE_CHARACTERS_MIN: Final = 6


def redact(text: str) -> str:
    """Return `text` without `<private>` parts and the blocks that hosts and hooks add, and with `[secret]` in place of secrets.

    Secrets are recognized by their form or by the name before them, so some are missed.
    """
    text = _remove_blocks(text)
    text = _KNOWN_KEY.sub(SECRET, _PRIVATE_KEY.sub(SECRET, text))
    text = _AUTHORIZATION.sub(rf"\1{SECRET}", _URL_PASSWORD.sub(rf"\1{SECRET}", text))
    return _ASSIGNMENT.sub(_redact_assignment, text)


def has_private_part(text: str) -> bool:
    """Return whether `text` has a `<private>` tag."""
    return _PRIVATE_TAG.search(text) is not None


def _remove_blocks(text: str) -> str:
    """Remove the tagged blocks, which may be nested; one that is not closed goes to the end."""
    kept: list[str] = []
    start, depth, open_name = 0, 0, ""
    for tag in _TAG.finditer(text):
        is_closing, name = bool(tag[1]), tag[2].lower()
        if depth == 0 and not is_closing:
            kept.append(text[start : tag.start()])
            depth, open_name = 1, name
        elif depth and name == open_name:
            depth += -1 if is_closing else 1
            start = tag.end()
    return "".join(kept) + ("" if depth else text[start:])


def _redact_assignment(match: re.Match[str]) -> str:
    """Replace the value, unless it looks like code or prose: `token = next_token`, `password: str`, "the token is expired"."""
    value = match["quoted"] or match["bare"]
    is_literal = match["quote"] or match["sign"] == "="
    is_password = "pass" in match["name"].lower() and not value.lower().rstrip(",)").endswith("password")
    is_random = any(map(str.isdigit, value)) or (match["name"].isupper() and match["sign"] == "=")
    if len(value) < _VALUE_CHARACTERS_MIN or _CODE.match(value) or not (is_random or (is_literal and is_password)):
        return match[0]
    return f"{match['name']}{match['sign']}{match['quote'] or ''}{SECRET}"
