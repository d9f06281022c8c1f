"""Parsers for the values of settings: each takes a text, and raises ValueError with what is wrong, without the value."""

import difflib
import re
from collections.abc import Callable, Mapping
from ipaddress import IPv6Address
from pathlib import Path
from typing import Final, Literal
from urllib.parse import urlsplit

from engram.util.addresses import PORT_MAX, Address, parse_address

LogLevel = Literal["critical", "error", "warning", "info", "debug"]

FRONTENDS_MAX: Final = 64
KEY_CHARACTERS_MIN: Final = 32

HOST_NAME: Final = re.compile(r"[a-z0-9_]([a-z0-9_.-]*[a-z0-9_])?")

KEY_PLACEHOLDERS: Final = (
    (re.compile(r"(^|\s)#"), "it has a comment in it: put that on a line of its own"),
    (
        re.compile(r"\$\{\w+[}:]|\$\(\w+[\s)]|^(\$\w+|\$[({].*|`.*`|%\w+%|\{\{.*\}\})$"),
        "it is a variable or a command that nothing has expanded: give the key itself",
    ),
    (
        re.compile(r"^<.*>$|a-text-of-32-characters-or-more"),  # the sample in the .env.example of earlier releases
        "it is a sample, which others know: `openssl rand -hex 32` makes a key",
    ),
)
"""Patterns of texts that land in a key's place by mistake and that anyone can guess, each with its error message."""

WEB_PORTS: Final = {"http": 80, "https": 443}
"""Schemes of web pages, and their default ports, which origins leave out."""


def parse_text(value: str) -> str:
    """Parse any text."""
    return value


def parse_model_name(value: str) -> str | None:
    """Parse the name of a model or its folder; `off` is none."""
    return None if value.lower() == "off" else value


EXPECTED_PATH_MESSAGE: Final = "it takes a folder or file of this system, as in /var/lib/engram"


def parse_path(value: str) -> Path:
    """Parse a file or folder."""
    if "://" in value:
        raise ValueError(EXPECTED_PATH_MESSAGE)
    return Path(value)


def parse_jwks_location(value: str) -> Path | str:
    """Parse a file, or the https address of one."""
    return url_parser("https")(value) if "://" in value else Path(value)


LANCE_SCHEMES: Final = (
    "file", "file+uring", "file-object-store", "memory", "shared-memory",
    "s3", "s3+ddb", "gs", "az", "abfss", "oss", "cos", "goosefs", "hf",
)  # fmt: skip
"""Schemes that LanceDB opens. LanceDB Cloud (db://) needs a key that there is no setting for."""


def parse_lance_uri(value: str) -> str:
    """Parse a folder, or an address that LanceDB knows how to open."""
    scheme, mark, _ = value.partition("://")
    if mark and scheme not in LANCE_SCHEMES:
        raise ValueError(
            f"its scheme is {scheme!r}; it takes a folder, or an address with one of {', '.join(LANCE_SCHEMES)}"
        )
    return value


def integer_parser(low: int, high: int) -> Callable[[str], int]:
    """Return a parser for integers from `low` to `high`."""

    def parse(value: str) -> int:
        message = f"it takes an integer from {low} to {high}"
        digits = value.removeprefix("-")
        if not (digits.isascii() and digits.isdigit()) or not low <= int(value) <= high:
            raise ValueError(message)
        return int(value)

    return parse


def parse_frontend_count(value: str) -> int | None:
    """Parse a number of processes, or `auto`, which is None."""
    if value.lower() == "auto":
        return None
    try:
        return integer_parser(0, FRONTENDS_MAX)(value)
    except ValueError:
        raise ValueError(f"it takes `auto` or an integer from 0 to {FRONTENDS_MAX}") from None


def parse_hour(value: str) -> int | None:
    """Parse an hour of the day, or `off`, which is None."""
    if value.lower() == "off":
        return None
    try:
        return integer_parser(0, 23)(value)
    except ValueError:
        raise ValueError("it takes `off` or an hour from 0 to 23") from None


def choice_parser[T](options: Mapping[str, T]) -> Callable[[str], T]:
    """Return a parser for the names of `options`."""

    def parse(value: str) -> T:
        if value.lower() not in options:
            hint = difflib.get_close_matches(value.lower(), options, n=1)
            raise ValueError(f"it takes {', '.join(options)}" + (f"; did you mean {hint[0]}?" if hint else ""))
        return options[value.lower()]

    return parse


def one_of_parser(*options: str) -> Callable[[str], str]:
    """Return a parser for these names."""
    return choice_parser({option: option for option in options})


def parse_bind_address(value: str) -> Address:
    """Parse `host:port`."""
    return parse_address(value)


def parse_peer_address(value: str) -> Address:
    """Parse `host:port`, where others reach something."""
    return parse_address(value, port_min=1)


def parse_peers(value: str) -> dict[int, Address]:
    """Parse a list of `id:host:port`, separated by commas."""
    addresses: dict[int, Address] = {}
    for item in filter(None, map(str.strip, value.split(","))):
        identifier, _, address_text = item.partition(":")
        try:
            node_id = integer_parser(1, 2**63 - 1)(identifier)
            addresses[node_id], is_duplicate = parse_peer_address(address_text), node_id in addresses
        except ValueError:
            raise ValueError(f"it takes id:host:port,...; {item!r} is not that") from None
        if is_duplicate:
            raise ValueError(f"it names node {node_id} twice")
    if len(set(addresses.values())) < len(addresses):
        raise ValueError("it names one address for two nodes")
    return addresses


def is_visible_ascii(value: str) -> bool:
    """Return whether a text has visible ASCII characters alone."""
    return value.isascii() and all("!" <= character <= "~" for character in value)


def parse_header_value(value: str) -> str:
    """Parse the value of an HTTP header. Checked here: aiohttp's own error would print the secret."""
    if not is_visible_ascii(value):
        raise ValueError("it takes visible ASCII characters only, without spaces")
    return value


def url_parser(*schemes: str) -> Callable[[str], str]:
    """Return a parser for addresses with one of `schemes`, with a port or without."""
    starts = " or ".join(f"{scheme}://" for scheme in schemes)
    message = f"it takes an address that starts with {starts}, with a port, if any, of up to {PORT_MAX}"

    def parse(value: str) -> str:
        try:
            parts = urlsplit(value)
            is_valid = parts.scheme in schemes and parts.hostname and parts.port != 0 and is_visible_ascii(value)
        except ValueError:
            raise ValueError(message) from None  # its own message may contain a part of the value
        if not is_valid:
            raise ValueError(message)
        return value

    return parse


def parse_redis_url(value: str) -> str:
    """Parse the address of a Redis server; the driver would use another database if the one in it is no number."""
    address = url_parser("redis", "rediss")(value)
    database = urlsplit(address).path.removeprefix("/")
    if database and not (database.isascii() and database.isdigit()):
        raise ValueError("its path must be the number of a database, as in redis://localhost:6379/0")
    return address


def comma_list_parser(parse: Callable[[str], str]) -> Callable[[str], frozenset[str]]:
    """Return a parser for lists of what `parse` takes, separated by commas."""
    return lambda value: frozenset(parse(item) for item in map(str.strip, value.split(",")) if item)


def parse_sent_kinds(value: str) -> frozenset[str]:
    """Parse the kinds of memory that an embedding server gets."""
    kinds = comma_list_parser(one_of_parser("messages", "files", "notes"))(value)
    if "messages" not in kinds:
        raise ValueError("it must name messages, as in messages,files; to send none, choose another EMBEDDER")
    return kinds


def parse_host(value: str) -> str:
    """Parse the name or address of a machine, and return it as a URL's `hostname` has it."""
    message = f"it takes names of hosts, with commas between, without scheme and port; {value!r} is not one"
    bare = value[1:-1] if value.startswith("[") and value.endswith("]") else value
    if ":" in bare:
        try:
            return str(IPv6Address(bare))
        except ValueError:
            raise ValueError(message) from None
    try:
        name = bare.lower().removesuffix(".").encode("idna").decode()  # as browsers send a name like bücher.example
    except UnicodeError:
        raise ValueError(message) from None
    if not HOST_NAME.fullmatch(name):
        raise ValueError(message)
    return name


def parse_host_and_port(value: str) -> str:
    """Parse a host, or one with a port."""
    if value.count(":") == 1 or "]:" in value:
        address = parse_address(value, port_min=1)
        return str(Address(parse_host(address.host), address.port))
    return parse_host(value)


def parse_origin(value: str) -> str:
    """Parse scheme, host and port of a page, and return them as a browser sends them in `Origin`."""
    message = f"it takes origins of pages, with commas between, as in https://app.example.com; {value!r} is not one"
    try:
        parts = urlsplit(value)
        port, name = parts.port, parse_host(parts.hostname or "")
    except ValueError:
        raise ValueError(message) from None
    if parts.scheme not in WEB_PORTS or parts.path.strip("/") or parts.query or parts.fragment or "@" in parts.netloc:
        raise ValueError(message)
    address = Address(name, port or WEB_PORTS[parts.scheme])
    return f"{parts.scheme}://{str(address).removesuffix(f':{WEB_PORTS[parts.scheme]}')}"


def parse_api_key(value: str) -> str:
    """Parse a key that is too long to be guessed."""
    if len(value) < KEY_CHARACTERS_MIN or not value.isascii() or not value.isprintable():
        raise ValueError(f"it takes {KEY_CHARACTERS_MIN} characters of ASCII or more, as `openssl rand -hex 32` makes")
    check_not_placeholder(value)
    return value


def check_not_placeholder(key: str) -> None:
    """Raise ValueError if the text of a key is a comment, an unexpanded variable or a sample."""
    for pattern, message in KEY_PLACEHOLDERS:
        if pattern.search(key):
            raise ValueError(message)


def parse_umask(value: str) -> int:
    """Parse the mode bits that new files do not get."""
    if not re.fullmatch("0{0,2}[0-7]{1,2}", value):
        raise ValueError("it takes an octal number from 000 to 077: the node itself must read and write its files")
    return int(value, 8)


LOG_LEVELS: Mapping[str, LogLevel] = {
    "off": "critical",
    "critical": "critical",
    "error": "error",
    "warn": "warning",
    "warning": "warning",
    "info": "info",
    "debug": "debug",
    "trace": "debug",
}


def parse_log_level(value: str) -> LogLevel:
    """Parse a level, or directives as RUST_LOG has them: in `info,engram=debug,hyper=warn` ours is debug."""
    levels: dict[str, str] = {}
    for directive in value.lower().split(","):
        target, _, level = directive.strip().rpartition("=")
        levels[target] = level
    level = levels.get("engram", levels.get("", ""))
    if level not in LOG_LEVELS:
        raise ValueError(f"it takes {', '.join(LOG_LEVELS)}")
    return LOG_LEVELS[level]
