"""The rows of a scope, one session after the other, and values derived from them, cached for further searches. Pure.

Most scopes are searched more than once before they get a new message.
"""

from bisect import bisect_right
from collections.abc import Hashable, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import accumulate, chain
from threading import Lock
from typing import Final
from weakref import WeakKeyDictionary

import numpy as np
import numpy.typing as npt

from engram.projections.primary.replies import ANSWER, DISTANCE_MAX, NO_ROW, PERSON, STEP, SYSTEM, Replies
from engram.recall.index.call_ids import ANY_CALL
from engram.recall.index.protocol import RecallIndex
from engram.recall.index.session import (
    BY_ASSISTANT,
    BY_SYSTEM,
    BY_USER,
    EPISODE_GAP_MS,
    FIRST_PERSON,
    HAS_CALL,
    HAS_INSTRUCTION,
    HAS_SEVERAL_CALLS,
    IS_PRIVATE,
    IS_QUESTION,
    IS_STEP,
    IS_UNREADABLE,
    NUMBERS_BITS,
    OFF_THE_RECORD,
    PLEA_SHIFT,
    STARTS_EPISODE,
    Uint32s,
)
from engram.recall.text import neighbour_turns

SCOPES_MAX: Final = 2
"""Scopes of several sessions whose frames are cached, some 50 bytes a row."""

REPEATS_MIN: Final = 4
"""Repeats of a message are ranked as one from this number on."""

IS_OPEN_QUESTION: Final = 1 << (PLEA_SHIFT - 1)
"""The assistant asks something, and the user has not answered. No index stores this flag."""

IS_ACTION: Final = 1 << (PLEA_SHIFT - 2)
"""As `ScopeFrame.is_action`. No index stores this flag, nor the next two."""

NEEDS_LABEL: Final = 1 << (PLEA_SHIFT - 3)
"""A call or a result whose place does not tell which other it belongs to."""

IS_LINKED: Final = 1 << (PLEA_SHIFT - 4)
"""Its `reply_to` names another row."""

ACTIONS_WEIGHT_SHARE: Final = 1 / 8
ACTIONS_WEIGHT_MIN: Final = 64
"""All actions together count as this share of the other rows, or as so many rows."""

HASH_BUCKETS: Final = 2**16

_PLACE_FLAGS: Final = BY_USER | BY_ASSISTANT | STARTS_EPISODE | HAS_CALL | HAS_SEVERAL_CALLS | IS_STEP
"""These say where a row stands in its conversation, and nothing of its words."""

_NO_SPEAKER: Final = 2**16 - 1

Numbers = npt.NDArray[np.integer]
Booleans = npt.NDArray[np.bool_]


@dataclass(frozen=True, eq=False)
class ScopeFrame:
    """The rows of a scope; arrays of one length but for the episodes' lengths."""

    ordinals: Uint32s
    lengths: Numbers
    flags: npt.NDArray[np.uint32]
    episodes: Numbers
    """Episode of each row."""
    episode_lengths: Numbers
    turns: neighbour_turns.TalkTurns
    whens_ms: npt.NDArray[np.int64]
    shapes: Uint32s
    """Equal for rows that repeat one another."""
    call_ids: npt.NDArray[np.uint64]
    link_distances: Uint32s
    offsets_min: npt.NDArray[np.int16]
    speakers: npt.NDArray[np.uint16]
    """Comparable only within a session."""
    sizes: Sequence[int]
    """Rows of each session."""
    _member_views: dict[tuple[bool, ...], ScopeFrame] = field(default_factory=dict, init=False)

    def view_as_member(self, is_shared: tuple[bool, ...]) -> ScopeFrame:
        """Return the frame without a trace of what stays with a team, given which sessions are shared.

        That is their system messages, and what is private or off the record. Those rows keep their places, and are
        marked as private.
        """
        if is_shared not in self._member_views:
            stays = _has_flag(self.exchange_flags, IS_PRIVATE | OFF_THE_RECORD | BY_SYSTEM)
            is_hidden = stays & np.repeat(is_shared, self.sizes)
            if not is_hidden.any():
                return self
            self._member_views[is_shared] = self._blank_rows(is_hidden)
        return self._member_views[is_shared]

    def _blank_rows(self, is_hidden: Booleans) -> ScopeFrame:
        lengths = self.lengths * ~is_hidden
        is_reply = self.turns.is_reply & ~is_hidden & ~np.roll(is_hidden, 1)
        return replace(
            self,
            lengths=lengths,
            flags=np.where(is_hidden, self.flags & _PLACE_FLAGS | IS_PRIVATE, self.flags),
            episode_lengths=np.bincount(self.episodes, lengths).astype(self.episode_lengths.dtype),
            turns=neighbour_turns.measure_talk(is_reply, lengths.astype(np.uint32)),
            shapes=self.shapes * ~is_hidden,
            speakers=np.where(is_hidden, np.uint16(_NO_SPEAKER), self.speakers),
        )

    @cached_property
    def starts(self) -> list[int]:
        """The first row of each session, and the end of the last one."""
        return list(accumulate(self.sizes, initial=0))

    @cached_property
    def by_assistant(self) -> Booleans:
        """Which rows an assistant said."""
        return _has_flag(self.flags, BY_ASSISTANT)

    @cached_property
    def has_call(self) -> Booleans:
        """Which rows call a tool."""
        return _has_flag(self.flags, HAS_CALL)

    @cached_property
    def is_action(self) -> Booleans:
        """Which rows are calls or their results. An answer for which the provider ran a tool is none."""
        if not self.has_call.any():  # some apps store their documents with the role `tool`
            return self.has_call
        is_action: Booleans = (self.call_ids != 0) | (self.has_call & ~self.by_assistant)
        return is_action & ~_has_flag(self.flags, BY_USER)

    @cached_property
    def has_actions(self) -> bool:
        """Whether any row is one."""
        return bool(self.is_action.any())

    @cached_property
    def row_weights(self) -> npt.NDArray[np.float64] | None:
        """What each row counts in the scope's statistics; None: all count 1. Many actions would make the user's words common."""
        action_count = int(np.count_nonzero(self.is_action))
        total = max(ACTIONS_WEIGHT_MIN, ACTIONS_WEIGHT_SHARE * (len(self.flags) - action_count))
        return np.where(self.is_action, total / action_count, 1.0) if action_count > total else None

    @cached_property
    def is_self_statement(self) -> Booleans:
        """Which rows a user said in the first person, and not as a question."""
        is_statement: Booleans = self.flags & (FIRST_PERSON | IS_QUESTION) == FIRST_PERSON
        return is_statement

    @cached_property
    def has_talk(self) -> bool:
        """Whether there are turns of talk."""
        return bool(np.count_nonzero(self.turns.is_reply))

    @cached_property
    def has_instructions(self) -> bool:
        """Whether any row has a standing instruction."""
        return bool(np.count_nonzero(self.flags & HAS_INSTRUCTION))

    @cached_property
    def continues_episode(self) -> Booleans:
        """Of each row but the first: whether it belongs to the same episode as the one before it."""
        return ~_has_flag(self.flags[1:], STARTS_EPISODE)

    @cached_property
    def is_reply(self) -> Booleans:
        """The same, but never for turns of talk, which share their scores in another step."""
        return self.continues_episode & ~self.turns.is_reply[1:]

    @cached_property
    def follows_question(self) -> Booleans:
        """Of each row but the first: whether it follows a question, and is not said by an assistant."""
        return _has_flag(self.flags[:-1], IS_QUESTION) & self.continues_episode & ~self.by_assistant[1:]

    @cached_property
    def replies(self) -> Replies:
        """Who answers whom."""
        kinds = np.full(len(self.flags), SYSTEM, np.uint8)
        kinds[self.by_assistant] = ANSWER
        kinds[_has_flag(self.flags, HAS_CALL | IS_STEP) | (self.call_ids != 0)] = STEP
        kinds[_has_flag(self.flags, BY_USER)] = PERSON
        parents = self._find_parents()
        calls = np.full(len(kinds), NO_ROW, np.int32)
        # Pairing takes a step in Python for each result, and changes nothing before the first link or mark.
        is_special = (parents != NO_ROW) | _has_flag(self.flags, OFF_THE_RECORD)
        if self.has_actions and is_special.any():
            is_result = (kinds == STEP) & ~self.has_call & np.logical_or.accumulate(is_special)
            for row in np.flatnonzero(is_result).tolist():
                if (call := self.find_call(row)) is not None:
                    calls[row] = call
        return Replies(kinds, self.ordinals, parents, calls, self.starts)

    def _find_parents(self) -> Numbers:
        """A link to a message without a row, such as a picture, counts as none."""
        parents = np.full(len(self.flags), NO_ROW, np.int32)
        linked = np.flatnonzero(self.link_distances)
        if len(linked):
            keys = np.repeat(np.arange(len(self.sizes), dtype=np.int64) << 32, self.sizes) + self.ordinals
            parent_keys = keys[linked] - self.link_distances[linked]
            rows = keys.searchsorted(parent_keys)
            parents[linked] = np.where(keys[rows] == parent_keys, rows, NO_ROW)
        return parents

    def find_call(self, row: int) -> int | None:
        """Return the row with the call that a row answers; None if it is no result, or its call is forgotten."""
        call_ids = self.call_ids.item(row)
        if not call_ids or self.flags.item(row) & HAS_CALL:
            return None
        is_answered = False
        session_start = self.starts[bisect_right(self.starts, row) - 1]
        for earlier in reversed(range(max(session_start, row - DISTANCE_MAX), row)):
            earlier_ids = self.call_ids.item(earlier)
            flags = self.flags.item(earlier)
            if flags & HAS_CALL and earlier_ids & call_ids == call_ids:
                # Some servers use one id for every step. The call before a forgotten one has its own result.
                return earlier if flags & HAS_SEVERAL_CALLS or not is_answered else None
            if call_ids == ANY_CALL and not earlier_ids:
                return None
            is_answered |= earlier_ids == call_ids
        return None

    @cached_property
    def requests(self) -> Numbers:
        """For each row, the user's message that it most likely answers, or `NO_ROW`. That of a user's message is itself."""
        requests = self.replies.requests
        if not len(self.private_rows):
            return requests
        # A reply without the mark answers a later picture, which has no row.
        answers_picture = _has_flag(self.flags[requests] & ~self.flags, IS_PRIVATE) & self.replies.is_reply
        return np.where(answers_picture, NO_ROW, requests)

    @cached_property
    def follow_ups(self) -> Numbers:
        """For each row, the next one of a user in its session, or `NO_ROW`; also if there is a pause before that."""
        by_user = _has_flag(self.flags, BY_USER)
        following = np.append(by_user.nonzero()[0], [NO_ROW]).astype(np.int32)[by_user.cumsum()]
        is_prompt = np.abs(np.diff(self.whens_ms, prepend=0))[following] <= EPISODE_GAP_MS
        return np.where(is_prompt & (following < np.repeat(self.starts[1:], self.sizes)), following, NO_ROW)

    @cached_property
    def exchange_flags(self) -> Uint32s:
        """The flags, with `OFF_THE_RECORD` also on replies, and with those that no index stores."""
        is_open = self.by_assistant & _has_flag(self.flags, IS_QUESTION) & (self.follow_ups == NO_ROW)
        flags: Uint32s = np.where(is_open, self.flags | IS_OPEN_QUESTION, self.flags)
        flags |= np.uint32(OFF_THE_RECORD) * self.replies.spread(self._mark_off_the_record())
        if self.replies.has_links:
            flags |= np.uint32(IS_LINKED) * (self.replies.parents != NO_ROW)
        if self.has_actions:
            flags |= np.uint32(IS_ACTION) * self.is_action | np.uint32(NEEDS_LABEL) * self._mark_scattered_actions()
        return flags

    def _mark_off_the_record(self) -> Booleans:
        """Return the rows that say so, and the later replies in their sessions whose call or parent has no row.

        An index has neither erased messages nor bare pictures, so it cannot tell what those replies belong to.
        """
        marked = _has_flag(self.flags, OFF_THE_RECORD)
        if not marked.any():
            return marked
        latest = np.maximum.accumulate(np.where(marked, np.arange(len(marked)), NO_ROW))
        follows_mark = latest >= np.repeat(self.starts[:-1], self.sizes)
        is_orphan = (self.link_distances != 0) & (self.replies.parents == NO_ROW)
        is_result = (self.call_ids > ANY_CALL) & ~self.has_call
        for row in np.flatnonzero(is_result & follows_mark).tolist():
            is_orphan[row] |= self.find_call(row) is None
        may_be_marked: Booleans = marked | (is_orphan & follows_mark & self.replies.is_reply)
        return may_be_marked

    def _mark_scattered_actions(self) -> Booleans:
        """Return all actions but the single calls that their results follow at once."""
        is_single = self.flags & (HAS_CALL | HAS_SEVERAL_CALLS) == HAS_CALL
        is_result = (self.call_ids != 0) & ~self.has_call
        next_ids = self.call_ids[1:]
        is_pair = is_single[:-1] & is_result[1:] & (next_ids & self.call_ids[:-1] == next_ids)
        is_paired: Booleans = np.append(is_pair, False) | np.append(False, is_pair)
        return self.is_action & ~is_paired

    @cached_property
    def private_rows(self) -> Numbers:
        """Those of private messages, and of their replies."""
        return np.flatnonzero(self.flags & IS_PRIVATE)

    @cached_property
    def unreadable_rows(self) -> list[int]:
        """Those whose texts could not be analysed."""
        rows: list[int] = np.flatnonzero(self.flags & IS_UNREADABLE).tolist()
        return rows

    @cached_property
    def mean_length(self) -> float:
        """Terms of a row."""
        if self.row_weights is None:
            return mean_row_length(self.lengths)
        return max(float(np.average(self.lengths, weights=self.row_weights)), 1.0)

    @cached_property
    def mean_episode_length(self) -> float:
        """Terms of an episode."""
        return mean_row_length(self.episode_lengths)

    @cached_property
    def may_have_repeats(self) -> Booleans:
        """Which rows may have `REPEATS_MIN` rows or more with their words: hashed counts rule out most without a search."""
        bucket_count = min(HASH_BUCKETS, 4 << len(self.shapes).bit_length())
        buckets = ((self.shapes >> NUMBERS_BITS) & np.uint32(bucket_count - 1)).astype(np.intp)
        may_repeat: Booleans = np.bincount(buckets).take(buckets) >= REPEATS_MIN
        return may_repeat


def _has_flag(flags: npt.NDArray[np.uint32], flag: int) -> Booleans:
    """Return which rows have a flag."""
    has: Booleans = (flags & flag) != 0
    return has


def mean_row_length(lengths: Numbers) -> float:
    """Return the mean of lengths, 1 at least."""
    return max(int(np.add.reduce(lengths)) / len(lengths), 1.0)


def build_scope_frame(indexes: Sequence[RecallIndex]) -> ScopeFrame:
    """Concatenate the rows of the indexes."""
    if len(indexes) == 1:
        only = indexes[0]
        rows, (row_episodes, episode_lengths) = only.rows, only.episodes
        return ScopeFrame(
            ordinals=rows.ordinals,
            lengths=rows.lengths,
            flags=rows.flags,
            episodes=row_episodes,
            episode_lengths=episode_lengths,
            turns=only.turns,
            whens_ms=rows.whens_ms,
            shapes=rows.shapes,
            call_ids=rows.call_ids,
            link_distances=rows.link_distances,
            offsets_min=rows.offsets_min,
            speakers=rows.speakers,
            sizes=only.sizes,
        )
    session_rows = [index.rows for index in indexes]
    episodes = [index.episodes for index in indexes]
    firsts = accumulate((len(lengths) for _, lengths in episodes), initial=0)
    return ScopeFrame(
        ordinals=np.concatenate([each.ordinals for each in session_rows]),
        lengths=np.concatenate([each.lengths for each in session_rows]),
        flags=np.concatenate([each.flags for each in session_rows]),
        episodes=np.concatenate([numbers + first for (numbers, _), first in zip(episodes, firsts, strict=False)]),
        episode_lengths=np.concatenate([lengths for _, lengths in episodes]),
        turns=neighbour_turns.TalkTurns(*map(np.concatenate, zip(*(index.turns for index in indexes), strict=True))),
        whens_ms=np.concatenate([each.whens_ms for each in session_rows]),
        shapes=np.concatenate([each.shapes for each in session_rows]),
        call_ids=np.concatenate([each.call_ids for each in session_rows]),
        link_distances=np.concatenate([each.link_distances for each in session_rows]),
        offsets_min=np.concatenate([each.offsets_min for each in session_rows]),
        speakers=np.concatenate([each.speakers for each in session_rows]),
        sizes=list(chain.from_iterable(index.sizes for index in indexes)),
    )


class ScopeFrameCache:
    """Cache of frames: of each session as long as its index exists, and of the last scopes of several sessions.

    Any thread may call it.
    """

    def __init__(self) -> None:
        self._by_index: WeakKeyDictionary[RecallIndex, tuple[Hashable, ScopeFrame]] = WeakKeyDictionary()
        """With the generation of the index that each was made of."""
        self._by_generations: dict[tuple[Hashable, ...], ScopeFrame] = {}
        self._lock = Lock()

    def __call__(self, indexes: Sequence[RecallIndex]) -> ScopeFrame:
        """Return `build_scope_frame(indexes)`."""
        if len(indexes) == 1:
            return self._get_single_session_frame(indexes[0])
        generations = tuple(index.generation for index in indexes)
        with self._lock:
            cached = self._by_generations.pop(generations, None)
        cached = cached or build_scope_frame(indexes)
        with self._lock:
            self._by_generations[generations] = cached
            if len(self._by_generations) > SCOPES_MAX:
                del self._by_generations[next(iter(self._by_generations))]
        return cached

    def _get_single_session_frame(self, index: RecallIndex) -> ScopeFrame:
        with self._lock:
            generation, cached = self._by_index.get(index, (None, None))
            if cached is None or generation != index.generation:
                cached = build_scope_frame([index])
                self._by_index[index] = index.generation, cached
        return cached
