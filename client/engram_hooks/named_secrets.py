"""Finds the secrets that have a name before them: in an assignment, an option, a label or a sentence. Pure; takes linear time.

The name says how much doubt a value gets. A password can be any word, a token has digits or is set in the environment, and what is only
called a key must look random, because caches and tables have keys, too.
"""

import re
from collections.abc import Iterator
from functools import lru_cache
from itertools import pairwise
from typing import Final, Literal, NamedTuple

_PASSWORD_ENDINGS: Final = (
    "password", "passwd", "passphrase", "passcode", "passwort", "kennwort", "passe", "contraseña", "senha", "пароль", "密码", "パスワード",
)  # fmt: skip
_PASSWORD_WORDS: Final = frozenset({"pass", "pwd", "pw", "psk", "storepass", "keypass", "requirepass"})
_TOKEN_ENDINGS: Final = ("secret", "token", "apikey", "secretkey", "accesskey")
_KEY_WORDS: Final = frozenset(
    {"key", "keys", "auth", "authorization", "credential", "credentials", "creds", "salt", "pepper", "sig", "signature", "cookie",
     "session", "sessionid", "sid", "pat"}
)  # fmt: skip
_KEY_PURPOSES: Final = frozenset(
    {"api", "access", "account", "private", "secret", "signing", "encryption", "master", "license", "auth"}
)
_PROPERTIES: Final = frozenset(
    {"id", "ids", "name", "file", "path", "dir", "url", "uri", "endpoint", "arn", "ref", "hash", "digest", "fingerprint", "type", "prefix",
     "header", "field", "pattern", "regex", "algorithm", "version", "public", "publishable"}
)  # fmt: skip
"""A name with one of these is about a secret, and holds none: `TOKEN_URL`."""

_NO_VALUES: Final = frozenset(
    {"none", "null", "nil", "true", "false", "undefined", "required", "optional", "string", "str", "text", "bytes", "varchar", "hidden",
     "redacted", "empty", "unset", "missing", "invalid", "incorrect", "expired", "example", "placeholder", "todo", "password", "pass",
     "secret", "token"}
)  # fmt: skip

_KEYWORDS: Final = (
    "pass", "pw", "psk", "secret", "token", "key", "auth", "cred", "salt", "pepper", "sig", "cookie", "session", "sid", "pat", "identified",
    "kennwort", "contraseña", "senha", "пароль", "密码", "パスワード",
)  # fmt: skip
"""Every name of a secret has one of these."""

_NAME_CHARACTERS_MAX: Final = 60
_CACHED_NAMES_MAX: Final = 256
_JUDGED_CHARACTERS: Final = 100
"""Only the beginning of a value decides, so that a line of many names takes linear time."""

_PASSWORD_CHARACTERS_MIN: Final = 4
_TOKEN_CHARACTERS_MIN: Final = 6
_RANDOM_CHARACTERS_MIN: Final = 12
_RANDOM_CHANGES_MIN: Final = 4
_RANDOM_CHANGE_SHARE: Final = 0.25

_Kind = Literal["password", "token", "key"]


class _Candidate(NamedTuple):
    name: str
    sign: str
    """What stands between the name and the value."""
    quote: str
    value: str
    following: str
    """The rest of the line, or its beginning."""


def find_named_secrets(text: str) -> Iterator[tuple[int, int]]:
    """Yield the start and end of each secret, in order. A value that stays is searched, too: `token = log_in(password="…")`."""
    end = 0
    for name_end in _find_name_ends(text):
        if name_end <= end:
            continue
        name = re.split(r"[^\w.-]", text[max(name_end - _NAME_CHARACTERS_MAX, 0) : name_end])[-1]
        is_file = text.endswith("/", 0, name_end - len(name)) and text.startswith(" ", name_end)
        if not is_file and (kind := _classify_name(name)) and (link := _match_link(text, name_end)):
            start, quote = link.end(), link["quote"] or ""
            stop = _find_value_end(text, start, quote, start + _JUDGED_CHARACTERS)
            following = text[stop : stop + _JUDGED_CHARACTERS].partition("\n")[0]
            if _is_secret(kind, _Candidate(name, link["sign"], quote, text[start:stop], following)):
                end = _find_value_end(text, start, quote, len(text))
                yield start, end


def is_placeholder(value: str) -> bool:
    """Return whether a value stands for a secret: `$TOKEN`, `<password>`, `your-key-here`, `****`, or the name of a variable."""
    if re.match(r"\$[{(]|\$[A-Za-z_:]++\d?[,;)]?$|[<{\[]|%[\w(]++[%)]|%s$|#\{|(?:~|\.{1,2})/|/[a-z]++/|\w++://", value):
        return True
    words = _split_words(value)
    if len(set(value)) == 1 or any(mark in value.lower() for mark in ("xxxx", "***", "...", "…")):
        return True
    if not re.fullmatch(r"[A-Za-z_. -]++", value) or not words:
        return False
    is_variable = len(words) > 1 and value.isidentifier() and _classify_name(value) is not None
    return (
        is_variable or value.lower() in _NO_VALUES or words[0] in {"your", "replace", "insert"} or words[-1] == "here"
    )


def _find_name_ends(text: str) -> list[int]:
    """Return where the names end that have a keyword. `str.find` is many times faster than a pattern with alternatives."""
    lowered = text.replace("İ", "I").lower()  # the only letter whose lower case is longer
    starts = set()
    for keyword in _KEYWORDS:
        position = lowered.find(keyword)
        while position >= 0:
            starts.add(position + len(keyword))
            position = lowered.find(keyword, position + 1)
    if not starts:
        return []
    rest = re.compile(r"[A-Za-z0-9_-]{0,40}+")
    return sorted({match.end() for start in starts if (match := rest.match(text, start))})


def _match_link(text: str, position: int) -> re.Match[str] | None:
    """Match what leads from a name to its value."""
    return re.compile(
        r"(?P<sign>\\?[\"'`]?\]?\*{0,2}(?:: ?(?:str|string|String))?[ \t]{0,20}+(?::=|=>|\?=|[:=：|])\*{0,2}[ \t]{0,20}+"  # noqa: RUF001
        r"|\"?,?\s{1,30}+\"?value\"?[:=] ?|>|\((?=[\"'])|[\"'], (?=[\"'])"
        r"|(?: [\w'.-]{1,30}+){0,5}?(?: (?:is|was|ist|est|es|to|BY|by)(?: now)?:? |: )| ?[是は] ?|[ \t]{1,20}+)"
        r"(?P<quote>\\?[\"'`]|\*\*)?"
    ).match(text, position)


def _find_value_end(text: str, start: int, quote: str, limit: int) -> int:
    if quote:
        value = re.compile(r"(\\?[\"'`]|\*\*)(?>(?!\1)\\?[^\r\n])*+").match(text, start - len(quote), limit)
    else:
        value = re.compile(r"(?>(?!</|[&;][\w ]{1,30}+=|[.,;)]{1,3}+(?:\s|$))[^\s\"'`\\])*+").match(text, start, limit)
    assert value is not None, "a value may be empty"
    return value.end()


def _split_words(name: str) -> list[str]:
    return [
        word.lower() for word in re.findall(r"[A-Z]++(?![a-z])|[A-Z]+(?=[A-Z][a-z])|[A-Z]?[^\W\d_A-Z]++", name[:100])
    ]


@lru_cache(_CACHED_NAMES_MAX)
def _classify_name(name: str) -> _Kind | None:
    words = _split_words(name.rpartition(".")[2])
    if not words or words[-1] in _PROPERTIES or not {"public", "publishable", "idempotency"}.isdisjoint(words):
        return None
    if words[-1].endswith(_PASSWORD_ENDINGS) or words[-1] in _PASSWORD_WORDS or name == "IDENTIFIED":
        return "password"
    if words[-1].endswith(_TOKEN_ENDINGS) or any(a in _KEY_PURPOSES and b == "key" for a, b in pairwise(words[-2:])):
        return "token"
    endings = (*_PASSWORD_ENDINGS, *_TOKEN_ENDINGS)
    return (
        "key"
        if any(word in _KEY_WORDS or word in _PASSWORD_WORDS or word.endswith(endings) for word in words)
        else None
    )


def _is_secret(kind: _Kind, candidate: _Candidate) -> bool:
    """Return False for what looks like code or prose: `token = next_token`, `password: str`, "the token is expired"."""
    name, sign, quote, value, following = candidate
    is_open_tag = sign == ">" and not following.startswith("</")  # `<password>` alone is a placeholder
    if (
        len(value) < _PASSWORD_CHARACTERS_MIN
        or is_open_tag
        or is_placeholder(value)
        or (not quote and _is_expression(value))
    ):
        return False
    if _looks_random(value):
        return not sign.endswith(" to ") or kind != "key"
    if kind == "password":
        return _is_password(candidate)
    if kind == "key" or len(value) < _TOKEN_CHARACTERS_MIN or " " in value or not _is_assignment(candidate):
        return False
    if not quote and re.fullmatch(r"(?>[A-Z][a-z]++\d*+){2,}+", value) and ":" in sign:  # a type
        return False
    is_lexical = name.lower() == "token"  # parsers have tokens, too
    return (
        _has_digit(value) or (name.isupper() and sign == "=") or (bool(quote) and not is_lexical and name != "secret")
    )


def _is_password(candidate: _Candidate) -> bool:
    name, sign, quote, value, following = candidate
    is_unusual = " " not in value and (_has_digit(value) or bool(re.search(r"[!#$%&*@^]\w|\w[#$%&*@^]", value)))
    if not _is_assignment(candidate):
        is_sql = name in {"PASSWORD", "IDENTIFIED"} and quote == "'"
        is_said = quote in {'"', "'", "`"} and sign.endswith((" is ", " to ")) and value.isalpha() and value.islower()
        return is_sql or is_said or (is_unusual and len(value) > _TOKEN_CHARACTERS_MIN and not _is_term(value))
    if (
        name.lower() in {"pass", "pwd", "pw"} and not quote and sign != "="
    ):  # a test passes, and a shell prints its folder
        return is_unusual and not _is_term(value)
    if quote:
        return not re.search(r"(?i)pass(?:word|wort)\b", value) or is_unusual  # else a label or a message about one
    if sign == "=" or name.startswith("-"):
        is_prose = sign != "=" and re.match(r"(?:-|option|flag|argument)|\S++ [a-z']++ [a-z]", value + following)
        return is_unusual or not (is_prose or following.startswith((",", ")")))
    is_alone = not following.strip(" \r|") or following.lstrip().startswith(("#", "</"))
    is_type = bool(re.fullmatch(r"(?>[A-Z][a-z]++){2,}+|[a-z]++(?>_[a-z]++)++", value))
    return is_unusual or (is_alone and "=" not in sign and not is_type)


def _is_assignment(candidate: _Candidate) -> bool:
    """Return whether the value follows a sign or an option, not only a word of a sentence."""
    sign = candidate.sign
    if sign.isspace():
        return candidate.name.startswith("--") or (candidate.name.isupper() and "_" in candidate.name)
    if sign == "(":
        return candidate.name.rpartition(".")[2].startswith(("set", "with"))
    return not re.match(r" \w|[\"'], | ?[是は]", sign) or "value" in sign


def _is_expression(value: str) -> bool:
    """Return whether an unquoted value is a call, an attribute, an operator or a small number."""
    if re.match(r"[=>]|[&*!]?[A-Za-z_]\w*+(?>(?:\??\.|::|->)\w++)*+!?(?:[(\[]|<[A-Z\w]\w*+[>,])|[\d_.,]{1,5}$", value):
        return not _looks_random(re.split(r"[(\[<]", value)[0])
    return bool(re.fullmatch(r"[A-Za-z_]\w*+(?>(?:\??\.|::|->)[A-Za-z_]\w*+)++!?", value)) and not _looks_random(value)


def _is_term(value: str) -> bool:
    """Return whether a word with digits is a term of the trade, or a file: `SHA-256`, `argon2id`, `12-character`, `login2.py:40`."""
    return bool(
        re.match(
            r"(?i)(?:sha|aes|argon|pbkdf|base|utf|oauth|v)-?\d|[\d.]++-?[a-z]*+$|[\d/:-]++$|[\w/-]++\.[a-z]{1,4}\b",
            value,
        )
    )


def _has_digit(value: str) -> bool:
    return any(map(str.isdigit, value))


def _looks_random(value: str) -> bool:
    """Return whether letters and digits, or small letters and capitals, alternate more than they do in names."""
    if len(value) < _RANDOM_CHARACTERS_MIN or " " in value:
        return False
    if re.fullmatch(r"(?i)[0-9a-f]{8}-?[0-9a-f-]{12,}+", value):
        return True
    changes = len(re.findall(r"[A-Za-z](?=\d)|\d(?=[A-Za-z])|[a-z](?=[A-Z](?![a-z]{2}))|[A-Z]{2}(?=[a-z])", value))
    return changes >= _RANDOM_CHANGES_MIN and changes >= _RANDOM_CHANGE_SHARE * min(
        len(value), 2 * _RANDOM_CHARACTERS_MIN
    )
