"""Selects guesses: the next best messages, for the budget that the matches leave. From the indexes alone. Pure.

No score tells that "lilies or a pothos?" needs "my cat chews leaves", but the model that reads both can. So guesses have an order, and
no threshold. Each comes with the messages without which it could mislead: an answer with its request, and both with a correction.

The answer to a message that may not be guessed is not guessed either. Guesses that do not fit are not listed in
`omitted`.
"""

from collections.abc import Collection, Iterable, Iterator
from typing import Final

import numpy as np

from engram.projections.primary.replies import NO_ROW
from engram.recall.context.selection.actions import mark_guessed_calls
from engram.recall.context.selection.exchanges import find_short_question
from engram.recall.index.session import IS_QUESTION, MENTIONS_TIME, STARTS_EPISODE
from engram.recall.ranking.candidates import RankedCandidates, SelectedRow
from engram.recall.ranking.dedup import is_log_entry_like
from engram.recall.ranking.rank import Booleans, Floats, Numbers, select_distinct_rows, top_k_positions
from engram.recall.ranking.relevance_score import compute_speaker_penalties
from engram.recall.ranking.similarity_baseline import compute_redundancy
from engram.recall.ranking.timeline import DOCUMENT_TERMS, Timeline

SUBSTANCE_TERMS: Final = 10
"""A message with fewer terms is a worse guess: "syrup how" says nothing by itself."""

TYPICALITY_WEIGHT: Final = 10.0
"""A message like most others is near every question, and tells the model little."""

EPISODE_WEIGHT: Final = 4.0
"""Of the nearness of the episode's nearest message: a fact is often said in passing, near the words that lead to it."""

NOTED_GAIN: Final = 3.0
"""A model has found something in the message that is worth remembering."""

REDUNDANCY_WEIGHT: Final = 12.0
REDUNDANCY_NEIGHBOURS: Final = 10
LEADING_ROWS: Final = 256
"""The best so many rows are compared with the user's others: a subject that keeps returning must not push out what was said only once."""

LONG_HISTORY_ROWS: Final = 1_500
"""Below this, that comparison takes as long as all else about guesses, and loses more needed messages than it finds."""

ROWS_MAX: Final = 4_096
"""Of a larger scope, only the rows with the best scores are considered."""

APPOINTMENTS_MAX: Final = 12
"""For "What do I have today?", so many of the user's latest messages that name a time come first."""

SPEAKER_TOKENS: Final = 3
DATE_TOKENS: Final = 8
"""Low estimates of a memory's prefix. Consecutive messages share one date."""

LINE_TOKENS_MIN: Final = 8
LINE_TERMS_MAX: Final = 40
"""Before its text is read, a guess is taken to cost a token for each of its first so many terms."""

CORRECTION_TERMS_MAX: Final = 8
"""Corrections are short, and have no other mark in the index: they seldom share a word with what they correct."""

CORRECTIONS_MAX: Final = 2
"""A correction may be corrected, too."""

USER_CHARACTERS: Final = 1_200
ANSWER_CHARACTERS: Final = 400


def add_neighbours(leads: Iterable[SelectedRow], timeline: Timeline, is_eligible: Booleans) -> list[SelectedRow]:
    """Return guesses or long answers, each followed by its request and by the user's next messages that may correct it."""
    frame = timeline.frame
    may_correct = is_eligible & (timeline.term_counts <= CORRECTION_TERMS_MAX) & (frame.flags & IS_QUESTION == 0)
    rows: list[SelectedRow] = []
    for lead in leads:
        rows.append(lead)
        request: int | None = frame.requests.item(lead.row)
        if request == lead.row:
            request = find_short_question(lead.row, timeline)
        if request is not None and request != NO_ROW:
            characters_max = USER_CHARACTERS if lead.characters_max else ANSWER_CHARACTERS
            rows.append(SelectedRow(request, "guess", lead.row, characters_max))
        later = lead.row
        for _ in range(CORRECTIONS_MAX):
            later = frame.follow_ups.item(later)
            if later == NO_ROW or not may_correct[later] or is_log_entry_like(frame, later, lead.row):
                break
            rows.append(SelectedRow(later, "guess", lead.row, USER_CHARACTERS))
    return rows


def rank_guesses(
    candidates: RankedCandidates, is_eligible: Booleans, tokens: int, *, looks_ahead: bool, shows_private: bool
) -> Iterator[SelectedRow]:
    """Yield enough guesses to fill `tokens`, the best first."""
    if tokens < LINE_TOKENS_MIN or not is_eligible.any():
        return
    frame, terms = candidates.timeline.frame, candidates.timeline.term_counts
    rows = _take_considered(candidates, np.flatnonzero(is_eligible))
    values = np.zeros(len(terms))
    values[rows] = _score_rows(candidates, rows, terms[rows])
    if looks_ahead:
        values[_find_appointments(candidates.timeline, rows)] += np.ptp(values)
    values[frame.is_action] -= np.ptp(values)
    if not shows_private:  # admission withholds them: they take nobody's room, and are still reported if all fits
        values[frame.private_rows] = values.min() - 1
    best, _ = select_distinct_rows(values, frame, candidates.shapes, tokens // LINE_TOKENS_MIN, rows)
    count = np.count_nonzero(_estimate_costs(best, terms, frame.flags).cumsum() < tokens) + 1
    fits = candidates.fits.compute(best[:count]).tolist()
    for row, fit in zip(best[:count].tolist(), fits, strict=True):
        characters_max = USER_CHARACTERS if row == frame.requests.item(row) else ANSWER_CHARACTERS
        yield SelectedRow(row, "guess", None, characters_max, fit)


def score_guesses(candidates: RankedCandidates, rows: Numbers) -> Floats:
    """Return for each row of the scope how good a guess it is. Those that are not among `rows` are the worst."""
    terms = candidates.timeline.term_counts
    rows = _take_considered(candidates, rows)
    values = np.full(len(terms), -np.inf)
    values[rows] = _score_rows(candidates, rows, terms[rows])
    return values


def _take_considered(candidates: RankedCandidates, rows: Numbers) -> Numbers:
    if len(rows) <= ROWS_MAX:
        return rows
    return np.sort(rows[top_k_positions(candidates.scope.scores[rows], ROWS_MAX)])


def _find_appointments(timeline: Timeline, rows: Numbers) -> Numbers:
    """Return the user's latest rows that name a time: "the plumber comes on Friday" shares no word with "today"."""
    frame = timeline.frame
    dated = rows[timeline.by_user[rows] & (frame.flags[rows] & MENTIONS_TIME != 0)]
    latest: Numbers = dated[np.argsort(frame.whens_ms[dated], kind="stable")[-APPOINTMENTS_MAX:]]
    return latest


def _estimate_costs(best: Numbers, terms: Floats, flags: Numbers) -> Floats:
    """Return a low estimate of the tokens that each of the `best` rows adds to those before it."""
    ranks = np.full(len(terms), len(best))
    ranks[best] = np.arange(len(best))
    continuing = best[flags[best] & STARTS_EPISODE == 0]
    shared_dates = np.bincount(np.maximum(ranks[continuing], ranks[continuing - 1]), minlength=len(best) + 1)[:-1]
    costs: Floats = np.minimum(terms[best], LINE_TERMS_MAX)
    costs += SPEAKER_TOKENS + DATE_TOKENS * (1 - shared_dates)
    return costs


def mark_eligible_rows(candidates: RankedCandidates, own_sessions: Collection[int]) -> Booleans:
    """Return which rows may be guessed for a query."""
    return mark_guessable_rows(candidates.timeline, candidates.conversation, own_sessions, candidates.scope.scores)


def mark_guessable_rows(
    timeline: Timeline, conversation: Collection[int], own_sessions: Collection[int], scores: Floats | None = None
) -> Booleans:
    """Return which rows may be guessed: the user's and the shared ones, but none of a tool, no pasted document, and few calls."""
    frame = timeline.frame
    is_eligible: Booleans = timeline.by_user | frame.by_assistant | frame.has_call
    is_eligible &= timeline.readable_mask(own_sessions)
    is_eligible[list(conversation)] = False
    is_eligible &= timeline.term_counts <= DOCUMENT_TERMS
    requests = frame.requests
    is_eligible &= is_eligible[requests] | (requests == NO_ROW)  # an answer may repeat its request
    if frame.has_actions:
        is_eligible &= ~frame.is_action | mark_guessed_calls(timeline, is_eligible, scores)
    return is_eligible


def _score_rows(candidates: RankedCandidates, rows: Numbers, terms: Floats) -> Floats:
    fits, frame = candidates.fits, candidates.timeline.frame
    episodes, nearest = frame.episodes[rows], np.full(len(frame.episode_lengths), -1.0)
    np.maximum.at(nearest, episodes, fits.nearness[rows])
    scores: Floats = (
        fits.compute(rows)
        - compute_speaker_penalties(candidates.scope, candidates.query, rows)
        + np.log1p(np.minimum(terms, SUBSTANCE_TERMS))
        + EPISODE_WEIGHT * nearest[episodes]
        - TYPICALITY_WEIGHT * fits.typicality[rows]
    )
    if candidates.scope.keyed is not None:
        scores += NOTED_GAIN * candidates.scope.keyed.has_keys(rows)
    if candidates.baseline is not None and len(rows) >= LONG_HISTORY_ROWS:
        leading = np.sort(top_k_positions(scores, LEADING_ROWS))
        redundancy = compute_redundancy(candidates.baseline, candidates.timeline, rows[leading], REDUNDANCY_NEIGHBOURS)
        scores[leading] += REDUNDANCY_WEIGHT * (1 - redundancy)  # a gain, so that they stay ahead of the others
    return scores
