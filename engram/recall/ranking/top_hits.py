"""Runs a search on the indexes of a scope: the best rows or a context's selection, their explanations, and rows with instructions. Pure."""

from collections.abc import Callable, Collection, Mapping, Sequence
from itertools import accumulate, compress
from typing import Final, NamedTuple

import numpy as np
import numpy.typing as npt

from engram.projections.as_of.reads import Cut
from engram.projections.primary.rows import SessionRow
from engram.recall.index.as_of_index import as_it_was
from engram.recall.index.embedding_spaces import Towards
from engram.recall.index.protocol import Index
from engram.recall.index.session import MAY_END_WISH, WISHES, SessionIndex
from engram.recall.ranking import filters
from engram.recall.ranking.candidates import Candidate, Candidates, Selected, Selector
from engram.recall.ranking.explanation import HitExplained, explained_hits
from engram.recall.ranking.filters import Condition, Labels
from engram.recall.ranking.rank import ParsedQuery, Ranked, Scored, best_rows, hits, ranked_rows, scored, understand
from engram.recall.ranking.relevance_score import (
    are_relevant,
    fits,
    names_speaker,
    repeat_query,
    shared_rarity,
    speaker_penalties,
)
from engram.recall.ranking.scope_rows import Frame, Frames
from engram.recall.ranking.timeline import MessageKey, Timeline

WISHES_MAX: Final = 64
"""Limit of messages with instructions that are read, the latest first; twice as many are read that may revoke one."""

NOTHING: Final[Mapping[tuple[int, int], bool]] = {}
NO_WEIGHTS: Final[Mapping[int, float]] = {}


class RankRequest(NamedTuple):
    """The parameters of ranking a scope."""

    query: str
    now_ms: int | None
    ahead_min: int
    understood: ParsedQuery | None
    """None: the query is not parsed yet."""
    top_k: int
    where: Condition | None
    explain: bool
    repeats: bool
    wishes_of: Collection[int]
    weighs: bool = False
    """Whether the weights of the query's terms are returned, too."""
    relevant_only: bool = False
    selector: Selector | None = None
    """Selects the rows that are returned, in place of the best `top_k`, which it gets."""
    conversation: Collection[MessageKey] = ()
    """Messages that the query is not compared with."""


class ScopePart(NamedTuple):
    """One session of a scope, as it is searched."""

    session: SessionRow
    whole: SessionIndex
    cut: Cut | None
    labels: Labels | None


class Best(NamedTuple):
    """The result of ranking a scope."""

    messages: int
    """In the scope."""
    fitting: int
    """Those of them that match the filter."""
    wished: Mapping[tuple[int, int], bool] = NOTHING
    """By session key and ordinal: True if the message has an instruction, False if it may only revoke one."""
    rows: Sequence[Ranked] = ()
    explained: Sequence[HitExplained] = ()
    weights: Mapping[int, float] = NO_WEIGHTS
    """How rare each of the query's terms is in the scope."""
    ranked: int = 0
    """Number of rows in the best `top_k`, before irrelevant ones were left out or others selected."""
    selected: Sequence[Selected] = ()
    """With a selector: why each of `rows` was selected, ..."""
    fits: Sequence[float | None] = ()
    """... and its fit, if it was among the best."""


def answer(
    parts: Sequence[ScopePart],
    asked: RankRequest,
    vectors_of: Callable[[Mapping[str, float]], Towards],
    frames: Frames,
) -> Best:
    """Rank the indexes of all `parts` together."""
    indexes = [part.whole if part.cut is None else as_it_was(part.whole, part.cut) for part in parts]
    messages = sum(map(len, indexes))
    among = _among(parts, indexes, asked.where)
    fitting = messages if among is None else int(np.count_nonzero(among))
    places = [place for place, index in enumerate(indexes) if len(index)]
    if not places or (asked.top_k <= 0 and not asked.wishes_of):
        return Best(messages, fitting)
    indexes = [indexes[place] for place in places]
    wished = NOTHING
    if asked.wishes_of and (frame := frames(indexes)).has_wishes:
        wished = _wishes([parts[place].session.session_key for place in places], indexes, frame, asked.wishes_of)
    if asked.top_k <= 0:
        return Best(messages, fitting, wished)
    now_ms = asked.now_ms
    if now_ms is None:
        now_ms = max(int(index.rows.whens_ms.max()) for index in indexes)
    query = asked.understood or understand(asked.query, now_ms, asked.ahead_min)
    scope = scored(indexes, query, vectors_of, frames)
    best = Best(messages, fitting, wished)
    if asked.weighs:
        best = best._replace(weights=dict(zip(scope.slot_of, scope.term_idf.tolist(), strict=True)))
    sessions = [parts[place].session for place in places]
    if asked.selector is not None:
        search = _Search(indexes, places, Timeline(sessions, indexes, scope.rows), scope, query)
        return _selected(best, search, asked, asked.selector)
    rows = hits(indexes, scope, asked.top_k, among, places, repeats=asked.repeats)
    ranked = len(rows)
    if asked.relevant_only and rows:
        rows = _relevant(rows, _Search(indexes, places, Timeline(sessions, indexes, scope.rows), scope, query))
    return best._replace(rows=rows, ranked=ranked, explained=explained_hits(rows, scope) if asked.explain else ())


class _Search(NamedTuple):
    """A scope that is scored for a query."""

    indexes: Sequence[Index]
    part_numbers: Sequence[int]
    """Which of the scope's parts each index is of: empty ones are left out."""
    timeline: Timeline
    scope: Scored
    query: ParsedQuery


def _relevant(ranked: Sequence[Ranked], search: _Search) -> list[Ranked]:
    indexes, _, timeline, scope, query = search
    rows = np.array([each.row for each in ranked])
    values = fits(indexes, timeline, scope, query, rows, np.ones(len(scope.scores), np.bool_)).values
    return list(compress(ranked, are_relevant(timeline, scope, query, rows, values)))


def _selected(best: Best, search: _Search, asked: RankRequest, selector: Selector) -> Best:
    """Return `best` with the rows that `selector` chooses."""
    indexes, part_numbers, timeline, scope, query = search
    rows, times = best_rows(scope, asked.top_k, None, repeats=asked.repeats)
    conversation = timeline.rows_of(asked.conversation)
    outside = np.ones(len(scope.scores), np.bool_)
    outside[conversation] = False
    by_user = timeline.by_user & outside
    values, baseline = fits(indexes, timeline, scope, query, rows, outside)
    values -= speaker_penalties(scope, query, rows)
    order = np.argsort(-values, kind="stable")
    is_query = repeat_query(timeline, scope, query, rows)
    columns = rows, values, is_query, shared_rarity(scope, query)[rows]
    ranked = list(map(Candidate, *(column[order].tolist() for column in columns)))
    selected = selector(
        Candidates(
            ranked, timeline, set(conversation), by_user, baseline, names_speaker(indexes, query), query.asks_assistant
        )
    )
    times_of = dict(zip(rows.tolist(), times.tolist(), strict=True))
    fit_of = {candidate.row: candidate.fit for candidate in ranked}
    chosen = np.array([(each.row, times_of.get(each.row, 1)) for each in selected], np.intp).reshape(-1, 2)
    found = ranked_rows(indexes, scope, chosen[:, 0], chosen[:, 1], part_numbers)
    return best._replace(
        rows=found,
        ranked=len(rows),
        explained=explained_hits(found, scope, in_order=False) if asked.explain else (),
        selected=selected,
        fits=[fit_of.get(each.row) for each in selected],
    )


def _wishes(
    session_keys: Sequence[int], indexes: Sequence[Index], rows: Frame, of: Collection[int]
) -> Mapping[tuple[int, int], bool]:
    """Return the latest messages with instructions, and the latest of those after the first of them that may revoke one."""
    places = np.flatnonzero(rows.flags & (WISHES | MAY_END_WISH))
    is_answered = np.append(rows.by_assistant[1:] & rows.follows, False)
    # The message after the answer to an instruction may withdraw it in any words.
    places = np.union1d(
        places, np.flatnonzero((rows.flags[:-2] & WISHES != 0) & is_answered[:-2] & rows.follows[1:]) + 2
    )
    starts = list(accumulate(rows.sizes, initial=0))
    sessions = np.searchsorted(starts, places, "right") - 1
    wanted = set(of)
    own = np.array([key in wanted for key in session_keys])[sessions]
    # Where people talk to each other, only what the assistant answers was said to it.
    own &= is_answered[places] | ~np.isin(
        sessions, np.searchsorted(starts, np.flatnonzero(rows.turns.answers), "right") - 1
    )
    places, sessions = places[own], sessions[own]
    latest = np.argsort(-rows.whens_ms[places], kind="stable")
    says = (rows.flags[places[latest]] & WISHES) != 0
    wishes = latest[says][:WISHES_MAX]
    if not len(wishes):
        return NOTHING
    first_ms = rows.whens_ms[places[wishes]].min()
    may_end = latest[~says & (rows.whens_ms[places[latest]] >= first_ms)][: 2 * WISHES_MAX]
    chosen = np.concatenate((wishes, may_end))
    found = zip(places[chosen].tolist(), sessions[chosen].tolist(), strict=True)
    return {
        (session_keys[session], int(indexes[session].rows.ordinals[place - starts[session]])): number < len(wishes)
        for number, (place, session) in enumerate(found)
    }


def _among(
    parts: Sequence[ScopePart], indexes: Sequence[Index], where: Condition | None
) -> npt.NDArray[np.bool_] | None:
    """Return which rows of the scope may be found; None: all of them."""
    if where is None:
        return None
    masks = [
        filters.mask(where, part.session, index.rows, part.labels) for part, index in zip(parts, indexes, strict=True)
    ]
    return np.concatenate(masks) if masks else None
