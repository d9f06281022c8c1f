"""Selects all that a user has said in other chats, if that is little. From the indexes alone. Pure."""

import sys
from functools import partial
from typing import Final

import numpy as np
from msgspec.structs import replace

from engram.recall.context.selection.actions import GUESSED_CALLS_MAX
from engram.recall.context.selection.exchanges import select_partners
from engram.recall.context.selection.guess_ranking import SPEAKER_TOKENS, add_neighbours
from engram.recall.ranking.candidates import SelectedRow, Selection
from engram.recall.ranking.scope_rows import Booleans
from engram.recall.ranking.timeline import Timeline

UNLIMITED: Final = sys.maxsize


def add_small_memory(
    selection: Selection[SelectedRow], timeline: Timeline, is_eligible: Booleans, tokens_max: int
) -> Selection[SelectedRow]:
    """Add all rows that may be guessed, uncut; none if they cannot fit."""
    if (timeline.frame.is_action & timeline.frame.has_call).sum() > GUESSED_CALLS_MAX:
        is_eligible = is_eligible & ~timeline.frame.is_action  # the question has chosen among them
    if (timeline.term_counts[is_eligible] + SPEAKER_TOKENS).sum() > tokens_max:
        return selection
    leads = [SelectedRow(row, "guess", None, UNLIMITED) for row in np.flatnonzero(is_eligible).tolist()]
    guesses = add_neighbours(leads, timeline, is_eligible)
    detach = partial(replace, characters_max=UNLIMITED, fit=0.0)
    return selection._replace(
        small_memory=list(map(detach, guesses)),
        small_memory_partners=list(map(detach, select_partners(guesses, timeline))),
    )
