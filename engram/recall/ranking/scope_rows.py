"""The rows of a scope, one session after the other, and values derived from them, cached for further searches. Pure.

Most scopes are searched more than once before they get a new message.
"""

from collections.abc import Hashable, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import accumulate
from threading import Lock
from typing import Final
from weakref import WeakKeyDictionary

import numpy as np
import numpy.typing as npt

from engram.recall.index.protocol import Index
from engram.recall.index.session import ASKS, ASSISTANT, FIRST_PERSON, NUMBERS_BITS, STARTS_EPISODE, WISHES, Uint32s
from engram.recall.text import neighbour_turns

SCOPES_MAX: Final = 2
"""Scopes of several sessions whose frames are cached, some 50 bytes a row."""

TIMES_MIN: Final = 4
"""Repeats of a message are shown as one from this number on."""

PLACES: Final = 2**16

Numbers = npt.NDArray[np.integer]
Booleans = npt.NDArray[np.bool_]


@dataclass(frozen=True, eq=False)
class Frame:
    """The rows of a scope; arrays of one length but for the episodes' lengths."""

    lengths: Numbers
    flags: npt.NDArray[np.uint8]
    episodes: Numbers
    """Episode of each row."""
    episode_lengths: Numbers
    turns: neighbour_turns.TalkTurns
    whens_ms: npt.NDArray[np.int64]
    shapes: Uint32s
    """Equal for rows that repeat one another."""
    sizes: Sequence[int]
    """Rows of each session."""

    @cached_property
    def by_assistant(self) -> Booleans:
        """Which rows an assistant said."""
        return _has(self.flags, ASSISTANT)

    @cached_property
    def is_self_statement(self) -> Booleans:
        """Which rows a user said in the first person, and not as a question."""
        is_statement: Booleans = self.flags & (FIRST_PERSON | ASKS) == FIRST_PERSON
        return is_statement

    @cached_property
    def has_talk(self) -> bool:
        """Whether there are turns of talk."""
        return bool(np.count_nonzero(self.turns.answers))

    @cached_property
    def has_wishes(self) -> bool:
        """Whether any row has a standing instruction."""
        return bool(np.count_nonzero(self.flags & WISHES))

    @cached_property
    def follows(self) -> Booleans:
        """Of each row but the first: whether it belongs to the same episode as the one before it."""
        return ~_has(self.flags[1:], STARTS_EPISODE)

    @cached_property
    def replies(self) -> Booleans:
        """The same, but never for turns of talk, which share their scores in another step."""
        return self.follows & ~self.turns.answers[1:]

    @cached_property
    def answers(self) -> Booleans:
        """Of each row but the first: whether it follows a question, and is not said by an assistant."""
        return _has(self.flags[:-1], ASKS) & self.follows & ~self.by_assistant[1:]

    @cached_property
    def mean_length(self) -> float:
        """Terms of a row."""
        return mean(self.lengths)

    @cached_property
    def mean_episode_length(self) -> float:
        """Terms of an episode."""
        return mean(self.episode_lengths)

    def is_crowded(self, shapes: Uint32s) -> Booleans:
        """Return which of the shapes may have `TIMES_MIN` rows or more: a table of hashed counts rules out most without a search."""
        crowded: Booleans = self._crowds[(shapes >> NUMBERS_BITS) & np.uint32(len(self._crowds) - 1)]
        return crowded

    @cached_property
    def _crowds(self) -> Booleans:
        places = min(PLACES, 4 << len(self.shapes).bit_length())
        crowds: Booleans = (
            np.bincount((self.shapes >> NUMBERS_BITS) & np.uint32(places - 1), minlength=places) >= TIMES_MIN
        )
        return crowds


def _has(flags: npt.NDArray[np.uint8], flag: int) -> Booleans:
    """Return which rows have a flag."""
    has: Booleans = (flags & flag) != 0
    return has


def mean(lengths: Numbers) -> float:
    """Return the mean of lengths, 1 at least."""
    return max(int(np.add.reduce(lengths)) / len(lengths), 1.0)


def frame(indexes: Sequence[Index]) -> Frame:
    """Concatenate the rows of the indexes."""
    if len(indexes) == 1:
        only = indexes[0]
        rows = only.rows
        return Frame(rows.lengths, rows.flags, *only.episodes, only.turns, rows.whens_ms, rows.shapes, [len(only)])
    several = [index.rows for index in indexes]
    episodes = [index.episodes for index in indexes]
    firsts = accumulate((len(lengths) for _, lengths in episodes), initial=0)
    return Frame(
        np.concatenate([each.lengths for each in several]),
        np.concatenate([each.flags for each in several]),
        np.concatenate([numbers + first for (numbers, _), first in zip(episodes, firsts, strict=False)]),
        np.concatenate([lengths for _, lengths in episodes]),
        neighbour_turns.TalkTurns(*map(np.concatenate, zip(*(index.turns for index in indexes), strict=True))),
        np.concatenate([each.whens_ms for each in several]),
        np.concatenate([each.shapes for each in several]),
        [len(index) for index in indexes],
    )


class Frames:
    """Cache of frames: of each session as long as its index exists, and of the last scopes of several sessions.

    Any thread may call it.
    """

    def __init__(self) -> None:
        self._single: WeakKeyDictionary[Index, tuple[Hashable, Frame]] = WeakKeyDictionary()
        """With the generation of the index that each was made of."""
        self._several: dict[tuple[Hashable, ...], Frame] = {}
        self._lock = Lock()

    def __call__(self, indexes: Sequence[Index]) -> Frame:
        """Return `frame(indexes)`."""
        if len(indexes) == 1:
            return self._of_one(indexes[0])
        generations = tuple(index.generation for index in indexes)
        with self._lock:
            known = self._several.pop(generations, None)
        known = known or frame(indexes)
        with self._lock:
            self._several[generations] = known
            if len(self._several) > SCOPES_MAX:
                del self._several[next(iter(self._several))]
        return known

    def _of_one(self, index: Index) -> Frame:
        with self._lock:
            generation, known = self._single.get(index, (None, None))
            if known is None or generation != index.generation:
                known = frame([index])
                self._single[index] = index.generation, known
        return known
