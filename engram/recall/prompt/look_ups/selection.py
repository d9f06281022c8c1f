"""Selects the messages of a look-up from the indexes, before any text is read. Pure."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import tzinfo
from typing import Final, NamedTuple

import numpy as np
from msgspec.structs import replace

from engram.projections.primary.rows import MessageKey
from engram.recall.context.selection.exchanges import select_partners
from engram.recall.context.selection.guess_ranking import (
    SUBSTANCE_TERMS,
    USER_CHARACTERS,
    add_neighbours,
    mark_eligible_rows,
)
from engram.recall.context.selection.memory_selection import READ_TERMS_MAX
from engram.recall.index.session import IS_PRIVATE, IS_UNREADABLE, OFF_THE_RECORD
from engram.recall.prompt.look_ups.arguments import ANY_SPEAKER, LookUp
from engram.recall.ranking.candidates import RankedCandidates, RecallReason, SelectedRow, Selection
from engram.recall.ranking.rank import Booleans, Floats, Numbers, select_distinct_rows
from engram.recall.ranking.relevance_score import compute_shared_rarity, compute_speaker_penalties, mark_matching_rows
from engram.recall.ranking.timeline import Timeline
from engram.recall.text.query_cues import identify_speaker

COUNTED_MAX: Final = 5_000
COUNTED_TERMS_MAX: Final = 1_000_000
"""A match counts only once admission has read it. Beyond these, only a page is read, and the result has no count."""

PAGE_ROWS: Final = 200

NEWEST_MATCHES: Final = 3
"""So many follow the best match of a query, since one of them may replace all the others."""

GUESS_ROWS: Final = 60
"""More than a result has room for: the model may have some, and admission withholds others."""

NEIGHBOURS: Final = (1, -1, 2)
"""A message is read with its answer and with these, in the order in which they get room."""

GOLDEN_RATIO: Final = (1 + 5**0.5) / 2


class Window(NamedTuple):
    """The matches that are read, of too many. An offset is a position among all."""

    positions: Mapping[MessageKey, int]
    next_offset: int | None
    """None: it has the last match."""


class Outline(NamedTuple):
    """What the indexes tell of a look-up besides its rows."""

    window: Window | None = None
    """None: all matches are read."""
    with_words: Collection[MessageKey] = ()
    """The matches that share a word with the query, or whose notes match it."""
    has_speaker: bool = True
    """Whether the speaker has said anything."""


@dataclass
class SearchSelector:
    """Selects the messages of a search or a list."""

    look_up: LookUp
    own_sessions: Collection[int]
    ignored: Collection[MessageKey]
    """Neither shown nor counted."""
    with_exact: Collection[MessageKey]
    time_zone: tzinfo
    has_guesses: bool
    shows_private: bool
    outline: Outline = field(default_factory=Outline)
    """Set by `select`."""

    def select(self, candidates: RankedCandidates) -> Selection[SelectedRow]:
        """Return the rows to read, in the order of the pages."""
        timeline = candidates.timeline
        hidden = IS_UNREADABLE | OFF_THE_RECORD | (0 if self.shows_private else IS_PRIVATE)
        is_visible = timeline.readable_mask(self.own_sessions) & (timeline.frame.exchange_flags & hidden == 0)
        is_visible &= ~_mark(timeline, self.ignored)
        by_speaker = is_visible & self._mark_speaker(timeline)
        is_eligible = by_speaker & self._mark_filtered(timeline)
        rows = np.flatnonzero(is_eligible)
        matches = self._rank(candidates, rows) if self.look_up.query else self._order_by_time(timeline, rows)
        guesses = self._guess(candidates, is_eligible, matches)
        window = None
        if len(matches) > COUNTED_MAX or timeline.term_counts[matches].sum() > COUNTED_TERMS_MAX:
            matches, window = self._take_window(timeline, matches)
        with_words = _find_with_words(candidates, matches) if self.look_up.is_ranked else ()
        self.outline = Outline(window, with_words, has_speaker=bool(by_speaker.any()))
        return _propose(matches.tolist(), guesses, timeline, is_visible)

    def _mark_speaker(self, timeline: Timeline) -> Booleans:
        frame = timeline.frame
        speaker = self.look_up.speaker
        if not speaker and self.look_up.is_list:
            return timeline.by_user
        if speaker in {"", ANY_SPEAKER}:
            return np.ones_like(timeline.by_user)
        if speaker == "user":
            return timeline.by_user & ~timeline.is_shared
        if speaker == "assistant":
            return frame.by_assistant | frame.has_call
        if speaker == "tool":
            return frame.has_call | ~(timeline.by_user | frame.by_assistant)
        name = identify_speaker(speaker, "", "user")
        by_name = timeline.speaker_mask(name) & ~timeline.is_hidden
        return by_name if by_name.any() else timeline.first_name_mask(name)

    def _mark_filtered(self, timeline: Timeline) -> Booleans:
        look_up = self.look_up
        marked = _mark(timeline, self.with_exact) if look_up.exact else np.ones_like(timeline.by_user)
        if look_up.chat:
            marked &= timeline.session_mask([look_up.chat])
        if look_up.has_days:
            marked &= timeline.days_mask([look_up.find_span(self.time_zone)], self.time_zone)
        return marked

    def _order_by_time(self, timeline: Timeline, rows: Numbers) -> Numbers:
        oldest_first = _sort_by_time(timeline, rows)
        if self.look_up.is_overview:
            return _spread(oldest_first, timeline)
        return oldest_first if self.look_up.is_oldest_first else oldest_first[::-1]

    def _rank(self, candidates: RankedCandidates, rows: Numbers) -> Numbers:
        """Return the matches of a query. Repeats stay, since a total needs them."""
        timeline = candidates.timeline
        fits = self._compute_fits(candidates, rows)
        order = np.argsort(-fits, kind="stable")
        if self.look_up.is_ranked:
            order = order[mark_matching_rows(candidates.scope, candidates.query, rows, fits)[order]]
        matches = rows[order]
        by_user = matches[timeline.by_user[matches]]
        newest = _sort_by_time(timeline, np.sort(by_user if len(by_user) else matches))[::-1]
        return np.array(list(dict.fromkeys([*matches[:1], *newest[:NEWEST_MATCHES], *matches])), np.intp)

    def _guess(self, candidates: RankedCandidates, is_eligible: Booleans, matches: Numbers) -> list[int]:
        """Return the next best. A query is aimed, so its fit finds more than the ranking of a prompt's guesses."""
        if not (self.has_guesses and self.look_up.is_ranked) or self.look_up.offset:
            return []
        may_guess = is_eligible & mark_eligible_rows(candidates, self.own_sessions)
        may_guess[matches] = False
        rows = np.flatnonzero(may_guess)
        if not len(rows):
            return []
        fits = np.zeros(len(may_guess))
        fits[rows] = self._compute_fits(candidates, rows)
        best, _ = select_distinct_rows(fits, candidates.timeline.frame, candidates.shapes, GUESS_ROWS, rows)
        return list(best.tolist())

    def _compute_fits(self, candidates: RankedCandidates, rows: Numbers) -> Floats:
        fits = candidates.fits.compute(rows)
        if self.look_up.speaker in {"", ANY_SPEAKER, "user"}:
            fits -= compute_speaker_penalties(candidates.scope, candidates.query, rows)
        return fits

    def _take_window(self, timeline: Timeline, matches: Numbers) -> tuple[Numbers, Window]:
        start = self.look_up.offset
        rows = matches[start : start + PAGE_ROWS]
        rows = rows[: 1 + int(timeline.term_counts[rows].cumsum().searchsorted(READ_TERMS_MAX))]
        positions = {timeline.find_key(row): position for position, row in enumerate(rows.tolist(), start)}
        end = start + len(rows)
        return rows, Window(positions, end if end < len(matches) else None)


def select_around(candidates: RankedCandidates, key: MessageKey) -> Selection[SelectedRow]:
    """Return the row of a message, the answer to a request, and its neighbours."""
    timeline = candidates.timeline
    found = timeline.find_rows([key])
    if not found or timeline.is_hidden[found[0]]:
        return Selection()
    [row] = found
    answer = timeline.find_answer(row) if timeline.by_user[row] else None
    neighbours = [row + distance for distance in NEIGHBOURS if row + distance in timeline.find_session_rows(row)]
    rows = [each for each in dict.fromkeys([row, answer, *neighbours]) if each is not None]
    return _propose(rows, (), timeline, timeline.by_user)


def _find_with_words(candidates: RankedCandidates, rows: Numbers) -> set[MessageKey]:
    scope = candidates.scope
    has_word = compute_shared_rarity(scope, candidates.query) > 0
    if scope.matched_by_key is not None:
        has_word |= scope.matched_by_key
    return set(map(candidates.timeline.find_key, rows[has_word[rows]].tolist()))


def _sort_by_time(timeline: Timeline, rows: Numbers) -> Numbers:
    oldest_first: Numbers = rows[timeline.frame.whens_ms[rows].argsort(kind="stable")]
    return oldest_first


def _spread(rows: Numbers, timeline: Timeline) -> Numbers:
    """Order rows so that the first of them, however many, lie evenly among all. Those that say little come last."""
    is_short = timeline.term_counts[rows] < SUBSTANCE_TERMS
    spread: Numbers = rows[np.lexsort((np.arange(len(rows)) * GOLDEN_RATIO % 1, is_short))]
    return spread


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
