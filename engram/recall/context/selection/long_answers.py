"""Ranks long answers, to be shown whole: a passage of a draft, a plan or a script is of little use. From the indexes alone. Pure.

## Long answers

With `broad` and `full`, up to eight long answers are shown whole if they or their requests match well. Each comes with its request, and
with the long answers of the next two exchanges, which may be revisions. With `broad` they add at most 2 000 tokens, unless the first is
longer. A bare question gets two at most, in unused room. A request with `long_term_top_k`, `similarity_threshold` or `turns` gets none.
"""

import re
from typing import Final

import numpy as np

from engram.recall.context.selection.relevance import CONFIDENT_FIT, PER_LOG_MESSAGES, SUBJECT_FIT
from engram.recall.ranking.candidates import RankedCandidates, SelectedRow
from engram.recall.ranking.rank import Booleans, top_k_positions

TERMS_MIN: Final = 25
RANKED_ROWS: Final = 64
ANSWERS_MAX: Final = 8
LATER_ROWS: Final = 4
MATCH_BONUS: Final = 0.5
REVISION_REQUEST_TERMS_MAX, REVISION_LENGTH_SHARE, REVISION_GAIN, LATER_DISCOUNT = 20, 0.5, 0.1, 1.0
"""A revision matches no question, so the next answers inherit an answer's value. After a short order, one of some length comes first."""

_LOOKUP = re.compile(r"(?i)(?!(?:can|could|would) you|.*\bagain\b)(?:[^.!?\n]|\.(?! ))*+\?\s*+")
"""A bare question asks for a fact, which the user's own messages have: "How many classes do I attend?". It gets two answers, after all matches."""


def rank_long_answers(candidates: RankedCandidates, is_eligible: Booleans) -> list[SelectedRow]:
    """Return the long answers that fit, or whose requests do, the best first. Each has the fit that a match needs to come before it."""
    frame, scope, compute_fits = candidates.timeline.frame, candidates.scope, candidates.fits.compute
    is_long = is_eligible & frame.by_assistant & ((terms := candidates.timeline.term_counts) >= TERMS_MIN)
    if not is_long.any():
        return []
    rows = np.flatnonzero(is_long)[top_k_positions(scope.scores[is_long], RANKED_ROWS)]
    fits = np.maximum(compute_fits(rows), compute_fits(np.where(frame.requests[rows] < 0, rows, frame.requests[rows])))
    fit_min = min(SUBJECT_FIT + PER_LOG_MESSAGES * np.log1p(is_long.sum()), CONFIDENT_FIT)
    words = np.broadcast_to(scope.lifts["lexical"], len(is_long))  # count once more: a long text's vector is an average
    own = {row: fit + words.item(row) for row, fit in zip(rows.tolist(), fits.tolist(), strict=True) if fit >= fit_min}
    values = dict(own)
    for row in sorted(own, key=own.__getitem__)[-ANSWERS_MAX:]:
        for later in (each for each in range(row + 1, row + 1 + LATER_ROWS) if each < len(is_long) and is_long[each]):
            request = frame.requests.item(later)
            is_order = terms[request] <= REVISION_REQUEST_TERMS_MAX and not candidates.timeline.is_question(request)
            is_revision = is_order and terms[later] >= REVISION_LENGTH_SHARE * terms[row]
            if frame.episodes[later] == frame.episodes[row]:
                inherited = own[row] + (REVISION_GAIN if is_revision else -LATER_DISCOUNT)
                values[later] = max(values.get(later, inherited), inherited)
    best = sorted(values, key=lambda row: (values[row], row), reverse=True)[:ANSWERS_MAX]
    if _LOOKUP.fullmatch(candidates.query.text) and not candidates.is_about_assistant:
        return [SelectedRow(row, "guess", fit=0.0) for row in best[:2]]
    return [
        SelectedRow(row, "guess", fit=fits.max().item() - MATCH_BONUS + values[row] - values[best[0]]) for row in best
    ]
