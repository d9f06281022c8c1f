"""Finds the branch of a conversation that its user saw last. Regenerated answers and edited questions create new branches.

Every message names its parent. If the parent is missing from the export, the branch continues with the last message before the gap.
"""

from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple


class MessageBranch(NamedTuple):
    """Names of messages, from the first to the last."""

    names: Sequence[str]
    gaps: int
    """Number of gaps, where messages are missing from the export."""


def branch_to(last: str | None, parents: Mapping[str, str | None], said: Sequence[str]) -> MessageBranch:
    """Return the branch that ends with `last`.

    `parents` has the parent of each message, and `chronological` lists the messages by time, as far as that is known.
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
    """Return, for each missing parent, the message just before its first child."""
    found: dict[str, str] = {}
    for before, name in pairwise(said):
        parent = parents[name]
        if parent is not None and parent not in parents:
            found.setdefault(parent, before)
    return found
