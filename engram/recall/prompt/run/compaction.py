"""Compaction: chooses how much is shown of each step before the last batch of a run. Pure.

The room is given away in this order:

1. what the user has said, with the answer before each message, the first task, and the agent's plan for it;
2. the app's messages between steps, and the steps of the tools that it wants kept;
3. the other steps, as `working_set` orders them.
"""

import math
from collections.abc import Collection, Iterator, Sequence
from itertools import takewhile
from typing import Final

from engram.recall.prompt.chat.chat import LABEL_TOKENS
from engram.recall.prompt.run.run import Run
from engram.recall.prompt.run.working_set import Form, share_room
from engram.recall.prompt.steps.lines import HEADING_TOKENS
from engram.recall.prompt.steps.outlines import Outline

TASKS_SHARE: Final = 7 / 8
CUT_TASK_SHARE: Final = 2 / 3
"""Of the room, for whole tasks; and of what is left, for one that is longer."""

REQUESTS_SHARE: Final = 1 / 2
"""Of the rest, for the user's other messages and the answers between them."""

ANSWERS_SHARE: Final = 1 / 3
"""Within this part of it, those answers are whole: "Yes, do that" means the plan before it."""

PLANS_SHARE: Final = 1 / 6
SYSTEM_SHARE: Final = 1 / 6
"""Of what is left each time: for plans, and for the app's messages between steps."""

REQUEST_SHARE: Final = 1 / 24
REQUEST_TOKENS_MIN: Final = 100
ANSWER_TOKENS: Final = 48
"""What stays of a long message that has no room to be whole."""


class Compaction:
    """The form of each step of a run, so that they cost at most `room`.

    A lower `limit` makes room for the first step of a batch, and takes nothing from the tasks.
    """

    def __init__(self, run: Run, room: int, limit: int | None = None) -> None:
        self.steps = steps = run.steps
        self.forms = [Form.OMITTED] * len(steps)
        self.spent = LABEL_TOKENS
        self._room = room
        self._request_tokens = max(int(room * REQUEST_SHARE), REQUEST_TOKENS_MIN)
        self._spoken = [step.list_spoken() for step in steps]
        self._kept: dict[int, int] = {}
        """The tokens of the messages that stay even if their steps do not, by ordinal."""
        exchanges = list(self._list_exchanges())
        requests = [exchange[0] for exchange in exchanges]
        tasks = self._keep_tasks(requests, run.task)
        self.task_tokens = self.spent
        self._room = room if limit is None else min(room, limit)
        self._keep_exchanges(exchanges)
        self._keep_plans({each.ordinal for each in (*tasks, *requests[:2]) if each.ordinal in self._kept})
        self._keep_system_messages()
        self._fill(run.kept_tools)

    def list_spoken(self, position: int) -> Iterator[tuple[Outline, int]]:
        """Yield the messages that are shown of a step that is a line or omitted, each with its tokens."""
        return self._grant(position, self.forms[position])

    def _grant(self, position: int, form: Form) -> Iterator[tuple[Outline, int]]:
        for message in self._spoken[position]:
            if message.ordinal in self._kept:
                yield message, self._kept[message.ordinal]
            elif form is not Form.OMITTED:
                yield message, self._count_short_form(message)

    def _count_short_form(self, message: Outline) -> int:
        return min(message.spoken_tokens, ANSWER_TOKENS if message.kind == "reply" else self._request_tokens)

    def _keep_tasks(self, requests: Sequence[Outline], task: int | None) -> list[Outline]:
        """Which request is the task cannot be known: keep the latest, the latest long one, and the first."""
        long_requests = [each for each in requests if each.spoken_tokens > self._request_tokens]
        tasks = [*requests[:1], *long_requests[:1], *(each for each in requests if each.ordinal == task)]
        for position, message in enumerate(tasks):
            tokens = self._count_short_form(message)
            self._keep(message, tokens, self._room if position else math.inf)
        for message in tasks:
            if not self._keep(message, message.spoken_tokens, self._room * TASKS_SHARE):
                self._keep(message, int((self._room - self.spent) * CUT_TASK_SHARE), self._room * TASKS_SHARE)
        return tasks

    def _keep_plans(self, tasks: Collection[int]) -> None:
        """An agent's first words on a task are often its plan. They also end the task's turn, which then stays cached."""
        spent_max = self.spent + (self._room - self.spent) * PLANS_SHARE
        for position in reversed(range(1, len(self.steps))):
            if self.steps[position - 1].ordinal not in tasks:
                continue
            for plan in [each for each in self.steps[position].messages if each.line.words][:1]:
                lengths = plan.spoken_tokens, min(plan.spoken_tokens, self._request_tokens)
                is_kept = any(self._keep(plan, tokens, spent_max) for tokens in lengths)
                if is_kept and plan not in self._spoken[position]:
                    self._spoken[position].insert(0, plan)

    def _keep_exchanges(self, exchanges: Sequence[Sequence[Outline]]) -> None:
        free_tokens = self._room - self.spent
        requests_max = self.spent + free_tokens * REQUESTS_SHARE
        answers_max = self.spent + free_tokens * ANSWERS_SHARE
        for exchange in exchanges:
            if not all(self._keep(message, self._count_short_form(message), requests_max) for message in exchange):
                break
        kept = [exchange for exchange in exchanges if exchange[0].ordinal in self._kept]
        for request, *_ in kept:
            self._keep(request, request.spoken_tokens, requests_max)
        for _, *answers in kept:
            for answer in answers:
                self._keep(answer, answer.spoken_tokens, answers_max)

    def _list_exchanges(self) -> Iterator[list[Outline]]:
        """Yield each request with the answer before it, newest first. Of a row of "continue", the last is enough.

        A system message after an answer begins a turn, too.
        """
        later_text: str | None = None
        for position in reversed(range(len(self.steps))):
            for message in reversed(self._spoken[position]):
                answers = [each for each in self._spoken[position - 1][-1:] if position and each.kind == "reply"]
                is_request = message.kind == "request" or (message.kind == "system" and answers)
                if is_request and not (later_text and message.short_text == later_text):
                    later_text = message.short_text
                    yield [message, *answers]

    def _keep(self, message: Outline, tokens: int, spent_max: float) -> bool:
        """Give a message at least so many tokens, if all then costs at most `spent_max`."""
        before = self._kept.get(message.ordinal)
        added = tokens + _count_gap(message) if before is None else max(tokens - before, 0)
        if added and self.spent + added > spent_max:
            return False
        self.spent += added
        self._kept[message.ordinal] = max(tokens, before or 0)
        return True

    def _keep_system_messages(self) -> None:
        """They have a share of their own, since an app may add one to every step. Of equal ones, the last is enough."""
        spent_max = self.spent + (self._room - self.spent) * SYSTEM_SHARE
        messages = (each for spoken in self._spoken for each in spoken if each.kind == "system")
        distinct = {each.short_text or each.ordinal: each for each in messages}
        newest_first = sorted(distinct.values(), key=lambda each: -each.ordinal)
        kept = list(takewhile(lambda each: self._keep(each, self._count_short_form(each), spent_max), newest_first))
        for message in kept:
            self._keep(message, message.spoken_tokens, spent_max)

    def _fill(self, kept_tools: frozenset[str]) -> None:
        for position in reversed(range(len(self.steps))):
            if not kept_tools.isdisjoint(self.steps[position].tools):
                self._raise(position, Form.WHOLE)
        share_room(self.steps, self._room - self.spent, self._raise)

    def _raise(self, position: int, form: Form) -> bool:
        """Give a step at least this form, if there is room."""
        before = self.forms[position]
        if form <= before:
            return True
        changes_marks = before is Form.OMITTED or before < Form.SHORTENED <= form
        neighbours = (position, position + 1) if changes_marks else ()
        spent = self.spent - self._count(position, before) - sum(map(self._count_marks, neighbours))
        self.forms[position] = form
        spent += self._count(position, form) + sum(map(self._count_marks, neighbours))
        if spent > self._room:
            self.forms[position] = before
            return False
        self.spent = spent
        return True

    def _count_marks(self, position: int) -> int:
        """Return the tokens of what stands before a step: the mark of a gap, and the heading of a list of lines."""
        if position == len(self.steps) or self.forms[position] is Form.OMITTED:
            return 0
        step = self.steps[position]
        previous_form = self.forms[position - 1] if position else Form.WHOLE
        follows_gap = step.follows_gap or previous_form is Form.OMITTED
        follows_line = previous_form < Form.SHORTENED and self.steps[position - 1].messages[-1].kind == "result"
        is_line = self.forms[position] < Form.SHORTENED and step.has_actions
        return LABEL_TOKENS * follows_gap + HEADING_TOKENS * (is_line and (follows_gap or not follows_line))

    def _count(self, position: int, form: Form) -> int:
        step = self.steps[position]
        if form is Form.WHOLE:
            return step.tokens
        if form is Form.SHORTENED:
            return step.shortened_tokens
        tokens = 0
        for message, granted in self._grant(position, form) if self._spoken[position] else ():
            tokens += granted + (_count_gap(message) if form is Form.OMITTED else 0)
        if step.has_actions and form is not Form.OMITTED:
            tokens += step.line_tokens
            tokens += step.outcome_tokens if form >= Form.LINE_WITH_OUTCOME else 0
        return tokens


def _count_gap(message: Outline) -> int:
    """A request and the answer before it share one mark."""
    return 0 if message.kind == "reply" else LABEL_TOKENS
