"""Parsers for the values of command-line arguments. Each raises ArgumentTypeError with the reason if its text is invalid."""

import argparse
import re
from pathlib import Path
from typing import get_args
from urllib.parse import urlsplit
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from engram.errors import RequestError
from engram.events import Right
from engram.limits import check_namespace
from engram.session_ids import namespace_session_id
from engram.util.addresses import PORT_MAX, parse_address


def parse_text(value: str) -> str:
    """Refuse an empty argument: it would mean the current folder, the default tenant, or every user."""
    if not value:
        raise argparse.ArgumentTypeError("it is empty; is a variable of the shell not set?")
    return value


def parse_rights(value: str) -> list[str]:
    """Parse a comma-separated list of rights."""
    rights = value.split(",")
    unknown = [right for right in rights if right not in get_args(Right)]
    if unknown:
        raise argparse.ArgumentTypeError(
            f"{unknown[0]!r} is not a right: expected a comma-separated list of {', '.join(get_args(Right))}"
        )
    return rights


def parse_node_url(value: str) -> str:
    """Parse the URL of a node, and return it without a trailing slash."""
    url = value if "://" in value else f"http://{value}"
    try:
        parts = urlsplit(url)
        is_valid = parts.scheme in {"http", "https"} and parts.hostname and parts.port != 0
    except ValueError:
        is_valid = False
    if not is_valid:
        raise argparse.ArgumentTypeError(f"{value!r} is not the address of a node, as in http://127.0.0.1:3000")
    return url.rstrip("/")


def parse_time_zone(value: str) -> str:
    """Return the name of a time zone, if the system knows it."""
    try:
        ZoneInfo(value)
    except ZoneInfoNotFoundError, ValueError, OSError:
        raise argparse.ArgumentTypeError(f"{value!r} is not a known time zone, such as Europe/Berlin") from None
    return value


def parse_encoding(value: str) -> str:
    """Return the name of a text encoding, if Python knows it."""
    try:
        "a".encode(value)
    except LookupError, ValueError:
        raise argparse.ArgumentTypeError(f"{value!r} is not a known encoding, such as windows-1251") from None
    return value


def parse_header(value: str) -> tuple[str, str]:
    """Parse `Name: value`. The error does not quote it, as it may be a secret."""
    match = re.fullmatch(r"([-!#$%&'*+.^_`|~0-9A-Za-z]+): *([!-~][ -~]*)", value)
    if match is None:
        raise argparse.ArgumentTypeError("expected a name, a colon and a value in printable ASCII, as in 'X-Cell: a'")
    return match[1], match[2].rstrip()


def parse_namespace(value: str) -> str:
    """Parse the dot-separated labels of a namespace, and return the id of the session that stores its documents."""
    try:
        return namespace_session_id(check_namespace(value.split(".")))
    except RequestError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def parse_host_port(value: str) -> str:
    """Return host and port in their normal form."""
    try:
        return str(parse_address(value, port_min=1))
    except ValueError as error:
        raise argparse.ArgumentTypeError(f"{value!r} is not a valid address: {error}") from None


def parse_port(value: str) -> int:
    """Return a port, 0 for any."""
    if not value.isdecimal() or int(value) > PORT_MAX:
        raise argparse.ArgumentTypeError(f"{value!r} is not a port, 0 to {PORT_MAX}")
    return int(value)


def parse_duration_s(value: str) -> int:
    """Return the seconds of a whole number with a unit."""
    match = re.fullmatch(r"([0-9]{1,6})([smhd])", value)
    if match is None or not int(match[1]):
        raise argparse.ArgumentTypeError(
            f"{value!r} is not a duration: expected a whole number from 1 to 999999 and s, m, h or d, as in 30m"
        )
    return int(match[1]) * {"s": 1, "m": 60, "h": 3600, "d": 86400}[match[2]]


def parse_index_or_zero(value: str) -> int:
    """Return a log index, or 0, which is before the first entry."""
    return 0 if value == "0" else parse_positive_int(value)


def parse_positive_ints(value: str) -> list[int]:
    """Parse comma-separated positive integers, and return them sorted and without duplicates."""
    return sorted({parse_positive_int(each.strip()) for each in value.split(",")})


def parse_token_hours(value: str) -> int:
    """Return the lifetime of a token, in hours."""
    from engram.api.auth.tokens import TOKEN_TTL_S_MAX  # noqa: PLC0415 - cryptography takes long to import

    if not value.isdecimal() or not 1 <= int(value) <= TOKEN_TTL_S_MAX // 3600:
        raise argparse.ArgumentTypeError(f"{value!r} is not a number of hours from 1 to {TOKEN_TTL_S_MAX // 3600}")
    return int(value)


def parse_validity_days(value: str) -> int:
    """Return the lifetime of a certificate or key, in days."""
    from engram.tls.nodes import AUTHORITY_DAYS  # noqa: PLC0415 - cryptography takes long to import

    if not value.isdecimal() or not 1 <= int(value) <= AUTHORITY_DAYS:
        raise argparse.ArgumentTypeError(f"{value!r} is not a number of days from 1 to {AUTHORITY_DAYS}")
    return int(value)


def parse_limit(value: str) -> int | None:
    """Return a limit; None: no limit."""
    if value == "none":
        return None
    if not value.isdecimal():
        raise argparse.ArgumentTypeError(f"{value!r} is neither a whole number nor 'none'")
    return int(value)


def parse_positive_int(value: str) -> int:
    """Parse a log index, or another positive integer."""
    if not value.isdecimal() or int(value) < 1:
        raise argparse.ArgumentTypeError(f"{value!r} is not a whole number of 1 or more")
    return int(value)


def parse_path(value: str) -> Path:
    """Parse the path of a file or folder. `-` (a standard stream) is not accepted."""
    if parse_text(value) == "-":
        raise argparse.ArgumentTypeError("'-' (standard input or output) cannot be used here: name a path")
    return Path(value).absolute() if Path(value) == Path("-") else Path(value)


def parse_folder(value: str) -> str:
    """Check the path of a folder, and return it unchanged, for use as a setting."""
    parse_path(value)
    return value
