"""Ranks long answers, to be shown whole: a passage of a draft, a plan or a script is of little use. From the indexes alone. Pure."""

import re
from typing import Final

import numpy as np

from engram.projections.primary.replies import NO_ROW
from engram.recall.context.selection.relevance import PER_LOG_MESSAGES, SUBJECT_FIT
from engram.recall.ranking.candidates import RankedCandidates, SelectedRow
from engram.recall.ranking.rank import Booleans, top_k_positions
from engram.recall.ranking.relevance_score import CONFIDENT_FIT
from engram.recall.ranking.timeline import Timeline

TERMS_MIN: Final = 25
"""An answer with fewer terms is not long."""

RANKED_ROWS: Final = 64
ANSWERS_MAX: Final = 8
"""The long answers that one context shows whole."""

LOOKUP_ANSWERS_MAX: Final = 2
"""A bare question asks for a fact, which the user's own messages have: "How many classes do I attend?"."""

MATCH_BONUS: Final = 0.5
"""A match comes before the best long answer even if it fits worse by this much."""

LATER_ROWS: Final = 4
LATER_DISCOUNT: Final = 1.0
"""A revision matches no question, so the long answers within so many rows inherit an answer's value, less this."""

REVISION_REQUEST_TERMS_MAX: Final = 20
REVISION_LENGTH_SHARE: Final = 0.5
REVISION_GAIN: Final = 0.1
"""One that follows a short order, and is not much shorter, comes before the answer that it revises."""

_LOOKUP: Final = re.compile(
    r"""(?! (?:can|could|would)\ you     # not "Can you send the plan?"
          | .*\bagain\b                  # nor "What was the plan again?"
        )
        (?>[^.!?\n]|\.(?!\ ))*+ \?\s*+   # one sentence, which is a question""",
    re.IGNORECASE | re.VERBOSE,
)


def rank_long_answers(candidates: RankedCandidates, is_eligible: Booleans) -> list[SelectedRow]:
    """Return the long answers that fit, or whose requests do, the best first.

    Their fits are on the scale of the matches, with which they compete for room. For a bare question they are 0.
    """
    timeline = candidates.timeline
    is_long = is_eligible & timeline.frame.by_assistant & (timeline.term_counts >= TERMS_MIN)
    fits = _find_fitting_answers(candidates, is_long) if is_long.any() else {}
    if not fits:
        return []
    # Shared words count once more: the vector of a long text is an average.
    word_scores = np.broadcast_to(candidates.scope.lifts["lexical"], len(is_long))
    values = _add_revisions({row: fit + word_scores.item(row) for row, fit in fits.items()}, timeline, is_long)
    best = sorted(values, key=lambda row: (values[row], row), reverse=True)[:ANSWERS_MAX]
    if _LOOKUP.fullmatch(candidates.query.text) and not candidates.is_about_assistant:
        return [SelectedRow(row, "guess", fit=0.0) for row in best[:LOOKUP_ANSWERS_MAX]]
    best_fit = max(fits.values()) - MATCH_BONUS
    return [SelectedRow(row, "guess", fit=best_fit + values[row] - values[best[0]]) for row in best]


def _find_fitting_answers(candidates: RankedCandidates, is_long: Booleans) -> dict[int, float]:
    """Return the better fit of an answer and its request, by the rows of those that have enough."""
    rows = np.flatnonzero(is_long)[top_k_positions(candidates.scope.scores[is_long], RANKED_ROWS)]
    requests = candidates.timeline.frame.requests[rows]
    request_fits = candidates.fits.compute(np.where(requests == NO_ROW, rows, requests))
    fits = np.maximum(candidates.fits.compute(rows), request_fits)
    fit_min = min(SUBJECT_FIT + PER_LOG_MESSAGES * np.log1p(is_long.sum()), CONFIDENT_FIT)
    return {row: fit for row, fit in zip(rows.tolist(), fits.tolist(), strict=True) if fit >= fit_min}


def _add_revisions(own_values: dict[int, float], timeline: Timeline, is_long: Booleans) -> dict[int, float]:
    """Return the values by row, with those that later answers inherit."""
    values = dict(own_values)
    episodes = timeline.frame.episodes
    for row in sorted(own_values, key=own_values.__getitem__)[-ANSWERS_MAX:]:
        for later in range(row + 1, min(row + 1 + LATER_ROWS, len(is_long))):
            if is_long[later] and episodes[later] == episodes[row]:
                change = REVISION_GAIN if is_revision(later, row, timeline) else -LATER_DISCOUNT
                inherited = own_values[row] + change
                values[later] = max(values.get(later, inherited), inherited)
    return values


def is_revision(later: int, row: int, timeline: Timeline) -> bool:
    """Return whether a `later` answer may be a new version of the one at `row`."""
    terms = timeline.term_counts
    request = timeline.frame.requests.item(later)
    is_order = terms[request] <= REVISION_REQUEST_TERMS_MAX and not timeline.is_question(request)
    return bool(is_order and terms[later] >= REVISION_LENGTH_SHARE * terms[row])
