"""Finds the branch of a conversation that its user saw last. Regenerated answers and edited questions make new branches.

Every message names its parent. Where that is missing in the export, the branch continues with the message that was said before the
gap.
"""

from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple


class MessageBranch(NamedTuple):
    """Names of messages, from the first to the last."""

    names: Sequence[str]
    gaps: int
    """Number of places where messages between two of them are missing."""


def branch_to(last: str | None, parents: Mapping[str, str | None], said: Sequence[str]) -> MessageBranch:
    """Return the branch that ends with `last`.

    `parents` has the parent of each message, and `said` the messages in the order in which they were said, as far as that is known.
    The root is None, or the parent of the first message.
    """
    root = parents[said[0]] if said else None
    before: Mapping[str, str] | None = None
    names: dict[str, None] = {}
    gaps = 0
    while last is not None and last not in names:
        if last in parents:
            names[last] = None
            last = parents[last]
            continue
        if last == root:
            break
        before = _before_gaps(parents, said) if before is None else before
        last = before.get(last)
        gaps += last is not None
    return MessageBranch([*reversed(names)], gaps)


def _before_gaps(parents: Mapping[str, str | None], said: Sequence[str]) -> Mapping[str, str]:
    """Return, by missing parent, the message that was said just before the first child of that parent."""
    found: dict[str, str] = {}
    for before, name in pairwise(said):
        parent = parents[name]
        if parent is not None and parent not in parents:
            found.setdefault(parent, before)
    return found
