"""Relevance filter: which candidates are related to the question. Pure.

"The capital of Peru" has a nearest memory, too, but needs none. A question about the person who asks needs memories, even those with a low
fit: "who is my manager?" shares no word with "my boss is called Petra".
"""

import math
from collections.abc import Sequence
from typing import Final, NamedTuple

from engram.recall.ranking.candidates import Candidate, RankedCandidates

FIT_BASE: Final = -0.9
PER_LOG_MESSAGES: Final = 0.5
MESSAGES_MAX: Final = 500
"""The fit that the best candidate needs grows with the logarithm of the messages, up to so many: among more, more fit by chance."""

PER_LOG_RANK: Final = 0.5
RANK_MAX: Final = 16
"""Further candidates need more, up to this rank. All after it need the same, so that a long list can be complete."""

PERSONAL_DISCOUNT: Final = 1.2
TALK_DISCOUNT: Final = 2.4
"""For a question about one of the people who talk to one another in the memory: they use few of its words."""

SUBJECT_FIT: Final = 2.0
"""If no candidate has this fit, the memory does not have the subject. Then a general question gets nothing, ..."""

SUBJECT_MARGIN: Final = 2.0
"""... and a personal one only the best candidate, as a guess; unless that has this margin, as in a small memory."""

GENERAL_SUBJECT_FIT: Final = 2.8
"""Below this fit a general question gets only a guess, too."""

GENERAL_FIT_MIN: Final = 1.0
"""For a general question, however small the memory is."""

BEST_SHARE: Final = 0.2
BEST_BOUND_MIN: Final = 1.0
BEST_BOUND_MAX: Final = 2.0
"""Beside a candidate that has the subject, others need a share of its fit, within these bounds."""

PEER_RARITY_MIN: Final = 2.0
PEER_DISTANCE_MAX: Final = 2.0
"""A list is held together by words that are at least so rare, and its items differ by no more than this in their fit."""

SELF_STATEMENTS_MAX: Final = 10
"""For a question about the whole person."""


class RelevantMatch(NamedTuple):
    """A candidate that is related to the question."""

    row: int
    fit: float
    margin: float
    """By how much its fit exceeds what it needs; 0 for a mere guess."""
    rank: int
    """From 1. The conversation and repeats of the question do not count: they have the rank of the next match."""


def find_relevant_matches(candidates: RankedCandidates, *, is_personal: bool) -> list[RelevantMatch]:
    """Return the candidates that are related to the question, the best first.

    An action has to stand out among all rows, and the more so the more actions there are.
    What was said is judged as if there were no actions.
    """
    frame = candidates.timeline.frame
    matches = _find_related(candidates, len(frame.flags), is_personal=is_personal)
    if not frame.has_actions:
        return matches
    said = candidates._replace(ranked=[each for each in candidates.ranked if not frame.is_action[each.row]])
    action_count = int(frame.is_action.sum())
    fit_min = PER_LOG_MESSAGES * math.log(action_count)
    matches = [match for match in matches if frame.is_action[match.row] and match.fit >= fit_min]
    matches += _find_related(said, max(len(frame.flags) - action_count, 1), is_personal=is_personal)
    return sorted(matches, key=lambda match: (match.rank, -match.fit))


def _find_related(candidates: RankedCandidates, row_count: int, *, is_personal: bool) -> list[RelevantMatch]:
    frame = candidates.timeline.frame
    base = FIT_BASE + PER_LOG_MESSAGES * math.log(min(row_count, MESSAGES_MAX))
    best = next((each.fit for each in candidates.ranked if _counts_toward_rank(each, candidates)), 0.0)
    floor = min(max(BEST_SHARE * best, BEST_BOUND_MIN if best >= SUBJECT_FIT else 0.0), BEST_BOUND_MAX)
    if candidates.names_speaker and frame.has_talk:
        return _take_above_threshold(candidates, base - TALK_DISCOUNT, -math.inf)
    if is_personal or candidates.names_speaker:
        base -= PERSONAL_DISCOUNT
        is_guess = best < min(SUBJECT_FIT, base + SUBJECT_MARGIN)
        best = max(best, 0.0)
    else:
        base = max(base, GENERAL_FIT_MIN)
        is_guess = best < GENERAL_SUBJECT_FIT
        best = max(best, SUBJECT_FIT)
    if not is_guess:
        matches = _take_above_threshold(candidates, base, floor)
        return matches + _find_list_peers(candidates, matches, base)
    matches = [
        match._replace(margin=0.0) if match.fit <= best else match
        for match in _take_above_threshold(candidates, base, best)
    ]
    return matches + _find_list_peers(candidates, matches, base) if is_personal else matches


def _find_list_peers(
    candidates: RankedCandidates, matches: Sequence[RelevantMatch], base: float
) -> list[RelevantMatch]:
    """Return the further items of a list: users' messages that share as much of the question's rare words as the best match."""
    best = next((each for each in candidates.ranked[: len(matches)] if _counts_toward_rank(each, candidates)), None)
    if best is None or best.shared_rarity < PEER_RARITY_MIN:
        return []
    bound = max(base, best.fit - PEER_DISTANCE_MAX)
    peers = [
        each
        for each in candidates.ranked[len(matches) :]
        if each.fit >= bound and each.shared_rarity >= best.shared_rarity and candidates.by_user[each.row]
    ]
    return [RelevantMatch(each.row, each.fit, 0.0, rank) for rank, each in enumerate(peers, start=matches[-1].rank + 1)]


def find_self_statements(candidates: RankedCandidates) -> list[RelevantMatch]:
    """Return the first candidates in which users speak of themselves, whatever their fit: the question has no word to match."""
    frame = candidates.timeline.frame
    rows = [
        each
        for each in candidates.ranked
        if _counts_toward_rank(each, candidates) and frame.is_self_statement[each.row]
    ]
    return [
        RelevantMatch(each.row, each.fit, 0.0, rank) for rank, each in enumerate(rows[:SELF_STATEMENTS_MAX], start=1)
    ]


def _take_above_threshold(candidates: RankedCandidates, base: float, floor: float) -> list[RelevantMatch]:
    """Return the leading candidates whose fit reaches both `floor` and `base` plus a term that grows with their rank."""
    matches: list[RelevantMatch] = []
    rank = 1
    for candidate in candidates.ranked:
        margin = candidate.fit - base - PER_LOG_RANK * math.log(min(rank, RANK_MAX))
        if margin < 0.0 or candidate.fit < floor:
            break
        matches.append(RelevantMatch(candidate.row, candidate.fit, margin, rank))
        rank += _counts_toward_rank(candidate, candidates)
    return matches


def _counts_toward_rank(candidate: Candidate, candidates: RankedCandidates) -> bool:
    return not candidate.repeats_query and candidate.row not in candidates.conversation
