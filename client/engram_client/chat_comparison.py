"""Compares the chat that an app sends with the end of its session, to find the turns that the session has missed. Pure.

Only what follows the session's last turn can be missed, so a message that was forgotten earlier in the chat is not stored again.
Whether something was erased after that turn, the node tells. client-ts/src/frameworks/new_messages.ts has the same rules.
"""

import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Final, Literal, NamedTuple

from engram_client.errors import ConflictError
from engram_client.message_limits import FILE_PLACEHOLDER
from engram_client.wire import ErasedMessages, MessageView

Json = Mapping[str, Any]

_CONTINUES_FIELD: Final = "continues_chat"
"""In a question's `data`: its run had the session's turn before it, so another question after the same turn is a fork."""

_COMPARED_CHARACTERS_MAX: Final = 20_000
"""A longer text may have been shortened."""

_SAME_TURN: Final = 2.0
_SAME_QUESTION: Final = 0.75
_SAME_START: Final = 0.5
"""What speaks for a way to align two chats. It takes the score of one whole turn: a single "yes" may be of another thread."""

_logger = logging.getLogger("engram_client")


class Line(NamedTuple):
    """What is compared of a message."""

    kind: Literal["question", "answer", "step", "other"]
    key: str = ""
    """The words without white space; of a step, the ids of its calls or results."""


class _Turn(NamedTuple):
    position: int
    question: str
    answer: str | None


def describe_words(kind: Literal["question", "answer"], text: str, as_stored: Callable[[str], str]) -> Line:
    """Return the line for a question or an answer. A framework may join or split the parts of a text."""
    words = FILE_PLACEHOLDER.sub("", as_stored(text))
    return Line(kind, "".join(words.split())[:_COMPARED_CHARACTERS_MAX])


def describe_step(kind: Literal["call", "result"], ids: Iterable[object]) -> Line:
    """Return the line for a reply with calls, or for a result."""
    return Line("step", f"{kind} {list(ids)}")


def find_turn_start(lines: Sequence[Line]) -> int:
    """Return where the last turn begins: at the user's last messages that no reply separates."""
    start = max((position for position, line in enumerate(lines) if line.kind == "question"), default=0)
    for position in reversed(range(start)):
        if lines[position].kind in {"answer", "step"}:
            break
        if lines[position].kind == "question":
            start = position
    return start


def mark_continuation(message: Json) -> Json:
    """Return an engram message of a run that had the session's last turn. Only a question is marked."""
    if message.get("role") != "user":
        return message
    return {**message, "data": {**(message.get("data") or {}), _CONTINUES_FIELD: True}}


class ChatComparison:
    """The messages of a run beside a session's newest ones."""

    def __init__(
        self, latest: Sequence[MessageView], stored: Sequence[tuple[MessageView, Line]], sent: Sequence[Line]
    ) -> None:
        """`latest`: the newest messages. `stored`: those of them that begin a message of the framework, with its line."""
        self._latest = latest
        self._views = [view for view, _ in stored]
        self._stored = [line for _, line in stored]
        self._sent = sent
        self._stored_turns = _list_turns(self._stored)
        self._sent_turns = _list_turns(sent)
        self.turn_start = find_turn_start(sent)
        self.has_history = any(line.kind in {"answer", "step"} for line in sent[: self.turn_start])
        self.continues_chat = False
        """`find_start` has found the session's last turn in the history."""

    @property
    def needs_erasures(self) -> bool:
        """Whether `find_start` depends on what was erased. Mostly the session ends just where the new turn begins."""
        copies = self._list_copies()
        is_plain = (
            len(copies) == 1 and self._align(None) is not None and self._skip_stored(copies[0]) >= self.turn_start
        )
        return self.has_history and not is_plain

    def refuse_fork(self) -> None:
        """Raise ConflictError if the chats go on differently after their last common turn, and the session's came with that history."""
        common = self._list_common_turns()
        if not common or common[-1][0] == len(self._stored_turns) - 1:
            return
        own, other = self._stored_turns[common[-1][0] + 1], self._sent_turns[common[-1][1] + 1]
        # If the answer is the same, the app has only rewritten its copy of the question.
        if (
            own.answer is None
            or own.question == other.question
            or (other.answer and _is_same_answer(own.answer, other.answer))
        ):
            return
        data = self._views[own.position].data
        if isinstance(data, dict) and data.get(_CONTINUES_FIELD):
            raise ConflictError(
                "the messages leave out a turn that the session has after the same history, so they are an edit or an "
                "older copy of the chat: after an edit, call session.rewind; else load the chat again"
            )

    def find_start(self, erased: ErasedMessages | None, *, adopts_any: bool) -> int:
        """Return the position from which the sent messages are new. Beyond `turn_start`, the session has a part of that turn.

        `erased` is None if it is not needed. `adopts_any`: a history that has nothing in common
        with the session is new, too; otherwise only an empty session takes it.
        """
        if not self.has_history:
            return 0
        has_erased = erased is not None and erased.messages > 0
        position = self._align(erased)
        if position is None and self._stored_turns and (not adopts_any or self._list_common_turns()):
            _logger.warning("a run's messages lack the last turn of its session, and the model gets the session's")
            return self.turn_start
        if position is None:
            return self._hide(0) if has_erased else 0
        self.continues_chat = True
        if any(
            turn.position == position and _score(turn, self._stored_turns[-1]) < _SAME_TURN for turn in self._sent_turns
        ):
            _logger.warning(
                "a run's messages have another last answer than its session, and the model gets the session's"
            )
        start = self._skip_stored(position)
        if start >= self.turn_start or self._is_unbroken(self._stored_turns[-1].position, erased):
            return start
        return self._hide(start, self._find_last_answer(position, start, erased))

    def _list_common_turns(self) -> list[tuple[int, int]]:
        """Return the numbers, among the stored and the sent turns, of each answered turn that both have."""
        return [
            (stored_at, sent_at)
            for stored_at, own in enumerate(self._stored_turns)
            for sent_at, other in enumerate(self._sent_turns[:-1])
            if own.answer and other.answer and _score(own, other) == _SAME_TURN
        ]

    def _hide(self, start: int, end: int | None = None) -> int:
        end = self.turn_start if end is None else end
        if end > start:
            _logger.warning("%d earlier messages are not stored, since they may have been erased", end - start)
        return end

    def _find_last_answer(self, position: int, start: int, erased: ErasedMessages | None) -> int | None:
        """Return the position after the session's last answer, if nothing is erased after that, as when it was regenerated."""
        last = self._stored[-1]
        if last.kind != "answer" or not self._is_unbroken(len(self._stored) - 1, erased):
            return None
        answers = [at for at in range(position, self.turn_start) if self._sent[at].kind == "answer"]
        same = [at for at in answers if _is_same_answer(self._sent[at].key, last.key)]
        return max(start, same[-1] + 1) if same else None

    def _is_unbroken(self, position: int, erased: ErasedMessages | None) -> bool:
        """Return whether it is known that nothing is erased after a stored message."""
        if erased is None:
            return False
        later = self._latest[max(0, len(self._latest) - erased.followed_by) :]
        return erased.messages == 0 or any(view.id == self._views[position].id for view in later)

    def _list_copies(self) -> list[int]:
        """Return the positions of the session's last question. A second "yes" is not the first."""
        if not self._stored_turns:
            return []
        last = self._stored_turns[-1]
        is_new = len(self._sent) - 1 if last.answer is not None else None
        return [
            turn.position for turn in self._sent_turns if turn.question == last.question and turn.position != is_new
        ]

    def _align(self, erased: ErasedMessages | None) -> int | None:
        """Return the copy that fits best by the turns before it. Of equal fits the last counts, unless one makes both begin together."""
        # What precedes a gap would be out of step with the sent messages.
        earlier = [turn for turn in self._stored_turns[:-1] if self._is_unbroken(turn.position, erased)]
        stored = [*earlier, *self._stored_turns[-1:]]
        is_whole = erased is not None and erased.messages == 0 and erased.followed_by == len(self._latest)
        copies = self._list_copies()
        best: tuple[float, int] | None = None
        for count, turn in enumerate(self._sent_turns, 1):
            if turn.position not in copies:
                continue
            score = _SAME_START if is_whole and count == len(stored) else 0.0
            for own, other in zip(reversed(stored), reversed(self._sent_turns[:count]), strict=False):
                if own.question != other.question:
                    break
                score += _score(own, other)
            if score >= (best[0] if best else _SAME_TURN):
                best = score, turn.position
        return best[1] if best else None

    def _skip_stored(self, position: int) -> int:
        """Return the position after what the session has of its last turn, whose question is at `position`."""
        last = self._stored_turns[-1]
        stored_steps = {line for line in self._stored[last.position :] if line.kind == "step"}
        start = position + 1
        for at in range(position + 1, len(self._sent)):
            line = self._sent[at]
            if line.kind == "question":
                break
            if line in stored_steps or (line.kind != "other" and last.answer is not None):
                start = at + 1
        return start


def _list_turns(lines: Sequence[Line]) -> list[_Turn]:
    turns: list[_Turn] = []
    for position, line in enumerate(lines):
        if line.kind == "question":
            turns.append(_Turn(position, line.key, None))
        elif line.kind != "other" and turns:  # words before a step are no answer
            turns[-1] = turns[-1]._replace(answer=line.key if line.kind == "answer" else None)
    return turns


def _score(one: _Turn, other: _Turn) -> float:
    if one.question != other.question:
        return 0.0
    is_same = one.answer is None or other.answer is None or _is_same_answer(one.answer, other.answer)
    return _SAME_TURN if is_same else _SAME_QUESTION


def _is_same_answer(one: str, other: str) -> bool:
    """A front end's copy may have the words before a look-up, or lack the thinking in a text."""
    return one in other or other in one
