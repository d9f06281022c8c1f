"""Removes private parts and secrets from a text. Pure; every pattern takes linear time."""

import re
from typing import Final

SECRET: Final = "[secret]"  # noqa: S105 - what stands in its place

_PRIVATE_TAG: Final = re.compile(r"<(/?)private>", re.IGNORECASE)
_ADDED_TAG: Final = re.compile(r"<(/?)(?:engram-memory|system-reminder)>", re.IGNORECASE)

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
    r"(?P<quote>\\?[\"'`])?",
    re.IGNORECASE,
)
_QUOTED_VALUE: Final = re.compile(r"(\\?[\"'`])(?:(?!\1)\\?[^\r\n])*+")
_BARE_VALUE: Final = re.compile(r"[^\s\"'`\\]*+")
_CODE: Final = re.compile(r"[$<{\[%=]|[A-Za-z_][\w.]*+[(\[]|[\d_.,]{1,5}[,;)]*+$")
"""The beginning of a value that is a variable, a placeholder, a call or a small number."""

_VALUE_CHARACTERS_MIN: Final = 6
_JUDGED_CHARACTERS: Final = 100
"""Only the beginning of a value decides, so that a line of many names takes linear time."""


def redact(text: str) -> str:
    """Return `text` without `<private>` parts and the blocks that hosts and hooks add, and with `[secret]` in place of secrets.

    Secrets are recognized by their form or by the name before them, so some are missed.
    """
    text, _unclosed = _remove_blocks(text, _PRIVATE_TAG)
    text = "".join(_remove_blocks(text, _ADDED_TAG))  # hosts close their blocks: an open tag is only mentioned
    text = _KNOWN_KEY.sub(SECRET, _PRIVATE_KEY.sub(SECRET, text))
    text = _AUTHORIZATION.sub(rf"\1{SECRET}", _URL_PASSWORD.sub(rf"\1{SECRET}", text))
    return _redact_assignments(text)


def has_private_part(text: str) -> bool:
    """Return whether `text` has a `<private>` tag."""
    return any(not tag[1] for tag in _PRIVATE_TAG.finditer(text))


def _remove_blocks(text: str, tags: re.Pattern[str]) -> tuple[str, str]:
    """Return the text without its blocks, which may be nested; and apart from it the last block, if that is not closed."""
    kept: list[str] = []
    start = depth = 0
    for tag in tags.finditer(text):
        if not tag[1]:
            if depth == 0:
                kept.append(text[start : tag.start()])
                start = tag.start()
            depth += 1
        elif depth:
            depth -= 1
            start = start if depth else tag.end()
    return ("".join(kept), text[start:]) if depth else ("".join(kept) + text[start:], "")


def _redact_assignments(text: str) -> str:
    """Replace the values that are secrets. One that stays is searched, too: `token = log_in(password="…")`."""
    kept: list[str] = []
    end = 0
    for assignment in _ASSIGNMENT.finditer(text):
        start = assignment.end()
        if start > end and _is_secret(
            assignment, text[start : _find_value_end(assignment, start + _JUDGED_CHARACTERS)]
        ):
            kept += [text[end:start], SECRET]
            end = _find_value_end(assignment, len(text))
    return "".join(kept) + text[end:]


def _find_value_end(assignment: re.Match[str], limit: int) -> int:
    if assignment["quote"]:
        value = _QUOTED_VALUE.match(assignment.string, assignment.start("quote"), limit)
    else:
        value = _BARE_VALUE.match(assignment.string, assignment.end(), limit)
    assert value is not None, "a value may be empty"
    return value.end()


def _is_secret(assignment: re.Match[str], value: str) -> bool:
    """Return False for what looks like code or prose: `token = next_token`, `password: str`, "the token is expired"."""
    name, is_setting = assignment["name"], assignment["sign"] == "="
    if len(value) < _VALUE_CHARACTERS_MIN or _CODE.match(value):
        return False
    if any(map(str.isdigit, value)) or (is_setting and name.isupper() and not value.startswith(("/", "~"))):
        return True
    is_literal = is_setting or bool(assignment["quote"])
    return is_literal and "pass" in name.lower() and not value.lower().rstrip(",)").endswith("password")
