"""The turns that leave a window: what is private to another speaker, and old ones of a default session, which admission decides. Pure."""

from collections.abc import Collection, Sequence
from itertools import pairwise
from typing import NamedTuple

import numpy as np

from engram.projections.primary.replies import ANSWER, NO_ROW, PERSON, Post, Replies, describe_post
from engram.projections.primary.rows import MessageRow


class SpokenPost(NamedTuple):
    """The place of a message, and who said it."""

    post: Post
    name: str | None
    has_text: bool


def describe_posts(messages: Sequence[MessageRow]) -> list[SpokenPost]:
    """Return the place and the speaker of each message."""
    return [SpokenPost(describe_post(message), message.name, bool(message.text)) for message in messages]


class HiddenTurns(NamedTuple):
    """What decides which messages leave the window."""

    private: Collection[int] = ()
    """The ordinals before `running_start` of private messages, of all that are not recalled, and of the replies to those."""
    sensitive: Collection[int] = ()
    """The same for the messages that admission may mask or withhold."""
    running_start: int = 0
    """The ordinal from which on a person's message is shown as it was said."""
    of_others: Collection[int] = ()
    """The ordinals before the question of what is private to other speakers."""

    @property
    def has_marks(self) -> bool:
        """Whether anything may be hidden."""
        return bool(self.private or self.sensitive or self.of_others)

    def select(self, spoken: Sequence[SpokenPost]) -> set[int]:
        """Return the ordinals to hide: the marked messages with their requests and replies, but no colleague's message."""
        posts = [each.post for each in spoken]
        ordinals = np.array([post.ordinal for post in posts], np.int64)
        replies = Replies.from_posts(posts)
        marked = np.isin(ordinals, list(self.private))
        # A turn that goes on into the running messages stays whole.
        later_people = ordinals[replies.is_person & (ordinals <= self.running_start)]
        sensitive = np.flatnonzero(np.isin(ordinals, list(self.sensitive)) & (ordinals < later_people.max(initial=0)))
        requests = replies.requests[sensitive]
        marked[sensitive] = True
        marked[requests[requests != NO_ROW]] = True
        hidden = set(ordinals[replies.spread(marked)].tolist()).union(self.of_others)
        for earlier, later in pairwise(spoken):
            if earlier.post.ordinal in hidden and _is_attachment(later, earlier):
                hidden.add(later.post.ordinal)
        return hidden


def _is_attachment(message: SpokenPost, previous: SpokenPost) -> bool:
    """A picture right after its sender's words, or after a result, belongs to those."""
    is_picture = message.post.kind == PERSON and not message.has_text
    return is_picture and previous.post.kind != ANSWER and message.name in {None, previous.name}
