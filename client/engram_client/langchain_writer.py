"""Brings a session up to date with the messages of a LangChain agent. `EngramMiddleware` is its entry."""

import logging
from collections.abc import Collection, Sequence
from itertools import takewhile
from operator import itemgetter
from typing import Final

from langchain_core.messages import BaseMessage

from engram_client import run_system
from engram_client.chat_comparison import ChatComparison, mark_continuation
from engram_client.chat_history import ChatHistory, HistoryEntry, Json
from engram_client.errors import ConflictError
from engram_client.framework_messages import WITHHELD_TEXT
from engram_client.langchain_messages import (
    FRAMEWORK,
    decode_entry,
    derive_message_id,
    describe_line,
    encode_for_prompt,
    encode_run_system,
    encode_withheld,
)
from engram_client.model_families import drop_claude_thinking
from engram_client.run_memory import RunMemory, read_erasures
from engram_client.synchronous.session import Session
from engram_client.wire import MessageView

_COMPARED_MESSAGES_MAX: Final = 50

_logger = logging.getLogger("engram_client")


class SessionWriter:
    """Stores what a session lacks of an agent's messages, under their ids. So none is stored twice, or again after it was forgotten."""

    def __init__(
        self, session: Session, memory: RunMemory, stored_until: object, rejected_ids: Collection[str]
    ) -> None:
        """`stored_until` and `rejected_ids` are from the agent's state."""
        self._session = session
        self._memory = memory
        self._stored_until = stored_until
        self._rejected_ids = rejected_ids

    def store(
        self, messages: Sequence[BaseMessage], doubtful: Sequence[BaseMessage] = (), *, has_question: bool = False
    ) -> list[str]:
        """Store the new messages. Those that are `doubtful` count as rejected; return their ids.

        `has_question`: a request has stored the last question, maybe redacted, so only what follows it can be new.
        """
        if has_question:
            messages = messages[find_end_of_last("human", messages) :]
            overlap = _find_same_id(_decode_latest(self._session.latest(1), messages), messages)
            start, continues_chat = overlap[1] if overlap else 0, False
        else:
            start, continues_chat = self._find_start(messages)
        new = messages[start:]
        rejected_ids = [each.id for each in new if each.id and any(each is other for other in doubtful)]
        encoded = _encode_new_messages(self._session, messages, new, self._stored_until)
        question_end = find_end_of_last("human", new)
        for position, message in enumerate(new):
            if message.id in self._rejected_ids or message.id in rejected_ids:
                encoded[position] = encode_withheld(message)
            elif message.type == "ai" and (position < question_end or self._memory.error):
                encoded[position] = list(map(drop_claude_thinking, encoded[position]))
            elif continues_chat and position == question_end - 1:
                encoded[position] = list(map(mark_continuation, encoded[position]))
        try:
            self._session.add_all(each for pieces in encoded for each in pieces)
        except ConflictError as error:
            if error.code not in {"message_deleted", "message_conflict"}:
                raise
            self._store_singly(new, encoded)
        return rejected_ids

    def _store_singly(self, new: Sequence[BaseMessage], encoded: Sequence[Sequence[Json]]) -> None:
        """Leave out what was forgotten, and the replies to an earlier question that was: an app may send those without ids."""
        question_end = find_end_of_last("human", new)
        is_hidden = False
        for position, (message, pieces) in enumerate(zip(new, encoded, strict=True)):
            is_hidden &= message.type != "human"
            try:
                self._session.add_all(() if is_hidden else pieces)
            except ConflictError as error:
                if error.code not in {"message_deleted", "message_conflict"}:
                    raise
                is_last = position == question_end - 1
                if message.type == "human" and self._follow_edit(message, pieces, is_last=is_last):
                    continue
                if error.code == "message_conflict":
                    raise
                _logger.warning("message %r was forgotten, and is not stored again", message.id)
                is_hidden = message.type == "human" and not is_last

    def _follow_edit(self, question: BaseMessage, pieces: Sequence[Json], *, is_last: bool) -> bool:
        """Replace the stored question with this id, and erase all after it. Return whether the session has this one now."""
        entries = ChatHistory(FRAMEWORK, self._session.messages().all()).all_entries
        copies = (
            each for each in reversed(entries) if each.message.role == "user" and each.message.content != WITHHELD_TEXT
        )
        entry = next((each for each in copies if _decode(each).id in {question.id, derive_message_id(question)}), None)
        if entry is None:
            return False
        stored = entry.message
        if self._memory.as_stored(question.content) == _decode(entry).content:
            return True
        if not is_last and stored.id != derive_message_id(question):
            return False  # an older copy of the chat has the words that an earlier edit has erased
        kept = {"id": None, "name": stored.name, "private": stored.private, "reply_to": stored.reply_to}
        self._session.rewind(stored, replacement=[{**piece, **kept, "metadata": stored.metadata} for piece in pieces])
        return True

    def _find_start(self, messages: Sequence[BaseMessage]) -> tuple[int, bool]:
        """Return where the part of `messages` ends that the session has, and whether that is its last turn.

        Within a run, its newest message tells.
        """
        latest = self._session.latest(1)
        stored = _decode_latest(latest, messages)
        overlap = _find_same_id(stored, messages)
        if overlap and not _has_earlier_replies(messages[overlap[1] :]):
            return self._skip_stored(stored, messages, *overlap), True
        latest = self._session.latest(_COMPARED_MESSAGES_MAX)
        stored = _decode_latest(latest, messages)
        same_id = _find_same_id(stored, messages)
        # A checkpoint's ids alone tell what is stored, and keep out what was erased.
        has_checkpoint = bool(self._stored_until) and any(message.id == self._stored_until for message in messages)
        same_answer = (len(stored), 0) if has_checkpoint else _find_same_answer(stored, messages)
        overlap = max(filter(None, [same_id, same_answer]), key=itemgetter(1))
        start = self._skip_stored(stored, messages, *overlap)
        comparison = self._compare(latest, messages)
        question_ids = {each.id for each in messages[min(start, comparison.turn_start) :] if each.type == "human"}
        # A stored id among them tells of an edit, or of a turn that is under way.
        if not comparison.has_history or any(each.id in question_ids for each in stored):
            return start, False
        comparison.refuse_fork()
        if has_checkpoint:
            return start, bool(same_id and same_id[0] == len(stored))
        return self._correct_start(comparison, start, same_id[1] if same_id else 0), comparison.continues_chat

    def _correct_start(self, comparison: ChatComparison, start: int, id_end: int) -> int:
        """Return `start` as the words and the erasures show it. `id_end`: the position after the last stored id, or 0."""
        erased = read_erasures(self._session) if comparison.needs_erasures else None
        by_words = comparison.find_start(erased, adopts_any=True)
        if comparison.continues_chat and by_words < comparison.turn_start:
            return max(by_words, id_end)
        if id_end and erased and not erased.messages and not comparison.continues_chat:
            return start  # another thread has written meanwhile
        if start < comparison.turn_start and not (id_end or by_words):
            _logger.warning("a run's messages lack the last turn of its session, and are added to it")
        return max(start, min(by_words, comparison.turn_start))

    def _compare(self, latest: Sequence[MessageView], messages: Sequence[BaseMessage]) -> ChatComparison:
        entries = ChatHistory(FRAMEWORK, latest).all_entries
        stored = [(entry.message, describe_line(decode_entry(entry), str)) for entry in entries]
        return ChatComparison(latest, stored, [describe_line(each, self._memory.as_stored) for each in messages])

    def _skip_stored(
        self, stored: Sequence[BaseMessage], messages: Sequence[BaseMessage], stored_end: int, end: int
    ) -> int:
        """Return `end`, moved past what both have after their overlap, and past what a checkpoint knows to be stored."""
        for old, new in zip(stored[stored_end:], messages[end:], strict=False):
            is_rewritten = old.type == "system" and end < len(_list_opening(messages))
            if not (is_rewritten or _say_the_same(old, new)):
                break
            end += 1
        ids = [message.id for message in messages[end:]]
        if self._stored_until and self._stored_until in ids:
            end += ids.index(self._stored_until) + 1
        return end


def _has_earlier_replies(messages: Sequence[BaseMessage]) -> bool:
    return any(message.type in {"ai", "tool"} for message in messages[: find_end_of_last("human", messages)])


def _decode(entry: HistoryEntry) -> BaseMessage:
    message = decode_entry(entry)
    message.id = message.id or entry.message.id
    return message


def _decode_latest(latest: Sequence[MessageView], state: Sequence[BaseMessage]) -> list[BaseMessage]:
    """Return the latest messages, without a rejected question that `state` asks again."""
    messages = []
    for entry in ChatHistory(FRAMEWORK, latest).all_entries:
        message = _decode(entry)
        if entry.message.content != WITHHELD_TEXT or not any(_say_the_same(message, each) for each in state[-1:]):
            messages.append(message)
    return messages


def _list_opening(messages: Sequence[BaseMessage]) -> list[BaseMessage]:
    return list(takewhile(lambda message: message.type == "system", messages))


def list_sent_opening(messages: Sequence[BaseMessage], stored_until: object) -> list[BaseMessage]:
    """Return the system messages that the state begins with, unless they are an earlier run's, from a checkpoint."""
    if stored_until and any(message.id == stored_until for message in messages):
        return []
    return _list_opening(messages)


def _encode_new_messages(
    session: Session, messages: Sequence[BaseMessage], new: Sequence[BaseMessage], stored_until: object
) -> list[list[Json]]:
    """Return the engram messages for each of `new`, which is the end of `messages`."""
    opening = _list_opening(new)
    if len(messages) - len(new) > len(list_sent_opening(messages, stored_until)) > 0:
        opening = []  # a remark within a chat that was sent whole
    question_end = find_end_of_last("human", new)
    has_history = any(message.type == "ai" for message in new[:question_end])
    encode_opening = encode_run_system
    if opening and not has_history:
        stored = read_both_ends(session, needs_current=True)
        if not run_system.can_replace_system(stored, has_question=question_end > 0):
            encode_opening = encode_for_prompt
    # An app may use one id for the system messages of all its runs.
    unnamed: list[list[Json]] = [[{**piece, "id": None} for piece in encode_opening(message)] for message in opening]
    return [*unnamed, *map(encode_for_prompt, new[len(opening) :])]


def read_both_ends(session: Session, *, needs_current: bool) -> list[MessageView]:
    """Return a session's first and latest messages; with `needs_current`, also those with the current system messages."""
    latest = session.latest(run_system.LATEST_MESSAGES)
    if len(latest) < run_system.LATEST_MESSAGES:
        return latest
    opening = session.messages().page(None, limit=run_system.OPENING_MESSAGES).items
    if needs_current and run_system.needs_whole_chat(opening, latest):
        return session.messages().all()
    return [*opening, *latest]


def _find_same_id(stored: Sequence[BaseMessage], messages: Sequence[BaseMessage]) -> tuple[int, int] | None:
    """Return the positions after the last message that both have. Every run may open with the same system message."""
    positions = {message.id: position for position, message in enumerate(stored)}
    for end in range(len(messages), len(_list_opening(messages)), -1):
        message = messages[end - 1]
        position = positions.get(message.id)
        # Another question under a stored id is an edit.
        if position is not None and (message.type != "human" or _say_the_same(stored[position], message)):
            return position + 1, end
    return None


def _find_same_answer(stored: Sequence[BaseMessage], messages: Sequence[BaseMessage]) -> tuple[int, int]:
    """Return the positions after the answer that precedes the question; if it is not stored, after the last reply and 0."""
    end = find_end_of_last("ai", messages[: find_end_of_last("human", messages)])
    for stored_end in range(len(stored), 0, -1):
        if end and _say_the_same(stored[stored_end - 1], messages[end - 1]):
            return stored_end, end
    return max(find_end_of_last("ai", stored), find_end_of_last("tool", stored)), 0


def find_end_of_last(kind: str, messages: Sequence[BaseMessage]) -> int:
    """Return the position after the last message of a type, or 0."""
    return next((end for end in range(len(messages), 0, -1) if messages[end - 1].type == kind), 0)


def _say_the_same(one: BaseMessage, other: BaseMessage) -> bool:
    # A front end keeps only the text of an answer, while two questions may differ in their pictures.
    names = ("type", "text", "tool_calls") if one.type == "ai" else ("type", "content", "tool_call_id")
    return all(getattr(one, name, None) == getattr(other, name, None) for name in names)
