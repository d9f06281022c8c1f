"""Normalizes names and relations for comparison. Pure.

Only Unicode form, white space and case are ignored. Names are never merged because they are similar.
"""

import unicodedata
from typing import Final

USER: Final = "user"
"""The name of the user in responses; in statements, the user is the empty subject."""

ONE_AT_A_TIME: Final = frozenset(
    {"lives in", "works at", "works as", "named", "age", "birthday", "married to", "email", "phone", "address"}
)
"""Relations that have one object at a time unless a statement sets `replaces` itself."""


def name_key(name: str) -> str:
    """Return the comparison key of a name."""
    plain = name.lower() if name.isascii() else unicodedata.normalize("NFC", name).casefold()
    return " ".join(plain.split())


def relation_key(relation: str) -> str:
    """Return the comparison key of a relation: `lives_in` and `Lives in` have the same."""
    return name_key(relation.replace("_", " ").replace("-", " "))


def subject_of(name: str) -> str:
    """Return the stored subject for a name: empty for the user, whom clients may call `user`, as responses do."""
    return "" if name_key(name) == USER else name


def replaces_by_default(relation: str) -> bool:
    """Return whether a statement with this relation replaces earlier ones unless it specifies otherwise."""
    return relation_key(relation) in ONE_AT_A_TIME
