"""Reads the part of a session that `replies` needs to decide some of its replies. It decides nothing itself.

A reply depends on earlier rows only: its call, and its exchange or else its parent and the parent's thread. Those that are replies
have dependencies of their own. What the session has between them is not read, so a link's distance costs nothing.
"""

from collections.abc import Iterable, Iterator, Sequence
from heapq import heappop, heappush
from itertools import takewhile

from engram.chat_formats.links import hash_link
from engram.projections.primary.post_reader import Excerpts, MarkedPost, PostReader
from engram.projections.primary.replies import (
    ANSWER,
    DISTANCE_MAX,
    PERSON,
    STEP,
    SYSTEM,
    WAIT_DISTANCE_MAX,
    Post,
)


def read_with_dependencies(reader: PostReader, ordinals: range) -> Excerpts:
    """Return the rows at the ordinals, and the earlier ones that their replies may belong to."""
    _DependencyWalk(reader, ordinals).run()
    return reader.collect()


class _DependencyWalk:
    """Follows the replies that are needed, the latest first: so each exchange and each thread is walked once."""

    def __init__(self, reader: PostReader, ordinals: range) -> None:
        self._reader = reader
        self._ordinals = ordinals
        self._needed: set[int] = set()
        self._pending: list[int] = []
        """A heap of the negated ordinals of those that are not followed yet."""
        self._walked_parents: set[int] = set()
        self._exchange_start = ordinals.stop
        """Of the last exchange that was walked."""

    def run(self) -> None:
        for row in self._iter_between(self._ordinals.start, self._ordinals.stop):
            self._need(row.post)
            self._read_parent_of_marked_system(row)
        while self._pending:
            self._follow(self._reader.read_at(-heappop(self._pending)).post)

    def _need(self, post: Post) -> None:
        if post.is_reply and post.ordinal not in self._needed:
            self._needed.add(post.ordinal)
            heappush(self._pending, -post.ordinal)

    def _follow(self, reply: Post) -> None:
        parent = self._find_parent(reply)
        if (call := self._find_call(reply)) is not None:
            self._need(call)
            parent = parent or self._find_parent(call)
        if parent is None:
            self._walk_exchange(reply)
        elif parent.ordinal < self._ordinals.start:  # else all between the two is needed anyway
            self._need(parent)
            self._walk_thread(reply, parent)
            self._walk_marked_steps(reply, parent)

    def _find_call(self, result: Post) -> Post | None:
        call_hash = result.hash_result()
        if call_hash is None:
            return None
        near = self._iter_between(result.ordinal - DISTANCE_MAX, result.ordinal)
        return next((row.post for row in near if call_hash in row.post.hash_calls()), None)

    def _find_parent(self, post: Post) -> Post | None:
        if post.link_hash is None:
            ordinal = self._reader.find_parent(post)
            return None if ordinal is None else self._reader.read_at(ordinal).post
        earlier = self._iter_between(post.ordinal - DISTANCE_MAX if post.is_reply else 0, post.ordinal)
        return next((row.post for row in earlier if hash_link(row.post.message_id) == post.link_hash), None)

    def _walk_exchange(self, reply: Post) -> None:
        """Need the exchange of a reply without a parent, and read the people who may still have waited at its start."""
        if reply.ordinal >= self._exchange_start:
            return
        first_spoken = reply
        for row in _take_exchange(self._reader.iter_before(reply.ordinal)):
            self._need(row.post)
            if row.post.kind != SYSTEM:
                first_spoken = row.post
        self._exchange_start = start = first_spoken.ordinal
        last_answer = next((row.post for row in self._reader.iter_before(start) if row.post.kind != SYSTEM), None)
        if last_answer is not None and last_answer.has_parent:
            list(self._iter_between(start - WAIT_DISTANCE_MAX, start))

    def _walk_thread(self, reply: Post, parent: Post) -> None:
        """Need what links to a parent before a reply, and the results of the calls among that."""
        if parent.ordinal in self._walked_parents:
            return
        self._walked_parents.add(parent.ordinal)
        members = [row.post for row in self._reader.list_linked(hash_link(parent.message_id), reply.ordinal)]
        for member in members:
            self._need(member)
        self._need_results([member for member in members if member.hash_calls()], reply.ordinal)

    def _need_results(self, calls: Sequence[Post], end: int) -> None:
        """Need the results before `end` of some calls, which are given the latest first."""
        call_hashes = {call_hash for call in calls for call_hash in call.hash_calls()}
        for call in calls:
            for row in self._iter_between(call.ordinal, min(call.ordinal + DISTANCE_MAX + 1, end)):
                if row.post.hash_result() in call_hashes:
                    self._need(row.post)
            end = call.ordinal

    def _walk_marked_steps(self, reply: Post, parent: Post) -> None:
        """Need the steps with a mark in a linked reply's exchange. Their mark reaches it, unless they have a parent."""
        for row in _take_exchange(self._reader.iter_skipping_people(parent.ordinal, reply.ordinal)):
            post = row.post
            if post.kind == STEP and post.link == parent.message_id:
                return  # it is in the thread, and walks on from there
            if post.kind == STEP and (row.is_marked or row.is_erased):  # a far link marks an erased one
                self._need(post)
            self._read_parent_of_marked_system(row)

    def _read_parent_of_marked_system(self, row: MarkedPost) -> None:
        """Without its parent, such a message would count as a step that has none."""
        if row.is_marked and row.post.kind == SYSTEM:
            self._find_parent(row.post)

    def _iter_between(self, first: int, end: int) -> Iterator[MarkedPost]:
        return takewhile(lambda row: row.post.ordinal >= first, self._reader.iter_before(end))


def _take_exchange(before_reply: Iterable[MarkedPost]) -> Iterator[MarkedPost]:
    """Yield the rows before a reply, which come the latest first, up to the answer that ended the previous exchange."""
    precedes_person = False
    for row in before_reply:
        if row.post.kind == ANSWER and precedes_person:
            return
        if row.post.kind != SYSTEM:
            precedes_person = row.post.kind == PERSON
        yield row
