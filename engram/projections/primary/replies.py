"""What a reply answers: the one definition, for privacy, forgetting and recall. Pure.

A *reply* is whatever the assistant or a tool says. People do not take turns with it:

    Ann: How much leave do I get?
    Bob: Anyone for lunch?
    assistant: You get 16 weeks.

1. A reply whose `reply_to` names an earlier message belongs to that message. Some apps name the first message of a
   thread in all its others, so the reply also belongs to what was said in that thread since the thread's last answer.
2. Any other reply belongs to all messages of people since the previous answer. Those and their replies are an *exchange*.
   An answer that links to Bob leaves Ann waiting, so her message also belongs to the next exchanges, until one answers it.
   An erased answer that a stored reply follows ends no exchange (`post_reader`), since that reply may be a regenerated one.
3. A tool's result belongs to whatever its call belongs to.

A person's message belongs to no other, so a mark on Ann's message never hides one of Bob's.
"""

from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import Final, NamedTuple

import numpy as np
import numpy.typing as npt

from engram.chat_formats.links import hash_link, read_link
from engram.chat_formats.tool_use import read_tool_ids
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.turns import is_answer, is_request

NO_ROW: Final = -1

SYSTEM, PERSON, STEP, ANSWER = range(4)
"""The kinds of message. A step is a reply that ends nothing, such as a call or a result."""

DISTANCE_MAX: Final = 256
"""Messages between a call and its result, or between an erased reply and its parent: neither is found by an index."""

WAIT_DISTANCE_MAX: Final = 64
"""A message waits for its answer in the exchanges that begin within so many messages."""

NO_LINK: Final = -1

Numbers = npt.NDArray[np.integer]
Booleans = npt.NDArray[np.bool_]


class Post(NamedTuple):
    """The place of a message in its conversation, without what it says."""

    ordinal: int
    message_id: str
    kind: int
    link: str | None = None
    calls: frozenset[str] = frozenset()
    results: frozenset[str] = frozenset()
    link_hash: int | None = None
    """What an erased message keeps of its link, ..."""
    call_hashes: Sequence[int] = ()
    """... of its calls, ..."""
    result_hash: int | None = None
    """... and of the call that it answers."""
    has_parent: bool = False
    """Whether its link is known to lead to a message, even if that is not among the posts."""

    @property
    def is_reply(self) -> bool:
        """Whether the assistant or a tool said it."""
        return self.kind >= STEP

    @property
    def parent_hash(self) -> int | None:
        """The hash of its link, whether it is erased or not."""
        return self.link_hash if self.link is None else hash_link(self.link)

    def hash_calls(self) -> Sequence[int]:
        """Return the hashes of its calls, whether it is erased or not."""
        return self.call_hashes or list(map(hash_link, self.calls))

    def hash_result(self) -> int | None:
        """Return the hash of the call that it answers, whether it is erased or not."""
        return hash_link(min(self.results)) if self.results else self.result_hash


def describe_post(message: MessageRow) -> Post:
    """Return the place of a message."""
    link = read_link(message.original)
    if is_request(message):
        return Post(message.ordinal, message.message_id, PERSON, link)
    if message.role == "system":
        return Post(message.ordinal, message.message_id, SYSTEM, link)
    kind = ANSWER if is_answer(message) else STEP
    return Post(message.ordinal, message.message_id, kind, link, *read_tool_ids(message))


class Replies:
    """Who answers whom among some rows, which are the messages of one session after those of another."""

    def __init__(
        self,
        kinds: Numbers,
        ordinals: Numbers,
        parents: Numbers,
        calls: Numbers,
        session_starts: Sequence[int] = (0,),
        links: Numbers | None = None,
    ) -> None:
        """`parents` has the earlier row that each row links to, and `calls` the call of each result; else `NO_ROW`.

        Where a parent may have no row, `links` has a number for that of each row, or `NO_LINK`.
        """
        self._kinds = kinds
        self._ordinals = ordinals
        self._links = parents if links is None else links
        self._calls = calls
        self._rows = np.arange(len(kinds), dtype=np.int32)
        self._session_starts = np.array([start for start in session_starts if start < len(kinds)], np.intp)
        self.is_person: Booleans = kinds == PERSON
        self.is_reply: Booleans = kinds >= STEP
        self.parents: Numbers = np.where((parents == NO_ROW) & (calls != NO_ROW), parents[calls], parents)
        """With the link of its call for a result that has none."""

    @classmethod
    def from_posts(cls, posts: Sequence[Post], starts: Sequence[int] = (0,)) -> Replies:
        """Return the replies among messages of one session, in their order.

        Where they are several stretches of it, `starts` has the first row of each: no exchange spans two.
        """
        has_hashes = any(post.link_hash is not None for post in posts)
        rows_by_id: dict[str | int | None, int] = {}
        rows_by_call: dict[int | None, int] = {}
        parents: list[int] = []
        calls: list[int] = []
        links: list[int] = []
        for row, post in enumerate(posts):
            parent = rows_by_id.get(post.link or post.link_hash, NO_ROW)
            is_erased_reply = post.link_hash is not None and post.is_reply
            parents.append(_keep_if_near(parent, post, posts) if is_erased_reply else parent)
            link = post.parent_hash if parent != NO_ROW or post.has_parent or post.kind == PERSON else None
            links.append(NO_LINK if link is None else link)
            calls.append(_keep_if_near(rows_by_call.get(post.hash_result(), NO_ROW), post, posts))
            rows_by_call.update(dict.fromkeys(post.hash_calls(), row))
            rows_by_id[post.message_id] = row
            if has_hashes:
                rows_by_id[hash_link(post.message_id)] = row
        return cls(
            kinds=np.array([post.kind for post in posts], np.uint8),
            ordinals=np.array([post.ordinal for post in posts], np.int64),
            parents=np.array(parents, np.int32),
            calls=np.array(calls, np.int32),
            session_starts=starts,
            links=np.array(links, np.int64),
        )

    @cached_property
    def has_links(self) -> bool:
        """Whether any row has a parent."""
        return bool(np.count_nonzero(self.parents != NO_ROW))

    @cached_property
    def requests(self) -> Numbers:
        """For each row, the person's message that it most likely answers, or `NO_ROW`. That of a person is itself."""
        boundaries = self.is_person.copy()
        boundaries[self._session_starts] = True
        latest = np.maximum.accumulate(np.where(boundaries, self._rows, NO_ROW))
        requests: Numbers = np.where(self.is_person[latest], latest, NO_ROW)
        if not self.has_links:
            return requests
        # A reply may continue another. Each round halves such a chain, and `NO_ROW` leads to itself.
        requests = np.append(np.where(self._is_linked_reply, self.parents, requests), [NO_ROW])
        while not np.array_equal(further := requests[requests], requests):
            requests = further
        return requests[:-1]

    def spread(self, marked: Booleans) -> Booleans:
        """Return the marked rows, and the replies that belong to one of them."""
        reached = marked.copy()
        if not marked.any():
            return reached
        first = int(marked.argmax())
        threads: dict[int, _Thread] = {}
        covered_end = 0
        marked_step = NO_ROW
        is_visited = marked | (self.parents != NO_ROW) | (self._calls != NO_ROW)
        for row in (first + np.flatnonzero(is_visited[first:])).tolist():
            kind, parent, call = self._kinds.item(row), self.parents.item(row), self._calls.item(row)
            if call != NO_ROW:
                reached[row] |= reached[call]
            if parent != NO_ROW:
                if kind >= STEP:  # a step with a mark and without a link may have been made for any open question
                    follows_step = parent < marked_step and row < self._find_reach_end(marked_step)
                    reached[row] |= reached[parent] or follows_step
                reached[row] = threads.setdefault(parent, _Thread()).add(kind, is_marked=reached.item(row))
            elif marked[row] and kind in {STEP, SYSTEM}:
                marked_step = row
            if reached[row] and (end := self._find_wait_end(row)) > covered_end:
                reached[row:end] |= self._is_unlinked_reply[row:end]
                covered_end = end
        return reached

    def list_replies(self, row: int) -> list[int]:
        """Return the replies to a person's message, in their order: those of its exchange, and those that link to it."""
        unlinked = row + np.flatnonzero(self._is_unlinked_reply[row : self._find_reach_end(row)])
        return sorted([*unlinked.tolist(), *self._linked_replies.get(row, ())])

    def list_children(self, row: int) -> list[int]:
        """Return the rows that link to a row, whoever said them."""
        rows, parents = self._by_parent
        children: list[int] = rows[parents.searchsorted(row) : parents.searchsorted(row, "right")].tolist()
        return children

    def find_linked_answer(self, row: int) -> int | None:
        """Return the last answer whose link leads to a person's message."""
        replies = self._linked_replies.get(row, ())
        return next((reply for reply in reversed(replies) if self._kinds.item(reply) == ANSWER), None)

    def find_linked_turn(self, row: int) -> list[int]:
        """Return the question that a linked reply is made for, and its replies up to that one; nothing without a link.

        Where all of a thread links to its first message, the question is what a person last said there before the call.
        """
        request = self.requests.item(row)
        if not self._is_linked_reply[row] or request == NO_ROW:
            return []
        call = row if self._calls.item(row) == NO_ROW else self._calls.item(row)
        people = (child for child in self.list_children(request) if self.is_person[child] and child < call)
        question = max(people, default=request)
        is_own = np.isin(self.requests, (request, question)) & self.is_reply | (self._kinds == SYSTEM)
        return [question, *(question + np.flatnonzero(is_own[question : row + 1])).tolist()]

    def find_exchange_answer(self, row: int) -> int | None:
        """Return the answer that ends a row's exchange, unless it has a link."""
        last = self._last_spoken.item(self._find_reach_end(row) - 1)
        is_answer_to_all = last > row and self._kinds.item(last) == ANSWER and self.parents.item(last) == NO_ROW
        return last if is_answer_to_all else None

    def _find_wait_end(self, row: int) -> int:
        """Return the same as `_find_reach_end`, but for a person after the exchanges that answer only other people."""
        end = self._find_reach_end(row)
        if self._kinds.item(row) != PERSON:
            return end
        later_starts = self._session_starts[self._session_starts.searchsorted(row, "right") :]
        session_end = later_starts.item(0) if len(later_starts) else len(self._rows)
        start = row
        while end < session_end and self._ordinals.item(end) - self._ordinals.item(row) <= WAIT_DISTANCE_MAX:
            if any(self._may_answer(later, row) for later in range(start, end)):
                break
            start, end = end, self._find_reach_end(end)
        return end

    def _may_answer(self, later: int, row: int) -> bool:
        is_own = self._links.item(later) in {NO_LINK, self._links.item(row)} or self.parents.item(later) == row
        return is_own and self._kinds.item(later) == ANSWER

    def _find_reach_end(self, row: int) -> int:
        """Return where the replies end that belong to a row by their place. No reply after a person's is one to the app."""
        ends = self._person_or_session_starts if self._kinds.item(row) == SYSTEM else self._exchange_starts
        return int(ends.item(ends.searchsorted(row, "right")))

    @cached_property
    def _last_spoken(self) -> Numbers:
        return np.maximum.accumulate(np.where(self._kinds == SYSTEM, NO_ROW, self._rows))

    @cached_property
    def _exchange_starts(self) -> Numbers:
        previous = self._last_spoken[:-1]
        follows_answer = (previous != NO_ROW) & (self._kinds[previous] == ANSWER)
        return self._add_session_bounds(1 + np.flatnonzero(self.is_person[1:] & follows_answer))

    @cached_property
    def _person_or_session_starts(self) -> Numbers:
        return self._add_session_bounds(np.flatnonzero(self.is_person))

    def _add_session_bounds(self, rows: Numbers) -> Numbers:
        return np.sort(np.concatenate([rows, self._session_starts, [len(self._rows)]]))

    @cached_property
    def _is_linked_reply(self) -> Booleans:
        is_linked: Booleans = self.is_reply & (self.parents != NO_ROW)
        return is_linked

    @cached_property
    def _is_unlinked_reply(self) -> Booleans:
        return self.is_reply & ~self._is_linked_reply

    @cached_property
    def _by_parent(self) -> tuple[Numbers, Numbers]:
        rows = np.flatnonzero(self.parents != NO_ROW)
        rows = rows[np.argsort(self.parents[rows], kind="stable")]
        return rows, self.parents[rows]

    @cached_property
    def _linked_replies(self) -> Mapping[int, Sequence[int]]:
        by_request: dict[int, list[int]] = {}
        rows = np.flatnonzero(self._is_linked_reply)
        for row, request in zip(rows.tolist(), self.requests[rows].tolist(), strict=True):
            by_request.setdefault(request, []).append(row)
        return by_request


def _keep_if_near(row: int, post: Post, posts: Sequence[Post]) -> int:
    return row if post.ordinal - posts[row].ordinal <= DISTANCE_MAX else NO_ROW


class _Thread:
    """The messages that link to one parent. They form exchanges of their own."""

    def __init__(self) -> None:
        self._has_mark = False
        self._is_answered = False

    def add(self, kind: int, *, is_marked: bool) -> bool:
        """Add the next message, and return whether it has the mark now."""
        if kind == PERSON and self._is_answered:
            self._has_mark = False
        self._has_mark |= is_marked
        if kind != SYSTEM:
            self._is_answered = kind == ANSWER
        return self._has_mark if kind >= STEP else is_marked
