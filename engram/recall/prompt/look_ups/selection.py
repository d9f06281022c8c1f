"""Selects the messages of a look-up from the indexes, before any text is read. Pure."""

from collections.abc import Collection, Container, Iterable, Sequence
from dataclasses import dataclass, field
from datetime import tzinfo
from itertools import islice
from typing import Final

import numpy as np
from msgspec.structs import replace

from engram.projections.primary.rows import MessageKey
from engram.recall.context.selection.exchanges import select_partners
from engram.recall.context.selection.guess_ranking import (
    SUBSTANCE_TERMS,
    USER_CHARACTERS,
    add_neighbours,
    mark_eligible_rows,
    rank_guesses,
)
from engram.recall.context.selection.memory_selection import READ_TERMS_MAX
from engram.recall.context.selection.relevance import find_relevant_matches
from engram.recall.index.session import IS_PRIVATE, IS_UNREADABLE, OFF_THE_RECORD
from engram.recall.prompt.look_ups.arguments import LookUp
from engram.recall.ranking.candidates import Candidate, RankedCandidates, RecallReason, SelectedRow, Selection
from engram.recall.ranking.rank import Booleans, Numbers, top_k_positions
from engram.recall.ranking.relevance_score import compute_shared_rarity, compute_speaker_penalties
from engram.recall.ranking.timeline import Timeline
from engram.recall.text.query_cues import identify_speaker
from engram.util.time_zones import find_day_end_ms, find_day_start_ms

RANKED_MAX: Final = 1_000
"""A query has at most so many matches."""

GUESS_TOKENS: Final = 8_000
"""Guesses follow the matches, enough for a few results."""

NEIGHBOURS: Final = (0, 1, -1, 2)
"""A message is read with these, in the order in which they get room."""

GOLDEN_RATIO: Final = (1 + 5**0.5) / 2


@dataclass
class Ranking:
    """All messages that a look-up finds: the matches, and then any guesses. An offset is a position in it."""

    match_count: int = 0
    positions: dict[MessageKey, int] = field(default_factory=dict)
    """Of those that are read."""
    shown: dict[MessageKey, int] = field(default_factory=dict)
    """Of the matches that the model has."""
    end: int = 0
    """The position from which on none is read."""
    has_speaker: bool = True

    def count_unread(self, written: Container[MessageKey]) -> int:
        """Return how many matches follow `end`, less those that the model has, or gets beside another."""
        known = {*self.shown.values(), *(position for key, position in self.positions.items() if key in written)}
        unread = range(self.end, self.match_count)
        return len(unread) - sum(position in unread for position in known)


@dataclass
class SearchSelector:
    """Selects the messages of a search or a list, and records their `ranking`."""

    look_up: LookUp
    own_sessions: Collection[int]
    shown: Collection[MessageKey]
    ignored: Collection[MessageKey]
    """Neither shown nor counted."""
    with_exact: Collection[MessageKey]
    time_zone: tzinfo
    count: int
    has_guesses: bool
    shows_private: bool
    ranking: Ranking = field(default_factory=Ranking)

    def select(self, candidates: RankedCandidates) -> Selection[SelectedRow]:
        """Return the rows to read."""
        timeline = candidates.timeline
        hidden = IS_UNREADABLE | OFF_THE_RECORD | (0 if self.shows_private else IS_PRIVATE)
        is_visible = timeline.session_mask(self.own_sessions) & (timeline.frame.exchange_flags & hidden == 0)
        is_visible &= ~_mark(timeline, self.ignored)
        by_speaker = is_visible & self._mark_speaker(timeline)
        rows, match_count = self._rank(candidates, by_speaker & self._mark_filtered(timeline))
        is_shown = _mark(timeline, self.shown)[rows]
        unseen = np.flatnonzero(~is_shown)
        unseen = unseen[unseen >= self.look_up.offset]
        read_count = 1 + int(timeline.term_counts[rows[unseen[: self.count]]].cumsum().searchsorted(READ_TERMS_MAX))
        read = unseen[:read_count]
        matches = rows[read[read < match_count]].tolist()
        selection = _propose(matches, rows[read[read >= match_count]].tolist(), timeline, is_visible)
        proposed = np.flatnonzero(np.isin(rows, [each.row for each in selection.flatten()]))
        self.ranking = Ranking(
            match_count=match_count,
            positions=_locate(rows, proposed, timeline),
            shown=_locate(rows, np.flatnonzero(is_shown[:match_count]), timeline),
            end=int(next(islice(unseen, read_count, None), len(rows))),
            has_speaker=bool(by_speaker.any()),
        )
        return selection

    def _mark_speaker(self, timeline: Timeline) -> Booleans:
        frame = timeline.frame
        match self.look_up.speaker or ("user" if self.look_up.is_list else ""):
            case "":
                return np.ones_like(timeline.by_user)
            case "user":
                return timeline.by_user
            case "assistant":
                return frame.by_assistant | frame.has_call
            case "tool":
                return frame.has_call | ~(timeline.by_user | frame.by_assistant)
            case name:
                return timeline.speaker_mask(identify_speaker(name, "", "user"))

    def _mark_filtered(self, timeline: Timeline) -> Booleans:
        look_up = self.look_up
        marked = _mark(timeline, self.with_exact) if look_up.exact else np.ones_like(timeline.by_user)
        if look_up.since:
            marked &= timeline.frame.whens_ms >= find_day_start_ms(look_up.since, self.time_zone)
        if look_up.until:
            marked &= timeline.frame.whens_ms < find_day_end_ms(look_up.until, self.time_zone)
        return marked

    def _rank(self, candidates: RankedCandidates, is_eligible: Booleans) -> tuple[Numbers, int]:
        """Return the rows in their order, and how many of them match. Repeats stay, since a total needs them."""
        rows = np.flatnonzero(is_eligible)
        if not (self.look_up.query and len(rows)):
            oldest_first = rows[candidates.timeline.frame.whens_ms[rows].argsort(kind="stable")]
            if self.look_up.is_overview:
                return _spread(oldest_first, candidates.timeline), len(rows)
            return oldest_first if self.look_up.since else oldest_first[::-1], len(rows)
        scope, query = candidates.scope, candidates.query
        if not self.look_up.exact:
            rows = rows[top_k_positions(scope.scores[rows], RANKED_MAX)]
        fits = candidates.fits.compute(rows)
        if self.look_up.speaker in {"", "user"}:
            fits -= compute_speaker_penalties(scope, query, rows)
        order = np.argsort(-fits, kind="stable")
        if self.look_up.exact:
            return rows[order], len(rows)
        columns = rows, fits, np.zeros(len(rows), np.bool_), compute_shared_rarity(scope, query)[rows]
        ranked = list(map(Candidate, *(column[order].tolist() for column in columns)))
        found = find_relevant_matches(candidates._replace(ranked=ranked), is_personal=True)
        matches = list(dict.fromkeys(match.row for match in found))
        may_guess = is_eligible & mark_eligible_rows(candidates, self.own_sessions)
        may_guess[matches] = False
        tokens = GUESS_TOKENS if self.has_guesses and may_guess.any() else 0
        guesses = rank_guesses(candidates, may_guess, tokens, looks_ahead=False, shows_private=True)
        return np.array([*matches, *(guess.row for guess in guesses)], np.intp), len(matches)


def select_around(candidates: RankedCandidates, key: MessageKey) -> Selection[SelectedRow]:
    """Return the row of a message, and its neighbours."""
    timeline = candidates.timeline
    rows = [
        row + distance
        for row in timeline.find_rows([key])
        for distance in NEIGHBOURS
        if row + distance in timeline.find_session_rows(row)
    ]
    return _propose(rows, (), timeline, timeline.by_user)


def _spread(rows: Numbers, timeline: Timeline) -> Numbers:
    """Order rows so that the first of them, however many, lie evenly among all. Those that say little come last."""
    is_short = timeline.term_counts[rows] < SUBSTANCE_TERMS
    spread: Numbers = rows[np.lexsort((np.arange(len(rows)) * GOLDEN_RATIO % 1, is_short))]
    return spread


def _locate(rows: Numbers, positions: Numbers, timeline: Timeline) -> dict[MessageKey, int]:
    return {timeline.find_key(rows.item(position)): position for position in positions.tolist()}


def _mark(timeline: Timeline, keys: Iterable[MessageKey]) -> Booleans:
    marked = np.zeros_like(timeline.by_user)
    marked[timeline.find_rows(keys)] = True
    return marked


def _propose(
    matches: Sequence[int], guesses: Sequence[int], timeline: Timeline, may_correct: Booleans
) -> Selection[SelectedRow]:
    """Return the rows with those that they need. None has a fit, for which admission would show its secrets."""

    def lead(rows: Sequence[int], reason: RecallReason) -> list[SelectedRow]:
        return [SelectedRow(row, reason, None, USER_CHARACTERS) for row in rows]

    selection = Selection(
        matches=add_neighbours(lead(matches, "match"), timeline, may_correct),
        guesses=add_neighbours(lead(guesses, "guess"), timeline, may_correct),
        partners=select_partners(lead([*matches, *guesses], "match"), timeline),
    )
    # Without an anchor these are never shown. They tell admission that "4821" is a PIN.
    replies = {each.row for each in selection.flatten() if timeline.term_count(each.row) <= SUBSTANCE_TERMS}
    questions = [row for row in map(timeline.find_preceding_question, sorted(replies)) if row is not None]
    selection = selection._replace(partners=[*selection.partners, *lead(questions, "request")])
    return selection.refill(replace(each, fit=0.0) for each in selection.flatten())
