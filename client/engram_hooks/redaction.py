"""Removes private parts and secrets from a text. Pure; every pattern takes linear time.

A `<private>` that is not closed reaches to the end of the text. Webhook URLs and `Authorization` values count as
secrets. Besides what docs/rules.md#redaction lists, this misses the later words of an unquoted password, and a value
that does not look random if its name only says "key".
"""

import re
from typing import Final

from engram_hooks.named_secrets import find_named_secrets, is_placeholder

SECRET: Final = "[secret]"  # noqa: S105 - what stands in its place

_PRIVATE_TAG: Final = re.compile(r"<(/?)private>", re.IGNORECASE)
_ADDED_TAG: Final = re.compile(r"<(/?)(?:engram-memory|system-reminder)>", re.IGNORECASE)

_KNOWN_KEY: Final = re.compile(
    r"(?<![\w-])(?:"
    r"(?:sk-|[sr]k_(?:live|test)_|whsec_|gh[pousr]_|github_pat_|glpat-|xox[abeprs]-|xapp-|hf_|npm_|pypi-|gsk_|xai-|dop_v1_|shpat_"
    r"|AIza|GOCSPX-|ya29\.|hvs\.|AGE-SECRET-KEY-|egk_|dckr_pat_|lin_api_|sntry[su]_|glsa_|ATATT|tskey-|sbp_)(?=[\w-]{0,60}[0-9A-Z])[\w-]{20,}+"
    r"|(?:AKIA|ASIA)[0-9A-Z]{16}(?![\w+/])"
    r"|(?:eyJ[\w-]{8,}+|SG)\.[\w-]{8,}+\.[\w-]{8,}+"
    r")",
    re.ASCII,
)

_PASSWORD_OPTIONS: Final = {
    "mysql": " -p", "mariadb": " -p", "sshpass": " -p", "mongo": " -p", " login": " -p", "sqlcmd": " -P", "mosquitto_": " -P",
    "ldap": " -w", "redis-cli": " -a", "curl": " -u",
}  # fmt: skip
"""A part of a command, and its option that takes a password."""

_COMMAND_CHARACTERS_MAX: Final = 300


def redact(text: str) -> str:
    """Return `text` without `<private>` parts and the blocks that hosts and hooks add, and with `[secret]` in place of secrets.

    Secrets are recognized by their form or by the name before them, so some are missed.
    """
    text = _redact_options(_redact_headers(_redact_urls(_KNOWN_KEY.sub(SECRET, redact_blocks(text)))))
    kept: list[str] = []
    position = 0
    for start, end in find_named_secrets(text):
        kept += [text[position:start], SECRET]
        position = end
    return "".join(kept) + text[position:]


def redact_blocks(text: str) -> str:
    """Do the part of `redact` that can span many lines, and so must come before a text is cut."""
    text, _unclosed = _remove_blocks(text, _PRIVATE_TAG)
    text = "".join(_remove_blocks(text, _ADDED_TAG))  # hosts close their blocks: an open tag is only mentioned
    if "PRIVATE KEY" not in text:
        return text
    return re.sub(
        r"-----BEGIN [A-Z ]{0,20}PRIVATE KEY[A-Z ]{0,10}-----(?>[^-]++|-(?!----END ))*+(?:-----END [A-Z ]{0,40}-----)?",
        SECRET,
        text,
    )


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


# Each of these looks for a plain word first: compiling all patterns would take a tenth of a hook's time.


def _redact_urls(text: str) -> str:
    if "://" not in text:
        return text
    text = re.sub(r"(://[^\s:/@]{0,200}+:)([^\s/\"]{1,200})(?=@)", _replace_value, text)
    text = re.sub(r"(://)([0-9a-f]{32,64}+)(?=@)", _replace_value, text)
    return re.sub(
        r"(hooks\.slack\.com/services/|discord(?:app)?\.com/api/webhooks/|api\.telegram\.org/bot)([\w/:-]{20,}+)",
        _replace_value,
        text,
    )


def _redact_headers(text: str) -> str:
    lowered = text.lower()
    if "bearer " not in lowered and "authorization" not in lowered:
        return text
    return re.sub(
        r"(?i)(Bearer (?=[\w.~+/-]{0,60}\d)|Authorization[\"']?: ?[\"']?(?:Basic|Token|Bot|ApiKey) )([\w.~+/=-]{12,}+)",
        _replace_value,
        text,
    )


def _redact_options(text: str) -> str:
    """Replace the values of short options, which take a password only in certain programs: `-p` is mostly a port."""
    if not any(program in text for program in _PASSWORD_OPTIONS):
        return text
    return re.sub(
        r"( (?:-[pPaw] ?|(?:-u ?|--user[ =])[\"']?[^\s:]{1,100}+:)[\"']?)"
        r"((?<=')[^'\n]{1,200}+|(?<=\")[^\"\n]{1,200}+|[^\s\"'`-][^\s\"'`]{0,200}+)",
        _replace_option,
        text,
    )


def _replace_option(match: re.Match[str]) -> str:
    before = match.string[max(match.start() - _COMMAND_CHARACTERS_MAX, 0) : match.start()].replace("\\\n", " ")
    command = re.split(r"[\n|;&]| ssh ", before)[-1]
    option = match[1].strip("\"'").replace("--user", "-u")
    is_password = any(program in command and option.startswith(each) for program, each in _PASSWORD_OPTIONS.items())
    is_database = option == " -p " and ("mysql" in command or "mariadb" in command)  # they ask for the password then
    is_port = re.fullmatch(r"[\d.:]++", match[2])  # `docker run --name mongo -p 27017:27017`
    return _replace_value(match) if is_password and not is_database and not is_port else match[0]


def _replace_value(match: re.Match[str]) -> str:
    return match[0] if is_placeholder(match[2]) else match[1] + SECRET
