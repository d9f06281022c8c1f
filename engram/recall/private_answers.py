"""Which new answers repeat a private message, and so are private themselves. Pure.

The sources are private messages, stored or earlier in the same write. Of a reply to one, and of a long private answer, only the
numbers and codes count, and only nearby: "Your balance is 4,812" is in no message of the user.
"""

from collections.abc import Sequence
from itertools import pairwise

import numpy as np

from engram.projections.primary.private_sources import (
    ANSWER_TOKENS_MAX,
    NEARBY_MESSAGES,
    SOURCE_CHARACTERS_MAX,
    PrivateSources,
)
from engram.projections.primary.replies import ANSWER, PERSON, Post, Replies, describe_post
from engram.projections.primary.rows import MessageRow, message_key
from engram.recall.text.call_text import describe_message
from engram.recall.text.repetition import PrivateTexts, PublicWords, Wording, read_wording


def find_repeating_answers(
    messages: Sequence[MessageRow], sources: PrivateSources, public_texts: Sequence[str] = ()
) -> set[str]:
    """Return the ids of those new messages that are the assistant's, need the mark, and lack it.

    `public_texts` are what the user said before `sources.latest`. With them the result is smaller, or the same.
    """
    chat = _Chat(sources, public_texts)
    rows = [*sources.latest, *messages]
    posts = [describe_post(row) for row in rows]
    private_replies = _find_private_replies(rows, posts)
    repeating: set[str] = set()
    for position, (row, post) in enumerate(zip(rows, posts, strict=True)):
        is_new = position >= len(sources.latest)
        is_private = row.private or row.ordinal in private_replies
        if is_new and row.role == "assistant" and not is_private and chat.is_repeating(row, post):
            repeating.add(row.message_id)
        is_marked = is_new and (row.private or row.message_id in repeating)
        chat.add(row, post, is_marked=is_marked, is_private=is_private or is_marked)
    return repeating


def _find_private_replies(rows: Sequence[MessageRow], posts: Sequence[Post]) -> set[int]:
    """Return the ordinals of replies that are surely private without a mark. With one, their own words would be sources.

    An erased message, or one before these rows, may give a reply another parent. Then it is compared like any answer.
    """
    gaps = (position for position, (row, later) in enumerate(pairwise(rows), 1) if later.ordinal > row.ordinal + 1)
    start = max(gaps, default=0)
    rows, posts = rows[start:], posts[start:]
    marked = np.array([row.private and post.kind == PERSON for row, post in zip(rows, posts, strict=True)], np.bool_)
    if not marked.any():
        return set()
    ordinals = {post.message_id: post.ordinal for post in posts}
    return {
        post.ordinal
        for post, is_reached in zip(posts, Replies.from_posts(posts).spread(marked).tolist(), strict=True)
        if is_reached and (post.link is None or ordinals.get(post.link, post.ordinal) < post.ordinal)
    }


class _Chat:
    """What the next answer of a session is compared with. It is given the session's messages in their order."""

    def __init__(self, sources: PrivateSources, public_texts: Sequence[str]) -> None:
        self._public = PublicWords()
        for text in public_texts:
            self._public.add(read_wording(text))
        self._texts = PrivateTexts(self._public)
        self._stored_numbers = {
            key: self._texts.add(read_wording(text), is_answer=role == "assistant")
            for key, (role, text) in sources.texts.items()
        }
        self._numbers: list[int | None] = []
        """For each message so far, the number of its private text."""
        self._questions: list[Wording] = []
        self._questions_by_id: dict[str, Wording] = {}
        """Also those of earlier exchanges, to which an answer may link."""
        self._is_answered = False

    def is_repeating(self, answer: MessageRow, post: Post) -> bool:
        """Return whether the next message repeats a private text, also in the arguments of its calls."""
        nearby = {number for number in self._numbers[-NEARBY_MESSAGES:] if number is not None}
        questions = self._questions[-NEARBY_MESSAGES:]
        if (parent := self._questions_by_id.get(post.link or "")) is not None:
            questions.append(parent)
        return self._texts.is_repeated(read_wording(describe_message(answer)), questions, nearby)

    def add(self, row: MessageRow, post: Post, *, is_marked: bool, is_private: bool) -> None:
        """Add the next message. `is_marked`: it is new, and gets the mark; `is_private`: it has that, or replies to one that has."""
        number = self._stored_numbers.get(message_key(row))
        if post.kind == PERSON and self._is_answered:
            self._questions, self._is_answered = [], False
        self._is_answered |= post.kind == ANSWER
        if is_private and number is None:
            wording = read_wording(row.text[:SOURCE_CHARACTERS_MAX])
            is_whole = post.kind == PERSON or (
                is_marked and (row.role != "assistant" or row.tokens <= ANSWER_TOKENS_MAX)
            )
            wording = wording if is_whole else wording.keep_codes()
            if wording.terms_by_word:
                number = self._texts.add(wording, is_answer=is_whole and row.role == "assistant")
        elif post.kind == PERSON and not is_private:
            self._questions.append(read_wording(row.text[:SOURCE_CHARACTERS_MAX]))
            self._questions_by_id[row.message_id] = self._questions[-1]
            self._public.add(self._questions[-1])
        self._numbers.append(number)
