"""What the indexes of a scope answer to a search: the best rows, why, how well they fit, and where wishes are. Pure."""

from collections.abc import Callable, Collection, Mapping, Sequence
from itertools import accumulate
from typing import Final, NamedTuple

import numpy as np
import numpy.typing as npt

from engram.projections.past.reads import Cut
from engram.projections.primary.rows import SessionRow
from engram.recall.index.past_index import as_it_was
from engram.recall.index.readable import Index
from engram.recall.index.session import MAY_END_WISH, WISHES, SessionIndex
from engram.recall.index.spaces import Towards
from engram.recall.ranking import filters
from engram.recall.ranking.explanation import HitExplained, explained_hits
from engram.recall.ranking.filters import Condition, Labels
from engram.recall.ranking.fitting import Unrelated, fits
from engram.recall.ranking.frames import Frame, Frames
from engram.recall.ranking.rank import ParsedQuery, Ranked, hits, scored, understand

WISHES_MAX: Final = 64
"""Limit of messages with wishes that are read, the latest first, and of messages that may take one back."""


NOTHING: Final[Mapping[tuple[int, int], bool]] = {}
NO_WEIGHTS: Final[Mapping[int, float]] = {}


class RankAsked(NamedTuple):
    """What a search asks of the indexes."""

    query: str
    now_ms: int | None
    ahead_min: int
    understood: ParsedQuery | None
    """None: the query is not parsed yet."""
    top_k: int
    where: Condition | None
    explain: bool
    repeats: bool
    fits: bool
    wishes_of: Collection[int]
    weighs: bool = False
    """Whether the weights of the query's terms are returned, too."""


class ScopePart(NamedTuple):
    """One session of a scope, as it is searched."""

    session: SessionRow
    whole: SessionIndex
    cut: Cut | None
    labels: Labels | None


class Best(NamedTuple):
    """What the indexes answer."""

    messages: int
    """In the scope."""
    fitting: int
    """Those of them that fit the filter."""
    wished: Mapping[tuple[int, int], bool] = NOTHING
    """Session keys and ordinals, and whether they say a wish, or may only take one back."""
    rows: Sequence[Ranked] = ()
    explained: Sequence[HitExplained] = ()
    fits: Sequence[float] = ()
    names_speaker: bool = False
    weights: Mapping[int, float] = NO_WEIGHTS
    """How rare each of the query's terms is in the scope."""


def answer(
    parts: Sequence[ScopePart],
    asked: RankAsked,
    vectors_of: Callable[[Mapping[str, float]], Towards],
    unrelated: Unrelated,
    frames: Frames,
) -> Best:
    """Return the combined answer of the indexes of all `parts`."""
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
    rows = hits(indexes, scope, asked.top_k, among, places, repeats=asked.repeats)
    best = Best(messages, fitting, wished, rows, explained_hits(rows, scope) if asked.explain else ())
    if asked.weighs:
        best = best._replace(weights=dict(zip(scope.slot_of, scope.term_idf.tolist(), strict=True)))
    if not asked.fits:
        return best
    fit = fits(scope, query, unrelated)
    names_speaker = not isinstance(scope.lifts["speaker"], float)
    return best._replace(fits=fit[[row.row for row in rows]].tolist(), names_speaker=names_speaker)


def _wishes(
    session_keys: Sequence[int], indexes: Sequence[Index], rows: Frame, of: Collection[int]
) -> Mapping[tuple[int, int], bool]:
    """Return the messages with wishes, and those after the first of them that may take one back, the latest of each."""
    places = np.flatnonzero(rows.flags & (WISHES | MAY_END_WISH))
    starts = list(accumulate(rows.sizes, initial=0))
    sessions = np.searchsorted(starts, places, "right") - 1
    wanted = set(of)
    own = np.array([key in wanted for key in session_keys])[sessions]
    places, sessions = places[own], sessions[own]
    latest = np.argsort(-rows.whens_ms[places], kind="stable")
    says = (rows.flags[places[latest]] & WISHES) != 0
    wishes = latest[says][:WISHES_MAX]
    if not len(wishes):
        return NOTHING
    first_ms = rows.whens_ms[places[wishes]].min()
    may_end = latest[~says & (rows.whens_ms[places[latest]] >= first_ms)][:WISHES_MAX]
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
