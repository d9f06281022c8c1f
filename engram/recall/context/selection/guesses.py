"""Guesses: the next best messages, for the budget that the matches leave. Pure.

No score tells that "lilies or a pothos?" needs "my cat chews leaves", but the model that reads both can. So the fit only orders them.
"""

from collections.abc import Collection
from typing import Final

import numpy as np

from engram.recall.index.session import HAS_INSTRUCTION
from engram.recall.ranking.candidates import RankedCandidates, SelectedRow
from engram.recall.ranking.dedup import deduplicate
from engram.recall.ranking.rank import top_k_positions
from engram.recall.ranking.relevance_score import compute_speaker_penalties
from engram.recall.ranking.timeline import DATE_TERMS
from engram.recall.text.term_weights import FULL_WEIGHT

SUBSTANCE_TERMS: Final = 10
ROWS_MAX: Final = 4_096
LINE_TOKENS: Final = 8
TERMS_MAX: Final = 40


def select_guesses(candidates: RankedCandidates, own_sessions: Collection[int], tokens: int) -> list[SelectedRow]:
    """Return enough rows to fill `tokens`, the best first."""
    if tokens < LINE_TOKENS:
        return []
    scope, frame = candidates.scope, candidates.timeline.frame
    is_eligible = (candidates.by_user | frame.by_assistant) & candidates.timeline.session_mask(own_sessions)
    is_eligible &= frame.flags & HAS_INSTRUCTION == 0
    is_eligible[list(candidates.conversation)] = False
    rows = np.flatnonzero(is_eligible)
    if len(rows) > ROWS_MAX:
        rows = np.sort(rows[top_k_positions(scope.scores[rows], ROWS_MAX)])
    terms = np.clip(frame.lengths / FULL_WEIGHT - DATE_TERMS, 0, TERMS_MAX)
    values = np.log1p(np.minimum(terms, SUBSTANCE_TERMS))
    values[rows] += candidates.compute_fits(rows) - compute_speaker_penalties(scope, candidates.query, rows)
    order = rows[top_k_positions(values[rows], len(rows))]
    best = deduplicate(values, frame, frame.shapes, order, tokens // LINE_TOKENS, rows).positions
    chosen = best[: np.searchsorted(np.cumsum(LINE_TOKENS + terms[best]), tokens) + 1].tolist()
    return [SelectedRow(row, "guess", None, 1_200 if candidates.by_user[row] else 400) for row in chosen]
