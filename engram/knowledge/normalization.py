"""Normalizes names and relations for comparison. Pure.

Only Unicode form, white space and case are ignored. Names are never merged because they are similar.
"""

import unicodedata
from typing import Final

USER_NAME: Final = "user"
"""The name of the user in responses; in statements, the user is the empty subject."""

SINGLE_VALUED_RELATIONS: Final = frozenset(
    {"lives in", "works at", "works as", "named", "age", "birthday", "married to", "email", "phone", "address"}
)
"""Relations that have one object at a time unless a statement sets `replaces` itself."""


def normalize_name(name: str) -> str:
    """Return the comparison key of a name."""
    plain = name.lower() if name.isascii() else unicodedata.normalize("NFC", name).casefold()
    return " ".join(plain.split())


def normalize_relation(relation: str) -> str:
    """Return the comparison key of a relation: `lives_in` and `Lives in` have the same."""
    return normalize_name(relation.replace("_", " ").replace("-", " "))


def normalize_subject(name: str) -> str:
    """Return the stored subject for a name: empty for the user, whom clients may call `user`, as responses do."""
    return "" if normalize_name(name) == USER_NAME else name


def replaces_by_default(relation: str) -> bool:
    """Return whether a statement with this relation replaces earlier ones unless it specifies otherwise."""
    return normalize_relation(relation) in SINGLE_VALUED_RELATIONS
