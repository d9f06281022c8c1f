"""Compares the chat that an app shows with its session, and says how to make the session follow it. Pure.

An app sends its whole chat, its last messages, or the new one alone. Both sides are read as *turns*: a question with its
replies. The *anchor* is the last turn that both have. What the app has before it is never stored, and what follows decides:

| after the anchor, the session has | the app's further turns |
|---|---|
| nothing | are added |
| erased turns | are left out, one for each erased turn; the new question is always added |
| the app's question with an answer, its id in other words, or a turn that came with the same history | replace those |
| turns of another tab or program | are added after those |

What is replaced is set aside. It is erased only if the app names the edit.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import islice
from typing import Final, Literal, NamedTuple

type Kind = Literal["question", "answer", "call", "result", "other"]
type Intent = Literal["new", "replace"]

_SAME_TURN: Final = 2.0
_HALF_A_TURN: Final = 0.75
"""What speaks for an anchor. It takes the score of a whole turn: a single "yes" may be of another thread."""

_NEAR_TURNS: Final = 50
"""An anchor is among the last turns of one of the two chats, which bounds the work."""


class Line(NamedTuple):
    """What is compared of a message."""

    kind: Kind
    words: str = ""
    """Without white space."""
    id: str | None = None
    """The app's id."""
    call_hashes: frozenset[int] = frozenset()
    """Of the calls that it makes or answers."""
    digest: str | None = None
    """Stands for a question's files. None: they are unknown."""
    is_erased: bool = False
    continues_chat: bool | None = None
    """Whether a stored question came with the session's turn before it. None: it came without a history."""
    is_newer: bool = False
    """It was stored after the app had its chat."""
    is_recalled: bool = True
    """False for a message with `recall: false`, which a reply gets when its question is deleted."""


class StoredChat(NamedTuple):
    """The end of a session, with its erased messages, and without those that were set aside."""

    lines: Sequence[Line]
    is_whole: bool = True
    was_deleted: bool = False
    """An earlier session had its id."""
    used_ids: Collection[str] = ()
    """The app's ids that the session has or had."""
    erased_ids: Collection[str] = ()


class SentChat(NamedTuple):
    """The end of the app's chat."""

    lines: Sequence[Line]
    is_whole: bool = True
    intent: Intent | None = None


class Plan(NamedTuple):
    """What makes the session follow the app's chat."""

    missing: Sequence[int] = ()
    """The positions of the sent lines to add."""
    cut: int | None = None
    """The position of the first stored line that they replace, with all later ones."""
    erases: bool = False
    left_out: int = 0
    """Messages that the session lacks and does not get, since they may have been erased, or the chat has moved on."""
    continues_chat: bool | None = None
    """For the questions that are added. False: the model gets another history than the app shows, or the app's first."""
    is_final: bool = False
    """Earlier lines of either chat would not change it."""


@dataclass(eq=False)
class _Turn:
    start: int
    question: Line | None
    """None: the lines begin with a reply."""
    replies: dict[int, Line] = field(default_factory=dict)
    answer: Line | None = None
    """Its last reply, if that is an answer and not erased."""

    @property
    def positions(self) -> list[int]:
        return [*([] if self.question is None else [self.start]), *self.replies]

    @property
    def is_erased(self) -> bool:
        return all(line.is_erased for line in (self.question, *self.replies.values()) if line)

    @property
    def has_lost_answer(self) -> bool:
        return self.answer is None and any(line.is_erased for line in self.replies.values())

    @property
    def words(self) -> str | None:
        """Those of its question, if they are known."""
        return None if self.question is None or self.question.is_erased else self.question.words

    @property
    def id(self) -> str | None:
        return None if self.question is None or self.question.is_erased else self.question.id


class _Match(NamedTuple):
    """Turns that both chats have in a row."""

    score: float
    is_from_start: bool = False


class _Replies(NamedTuple):
    """How the replies of a turn differ."""

    missing: Sequence[int] = ()
    cut: int | None = None
    left_out: int = 0


def compare_chats(stored: StoredChat, sent: SentChat) -> Plan:
    """Return what makes a session follow a chat."""
    if all(line.kind == "other" for line in sent.lines):
        plan = Plan(is_final=sent.is_whole)
    else:
        plan = _Comparison(stored, sent).build_plan()
    if plan.cut is not None and any(line.is_newer for line in stored.lines[plan.cut :]):
        return Plan(left_out=len(plan.missing), is_final=plan.is_final)
    return plan._replace(missing=_add_other_lines(plan.missing, sent.lines, stored.used_ids))


class _Comparison:
    def __init__(self, stored: StoredChat, sent: SentChat) -> None:
        self._stored = stored
        self._sent = sent
        self._own_turns = _list_turns(stored.lines)
        self._live_turns = [turn for turn in self._own_turns if not turn.is_erased]
        self._turns = _list_turns(sent.lines)
        self._last = self._turns[-1]
        self._has_history = any(turn.replies or turn.id in stored.erased_ids for turn in self._turns[:-1])

    def build_plan(self) -> Plan:
        last = self._last
        if own := next(filter(self._is_under_way, reversed(self._live_turns)), None):
            return self._continue_turn(own)
        if last.question is None:  # replies to a chat that is gone would bring its subject back
            missing = [at for at in last.positions if self._live_turns and not self._is_erased(at)]
            return Plan(missing, left_out=len(last.positions) - len(missing), is_final=self._sent.is_whole)
        if self._sent.intent == "replace" and (own := _find_by_id(self._live_turns, last)):
            return self._replace_turn(own, [last])._replace(erases=True, is_final=True)
        if anchor := self._find_anchor():
            return self._follow_anchor(*anchor)
        return self._add_unrelated() if self._has_history else self._add_questions()

    def _is_under_way(self, own: _Turn) -> bool:
        """Return whether a stored turn has a reply of the app's last one. An id that differs tells of another run."""
        last = self._last
        if None not in {own.words, last.words} and own.words != last.words and not _have_same_id(own, last):
            return False
        is_latest = own is self._live_turns[-1]
        return any(
            _have_same_id(stored, reply) or (stored.is_newer or (is_latest and reply.id is None))
            for stored in own.replies.values()
            for reply in last.replies.values()
            if _is_same_reply(stored, reply)
        )

    def _continue_turn(self, own: _Turn) -> Plan:
        replies = self._compare_replies(own, self._last)
        return Plan(replies.missing, is_final=True)

    def _find_anchor(self) -> tuple[_Turn, _Turn] | None:
        """Take the longest run of common turns, then the longest after that, and so on."""
        pairs = sorted(self._rank_pairs(), reverse=True)
        anchor = (-1, -1)
        for *_, own_number, _, number in pairs:
            if own_number > anchor[0] and number > anchor[1]:
                anchor = own_number, number
        return None if anchor[0] < 0 else (self._own_turns[anchor[0]], self._turns[anchor[1]])

    def _rank_pairs(self) -> Iterator[tuple[float, bool, int, bool, int]]:
        """Yield each pair of turns that may be the anchor, after what ranks it."""
        own_turns, history = self._own_turns, self._turns[:-1]
        last_answered = max((number for number, turn in enumerate(own_turns) if turn.answer), default=-1)
        previous = {-1: _Match(0, is_from_start=True)} if self._stored.is_whole and self._sent.is_whole else {}
        for own_number, own in enumerate(own_turns):
            if own.is_erased:  # the app may still have it, or not
                shifted = {number + 1: match for number, match in previous.items()}
                previous = shifted | {number: max(each, shifted.get(number, each)) for number, each in previous.items()}
                continue
            first = 0 if len(own_turns) - own_number <= _NEAR_TURNS else max(0, len(history) - _NEAR_TURNS)
            previous = {
                number: match
                for number in range(first, len(history))
                if (match := _extend_match(previous.get(number - 1), own, history[number]))
            }
            # Without a history, the same words again are new unless they wait for their answer, or have none and the same id.
            is_known = own.answer is None and any(_have_same_id(own, history[number]) for number in previous)
            if self._has_history or own_number > last_answered or is_known:
                following = own_turns[own_number + 1 : own_number + 2]
                is_asked_again = any(turn.words == self._last.words for turn in following)
                for number, (score, is_from_start) in previous.items():
                    if score >= _SAME_TURN or is_from_start:
                        yield score, is_from_start and is_asked_again, own_number, is_from_start, number

    def _follow_anchor(self, own: _Turn, other: _Turn) -> Plan:
        later = [turn for turn in self._own_turns if turn.start > own.start]
        live = [turn for turn in later if not turn.is_erased]
        new, left_out = self._drop_erased([turn for turn in self._turns if turn.start > other.start], later)
        replies = self._compare_replies(own, other)
        if replies.cut is not None or not live:
            missing = [*replies.missing, *_list_positions(new)]
            left_out += replies.left_out
            is_final = replies.cut is None and not left_out and self._sent.intent != "replace"
            return Plan(missing, replies.cut, left_out=left_out, continues_chat=True, is_final=is_final)
        if new == [self._last] and self._waits_for_answer(live[-1]):
            return self._continue_turn(live[-1])
        if replaced := self._find_replaced(live, new[0], may_be_older_copy=left_out > 0):
            return self._replace_turn(replaced, new)._replace(left_out=left_out)
        return Plan(_list_positions(new), left_out=left_out, continues_chat=False)

    def _find_replaced(self, live: Sequence[_Turn], new: _Turn, *, may_be_older_copy: bool) -> _Turn | None:
        """Return the stored turn after the anchor that the app has replaced by `new`."""
        edited = _find_by_id(live, new)
        if new is self._last and self._sent.intent == "new":  # this app names its edits, so this is another tab
            return edited if edited and _is_same_question(edited, new) else None
        first = live[0]
        is_regenerated = len(live) == 1 and _is_same_question(first, new)
        is_forked = first.question is not None and first.question.continues_chat and not may_be_older_copy
        return edited or (first if is_regenerated or is_forked else None)

    def _replace_turn(self, own: _Turn, new: Sequence[_Turn]) -> Plan:
        """The same question stays, and only what follows it goes."""
        missing, cut = _list_positions(new), own.start
        if _is_same_question(own, new[0]):
            missing, cut = missing[1:], cut + 1
        lines = self._stored.lines
        first_live = next((at for at in range(cut, len(lines)) if not lines[at].is_erased), None)
        return Plan(missing, first_live, continues_chat=True if self._has_history else None)

    def _add_questions(self) -> Plan:
        """Without a history, an id proves little: a page may number its messages from 1 after each reload."""
        last, live = self._last, self._live_turns
        if live and self._turns == [last] and self._waits_for_answer(live[-1]):
            return self._continue_turn(live[-1])
        own = _find_by_id(live, last)
        if own and self._turns == [last] and _is_same_question(own, last):
            following = [turn.question for turn in live if turn.start > own.start][:1]
            if all(question and question.continues_chat for question in following):
                return self._replace_turn(own, [last])
        new, left_out = self._drop_erased(self._turns, ())
        is_final = self._sent.is_whole and self._sent.intent != "replace" and last.id not in self._stored.used_ids
        return Plan(_list_positions(new), left_out=left_out, is_final=is_final)

    def _add_unrelated(self) -> Plan:
        """A history without an anchor is added, unless it may have been erased, or the app rewrites it in every turn."""
        questions = [turn.question for turn in self._live_turns if turn.question]
        is_rewritten = any(question.continues_chat is False for question in questions[-1:])
        if not (self._stored.was_deleted or is_rewritten or any(line.is_erased for line in self._stored.lines)):
            return Plan(_list_positions(self._turns), continues_chat=False)
        new = self._list_input_turns()
        live = self._live_turns
        if live and self._waits_for_answer(live[-1]):
            plan = self._continue_turn(live[-1])
        elif live and (replaced := self._find_replaced(live, new[0], may_be_older_copy=True)):
            plan = self._replace_turn(replaced, new)
        else:
            plan = Plan(_list_positions(new), continues_chat=False)
        return plan._replace(left_out=len(_list_positions(self._turns)) - len(_list_positions(new)), is_final=False)

    def _list_input_turns(self) -> Sequence[_Turn]:
        """Return the last turn, after the questions that no reply separates from it."""
        answered = max((number for number, turn in enumerate(self._turns[:-1]) if turn.replies), default=-1)
        return self._drop_erased(self._turns[answered + 1 :], ())[0]

    def _waits_for_answer(self, own: _Turn) -> bool:
        return own.answer is None and _is_same_question(own, self._last)

    def _drop_erased(self, turns: Sequence[_Turn], stored: Iterable[_Turn]) -> tuple[list[_Turn], int]:
        """Return the turns that cannot be erased ones of `stored`, and the number of the others' messages.

        An erased message leaves no words, so without its id, each erased question stands for one that the app has.
        """
        erased = [turn for turn in stored if turn.question and turn.question.is_erased]
        kept, left_out = [], 0
        for turn in turns[:-1]:
            # An app may put a message of its own before each question.
            may_be_erased = erased and (turn.replies or not erased[0].replies)
            if may_be_erased or self._is_erased(turn.start):
                del erased[:1]
                left_out += len(turn.positions)
            else:
                kept.append(turn)
        return [*kept, turns[-1]], left_out

    def _is_erased(self, position: int) -> bool:
        return self._sent.lines[position].id in self._stored.erased_ids

    def _compare_replies(self, own: _Turn, other: _Turn) -> _Replies:
        own_end, end = _find_last_common_reply(own, other)
        later = {at: line for at, line in own.replies.items() if at > own_end}
        results = Counter(line.call_hashes for line in later.values() if line.kind == "result")
        erased = [line for line in later.values() if line.is_erased]
        erased_calls = {each for line in erased if line.kind == "call" for each in line.call_hashes}
        has_erased_answer = any(line.kind == "answer" for line in erased)
        missing, left_out = [], 0
        for at, line in other.replies.items():
            if at <= end or self._is_erased(at):
                left_out += at > end
            elif other is self._last and line.id is not None and line.kind != "result":
                missing.append(at)
            elif line.kind == "result" and results[line.call_hashes] > 0:
                results[line.call_hashes] -= 1
            elif line.call_hashes & erased_calls or (line.kind == "answer" and has_erased_answer):
                left_out += 1
            else:
                missing.append(at)
        if other is self._last or own.answer is None or own.answer not in later.values():
            return _Replies(missing, left_out=left_out)
        # The user may have added a message to the running loop, before the answer.
        is_replaced = bool(missing) if other.answer else self._has_later_copy(own.answer, other)
        if not is_replaced or left_out or self._follows_erased_turn(own):
            return _Replies(left_out=left_out + len(missing))
        return _Replies(missing, next(at for at, line in later.items() if line.kind != "result" and not line.is_erased))

    def _has_later_copy(self, answer: Line, other: _Turn) -> bool:
        later = (turn.answer for turn in self._turns if turn.start > other.start)
        return any(_is_same_reply(answer, each) for each in islice(filter(None, later), 1))

    def _follows_erased_turn(self, own: _Turn) -> bool:
        """Then it may be the replacement of a turn with the same question, whose answer an older tab still has."""
        number = self._own_turns.index(own)
        return number > 0 and self._own_turns[number - 1].is_erased


def _list_turns(lines: Sequence[Line]) -> list[_Turn]:
    turns: list[_Turn] = []
    live: _Turn | None = None
    for position, line in enumerate(lines):
        if line.kind == "question":
            turns.append(_Turn(position, line))
            live = live if line.is_erased else turns[-1]
        elif line.kind != "other":
            if not turns:
                turns.append(_Turn(position - 1, None))
            # A regeneration erases a turn's replies with all later turns, and the new replies follow those.
            may_be_new = line.is_recalled and not line.is_erased
            turn = live if live and live.has_lost_answer and may_be_new else turns[-1]
            turn.replies[position] = line
            if not line.is_erased:  # words before a step are no answer
                turn.answer = line if line.kind == "answer" else None
    return turns


def _list_positions(turns: Iterable[_Turn]) -> list[int]:
    return [position for turn in turns for position in turn.positions]


def _extend_match(match: _Match | None, own: _Turn, other: _Turn) -> _Match | None:
    """Return the match that ends with these turns, after `match` has ended just before them."""
    has_same_answer = own.answer is not None and other.answer is not None and _is_same_reply(own.answer, other.answer)
    has_same_id = _have_same_id(own, other)
    if own.words is None or other.words is None:
        score = _SAME_TURN * (has_same_answer or _find_last_common_reply(own, other)[1] > other.start)
    elif own.words == other.words:
        is_same = has_same_answer or own.answer is None or other.answer is None
        score = (_SAME_TURN if is_same else _HALF_A_TURN) + _SAME_TURN * has_same_id
    elif has_same_answer:  # the app has redacted its copy of the question
        score = _SAME_TURN if has_same_id else _HALF_A_TURN * (match is not None)
    else:
        return None
    if not score:
        return None
    return _Match(score) if match is None else match._replace(score=match.score + score)


def _find_last_common_reply(own: _Turn, other: _Turn) -> tuple[int, int]:
    """Return its positions in both chats, or else those of the question."""
    for own_position, stored in reversed(own.replies.items()):
        copies = [at for at, line in other.replies.items() if _is_same_reply(stored, line)]
        if copies:
            return own_position, next((at for at in copies if _have_same_id(stored, other.replies[at])), copies[-1])
    return own.start, other.start


def _find_by_id(turns: Sequence[_Turn], other: _Turn) -> _Turn | None:
    return next((turn for turn in reversed(turns) if _have_same_id(turn, other)), None)


def _have_same_id[Identified: (Line, _Turn)](own: Identified, other: Identified) -> bool:
    return other.id is not None and own.id == other.id


def _is_same_question(own: _Turn, other: _Turn) -> bool:
    if own.question is None or other.question is None or own.words != other.words:
        return False
    return None in {own.question.digest, other.question.digest} or own.question.digest == other.question.digest


def _is_same_reply(own: Line, other: Line) -> bool:
    """A front end's copy of an answer may have the words before a look-up, or lack the thinking in a text, or its end."""
    if own.is_erased or own.kind != other.kind or own.kind == "result":
        return False
    if own.kind == "call":
        return not own.call_hashes.isdisjoint(other.call_hashes)
    return own.words in other.words or other.words in own.words


def _add_other_lines(missing: Sequence[int], lines: Sequence[Line], used_ids: Collection[str]) -> list[int]:
    """A system message or a reply's reasoning is stored with the message after it."""
    positions, is_missing = set(missing), True
    for position, line in reversed(list(enumerate(lines))):
        if line.kind != "other":
            is_missing = position in positions
        elif is_missing and line.id not in used_ids:
            positions.add(position)
    return sorted(positions)
