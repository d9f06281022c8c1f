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


def trace_branch(last: str | None, parents: Mapping[str, str | None], chronological: Sequence[str]) -> MessageBranch:
    """Return the branch that ends with `last`.

    `parents` has the parent of each message, and `chronological` lists the messages by time, as far as that is known.
    The root is None, or the parent of the first message.
    """
    root = parents[chronological[0]] if chronological else None
    gap_predecessors: Mapping[str, str] | None = None
    names: dict[str, None] = {}
    gaps = 0
    while last is not None and last not in names:
        if last in parents:
            names[last] = None
            last = parents[last]
            continue
        if last == root:
            break
        gap_predecessors = (
            _find_gap_predecessors(parents, chronological) if gap_predecessors is None else gap_predecessors
        )
        last = gap_predecessors.get(last)
        gaps += last is not None
    return MessageBranch([*reversed(names)], gaps)


def _find_gap_predecessors(parents: Mapping[str, str | None], chronological: Sequence[str]) -> Mapping[str, str]:
    """Return, for each missing parent, the message just before its first child."""
    predecessors: dict[str, str] = {}
    for before, name in pairwise(chronological):
        parent = parents[name]
        if parent is not None and parent not in parents:
            predecessors.setdefault(parent, before)
    return predecessors
