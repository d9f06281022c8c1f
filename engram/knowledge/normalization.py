"""Which names are the same. Pure.

A name is itself: only its spelling in Unicode, its white space and its case are ignored. Names are never merged because they look alike.
"""

import unicodedata
from typing import Final

USER: Final = "user"
"""How the user is called in answers; in statements, the user is the empty subject."""

ONE_AT_A_TIME: Final = frozenset(
    {"lives in", "works at", "works as", "named", "age", "birthday", "married to", "email", "phone", "address"}
)
"""Relations that have one object at a time where a statement does not say whether it replaces earlier ones."""


def name_key(name: str) -> str:
    """Return what equal names have in common."""
    plain = name.lower() if name.isascii() else unicodedata.normalize("NFC", name).casefold()
    return " ".join(plain.split())


def relation_key(relation: str) -> str:
    """Return what equal relations have in common: `lives_in` and `Lives in` are one."""
    return name_key(relation.replace("_", " ").replace("-", " "))


def subject_of(name: str) -> str:
    """Return the subject of a statement: empty if it is the user, whom clients also call `user`, as answers do."""
    return "" if name_key(name) == USER else name


def replaces_by_default(relation: str) -> bool:
    """Return whether a statement with this relation ends earlier ones if it does not say so itself."""
    return relation_key(relation) in ONE_AT_A_TIME
