"""Finds the sender and the recipient of a message, by the usual names of their columns or fields."""

import re
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from engram.errors import CorruptionError
from engram.import_export.import_choices import ColumnUse
from engram.import_export.importers.owners import id_to_string
from engram.import_export.importers.speakers import ROLE_BY_LOG_SPEAKER, normalize

ID_KIND: Final = "id"
MESSAGE_KIND: Final = "message"
"""The id of a message is an address, too: a reply to that message goes to its writer."""

_PREFIXES: Final = {"sender": "sender from author", "recipient": "recipient to receiver"}
_SUFFIXES: Final = {
    ID_KIND: ("id", "userid"),
    "email": ("email", "address"),
    "phone": ("number", "phone", "phonenumber"),
    "any": ("", "user"),
}
_ANSWERED_MESSAGE: Final = (
    "inreplyto inreplytoid inresponseto replyto replytoid replytomessageid parentid parentmessageid"
)
ANSWERED_MESSAGE_FIELDS: Final = tuple(_ANSWERED_MESSAGE.split())

_USE_AND_KIND: Final = {
    **{
        prefix + suffix: (use, kind)
        for use, prefixes in _PREFIXES.items()
        for prefix in prefixes.split()
        for kind, suffixes in _SUFFIXES.items()
        for suffix in suffixes
    },
    **dict.fromkeys(("id", "messageid"), ("sender", MESSAGE_KIND)),
    **dict.fromkeys(ANSWERED_MESSAGE_FIELDS, ("recipient", MESSAGE_KIND)),
}
_KINDS: Final = (*_SUFFIXES, MESSAGE_KIND)
_NO_ADDRESSES: Final = frozenset({"", "all", *ROLE_BY_LOG_SPEAKER})
_ROUNDED_NUMBER: Final = re.compile(r"\d(?:[.,]\d+)?E\+\d\d")


class Address(NamedTuple):
    """How a message names somebody."""

    kind: str
    value: str
    column: str


def get_address_kind(name: str) -> str:
    """Return the kind of the senders or recipients in a column with this name; empty if it has neither."""
    return _USE_AND_KIND.get(normalize(name), ("", ""))[1]


def is_rounded(value: str) -> bool:
    """Return whether a spreadsheet has cut off the last digits of an id."""
    return _ROUNDED_NUMBER.fullmatch(value) is not None


def check_not_rounded(value: str, label: str) -> str:
    """Return an id, unless a spreadsheet has cut off its last digits."""
    if is_rounded(value):
        raise CorruptionError(
            f"the id {value!r} {label} was rounded by a spreadsheet, so different ids may look the same: "
            "import the file as it was exported"
        )
    return value


def find_addresses(fields: Mapping[str, Any], use: ColumnUse) -> list[Address]:
    """Return the addresses of a message's sender or recipient, the most exact first."""
    addresses = []
    for name, value in fields.items():
        column_use, kind = _USE_AND_KIND.get(normalize(name), ("", ""))
        if column_use == use:
            text = ",".join(filter(None, map(id_to_string, value if isinstance(value, list) else [value])))
            if text.strip().lower() not in _NO_ADDRESSES:
                addresses.append(Address(kind, text, name))
    return sorted(addresses, key=lambda address: _KINDS.index(address.kind))


def find_field(fields: Mapping[str, Any], name: str) -> str | None:
    """Return the key that is `name` in any spelling."""
    return name if name in fields else next((key for key in fields if normalize(key) == normalize(name)), None)
