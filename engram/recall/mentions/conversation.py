"""The messages of one session as turns: each message of a person, with the replies that most likely answer it. Pure."""

from collections.abc import Sequence

from engram.projections.primary.replies import ANSWER, NO_ROW, PERSON, STEP, Post, Replies
from engram.recall.mentions.items import Item

Turn = Sequence[Item]


class Conversation:
    """Each message is in one turn. The replies before any person's message form a turn, too."""

    def __init__(self, messages: Sequence[Item]) -> None:
        self._messages = messages
        self._replies = Replies.from_posts([item.post or _describe_plain(item) for item in messages])
        self._requests: list[int] = self._replies.requests.tolist()
        turns: dict[int, list[Item]] = {}
        for item, request in zip(messages, self._requests, strict=True):
            turns.setdefault(request, []).append(item)
        self._rows = {turn[0]: request for request, turn in turns.items()}
        self._turns = turns
        self.turns: Sequence[Turn] = list(turns.values())
        self.last_turn: Turn = turns[self._requests[-1]]
        """That of the last message."""
        self.pairs = [(self._find_previous(request), turn) for request, turn in turns.items()]
        """Each turn, after the one that its person goes on from."""

    def add_shared_replies(self, turn: Turn) -> Turn:
        """Return a turn with all replies that belong to its person's message, also those that are in a later turn."""
        request = self._rows[turn[0]]
        if request == NO_ROW:
            return turn
        later = (row for row in self._replies.list_replies(request) if self._requests[row] != request)
        return [*turn, *(self._messages[row] for row in later)]

    def _find_previous(self, request: int) -> Turn:
        """Return the turn of the message that a person's links to, or else follows, up to that message."""
        if request <= 0:
            return ()
        parent = self._replies.parents.item(request)
        previous = request - 1 if parent == NO_ROW else parent
        turn = self._turns[self._requests[previous]]
        last = self._messages[previous]
        return turn if turn[-1] is last else turn[: turn.index(last) + 1]


def _describe_plain(item: Item) -> Post:
    """Such a message has neither a call nor a result, so its ordinal does not matter."""
    kind = PERSON if item.role == "user" else ANSWER if item.role == "assistant" else STEP
    return Post(0, item.item_id, kind)
