"""Memories as whole turns: a prompt with its final answer, for work in which the answers hold the knowledge. Pure."""

from typing import NamedTuple


class TurnOptions(NamedTuple):
    """How turns are chosen."""

    count_max: int
    is_strict: bool
