"""Compaction: chooses how much is shown of each step before the last batch of a run. Pure.

The room is given away in this order, each time from the newest step back:

1. what the user has said, with the answer before each message, the first task, and the agent's plan for it;
2. a few whole steps;
3. a line for each step, then its outcome, and then the ids in its results;
4. the real calls with shortened results, and then whole steps.
"""

import math
from collections.abc import Collection, Iterator, Sequence
from enum import IntEnum
from typing import Final

from engram.recall.prompt.chat import LABEL_TOKENS
from engram.recall.prompt.outlines import Outline
from engram.recall.prompt.run import Step
from engram.recall.prompt.step_lines import HEADING_TOKENS

TASKS_SHARE: Final = 7 / 8
CUT_TASK_SHARE: Final = 2 / 3
"""Of the room, for whole tasks; and of what is left, for one that is longer."""

REQUESTS_SHARE: Final = 1 / 2
"""Of the rest, for the user's other messages and the answers between them."""

ANSWERS_SHARE: Final = 1 / 3
"""Within this part of it, those answers are whole: "Yes, do that" means the plan before it."""

PLANS_SHARE: Final = 1 / 6
RECENT_SHARE: Final = 1 / 4
"""Of what is left each time: for plans, and for whole steps."""

PREVIOUS_SHARE: Final = 1 / 2
"""The step right before the batch may take more, or an agent could never compare two long results."""

REQUEST_SHARE: Final = 1 / 24
REQUEST_TOKENS_MIN: Final = 100
ANSWER_TOKENS: Final = 48
"""What stays of a long message that has no room to be whole."""


class Form(IntEnum):
    """How a step is shown."""

    OMITTED = 0
    LINE = 1
    LINE_WITH_OUTCOME = 2
    LINE_WITH_IDS = 3
    SHORTENED = 4
    WHOLE = 5


class Compaction:
    """The form of each of the `steps`, so that they cost at most `room`. `task` is the ordinal of the first request.

    A lower `limit` makes room for a long newest step, and takes nothing from the tasks.
    """

    def __init__(self, steps: Sequence[Step], room: int, task: int | None, limit: int | None = None) -> None:
        self.steps = steps
        self.forms = [Form.OMITTED] * len(steps)
        self.spent = LABEL_TOKENS + HEADING_TOKENS
        self._room = room
        self._request_tokens = max(int(room * REQUEST_SHARE), REQUEST_TOKENS_MIN)
        self._spoken = [step.list_spoken() for step in steps]
        self._kept: dict[int, int] = {}
        """The tokens of the messages that stay even if their steps do not, by ordinal."""
        exchanges = list(self._list_exchanges())
        requests = [exchange[0] for exchange in exchanges]
        tasks = self._keep_tasks(requests, task)
        self.task_tokens = self.spent
        self._room = room if limit is None else min(room, limit)
        self._keep_exchanges(exchanges)
        self._keep_plans({each.ordinal for each in (*tasks, *requests[:2]) if each.ordinal in self._kept})
        self._fill()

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
        later_text = ""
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

    def _fill(self) -> None:
        newest_first = range(len(self.steps))[::-1]
        recent_max = self.spent + int((self._room - self.spent) * RECENT_SHARE)
        for position in newest_first[:1]:
            self._raise(position, Form.WHOLE, self.spent + int((self._room - self.spent) * PREVIOUS_SHARE))
        for position in newest_first:
            if not self._raise(position, Form.WHOLE, recent_max):
                break
        for form in (Form.LINE, Form.LINE_WITH_OUTCOME, Form.LINE_WITH_IDS, Form.SHORTENED, Form.WHOLE):
            for position in newest_first:
                is_oversized = form is Form.WHOLE and self.steps[position].tokens > self._room * RECENT_SHARE
                if not self._raise(position, form, self._room) and not is_oversized:
                    return

    def _raise(self, position: int, form: Form, spent_max: int) -> bool:
        """Give a step at least this form, if all then costs at most `spent_max`."""
        if form <= self.forms[position]:
            return True
        spent = self.spent + self._count(position, form) - self._count(position, self.forms[position])
        if spent > spent_max:
            return False
        self.spent = spent
        self.forms[position] = form
        return True

    def _count(self, position: int, form: Form) -> int:
        step = self.steps[position]
        if form is Form.OMITTED:
            return sum([tokens + _count_gap(message) for message, tokens in self._grant(position, form)])
        tokens = LABEL_TOKENS * step.follows_gap
        if form is Form.WHOLE:
            return tokens + step.tokens
        if form is Form.SHORTENED:
            return tokens + step.shortened_tokens
        tokens += sum([granted for _, granted in self._grant(position, form)])
        if step.has_actions:
            before = self.steps[position - 1].messages[-1]
            begins_list = step.follows_gap or before.kind != "result"
            tokens += step.line_tokens + HEADING_TOKENS * begins_list
            tokens += step.outcome_tokens if form >= Form.LINE_WITH_OUTCOME else 0
        return tokens + (step.result_id_tokens if form is Form.LINE_WITH_IDS else 0)


def _count_gap(message: Outline) -> int:
    """A request and the answer before it share one mark."""
    return 0 if message.kind == "reply" else LABEL_TOKENS
