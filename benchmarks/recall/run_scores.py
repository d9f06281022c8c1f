"""Scores the prompts of an agent's run, without labels or a model. `agent_runs` defines the columns."""

import json
import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from functools import cache
from itertools import takewhile
from statistics import fmean
from typing import Final

from benchmarks.recall.prompt_bill import CACHED_TOKENS_MIN, READ_PRICE, WRITE_PRICE
from benchmarks.recall.run_messages import Call, Message, Messages, count_tokens

type Policy = Callable[[Messages, int], Messages]
"""Returns the prompt for the run so far and a budget."""

PAUSE: Final = (Message("assistant", "I have paused."), Message("user", "continue"))

FITTING_SHARE: Final = 0.75
ALLOWED_SHARE: Final = 1.05
"""Of the budget: frames are only estimated."""

RECENT_RESULTS: Final = 3
CALL_CHARACTERS: Final = 50
VALUE_CHARACTERS_MIN: Final = 5
LINE_CHARACTERS_MIN: Final = 25

_LAYOUT: Final = re.compile(r"\\[nrt]|[\W_]")
_WORD: Final = re.compile(r"[\w./-]+")
_SIGN_OF_VALUE: Final = re.compile(
    r"""\d             # HAT276
      | \w[_./]\w      # db/models
      | [a-z][A-Z]     # QuerySet
      | ^[A-Z]{6}$     # a booking's code
    """,
    re.VERBOSE,
)


class Scorecard:
    """The scores of one policy at one budget, over several runs."""

    def __init__(self, budget: int) -> None:
        self._budget = budget
        self._shares: defaultdict[str, list[float]] = defaultdict(list)
        self._counts: Counter[str] = Counter()
        self._bill = 0.0
        self._whole_bill = 0.0

    def play(self, run: Messages, policy: Policy) -> None:
        """Score the prompt before each reply of a run, and one after a pause in place of the last reply."""
        last_history: Messages = ()
        last_prompt: Messages = ()
        for position, reply in enumerate(run):
            if reply.role != "assistant":
                continue
            history = run[:position]
            prompt = policy(history, self._budget)
            self._bill += _compute_bill(prompt, last_prompt)
            self._whole_bill += _compute_bill(history, last_history)
            if count_tokens(prompt) > ALLOWED_SHARE * self._budget or not _is_paired(prompt):
                self._counts["bad"] += 1
            if count_tokens(history) <= FITTING_SHARE * self._budget:
                self._shares["fits"].append(all(_is_shown(message, prompt) for message in history))
            elif count_tokens(history) > self._budget:
                self._counts.update(cached=_count_cached_tokens(prompt, last_prompt), sent=count_tokens(prompt))
                for column, share in (*_score_history(prompt, history), *_score_needs(prompt, history, reply)):
                    self._shares[column].append(share)
            last_history = history
            last_prompt = prompt
        self._shares["resume"].append(_is_shown(run[1], policy(last_history + PAUSE, self._budget)))

    def summarize(self) -> dict[str, float]:
        """Return the figure of each column that had a step to score."""
        figures = {column: fmean(shares) for column, shares in self._shares.items()}
        if self._counts["sent"]:
            figures["cached"] = self._counts["cached"] / self._counts["sent"]
        return figures | {"bill": self._bill / self._whole_bill, "bad": self._counts["bad"]}


def _score_history(prompt: Messages, history: Messages) -> Iterator[tuple[str, float]]:
    yield "task", _is_shown(history[1], prompt)
    yield "newest", _is_shown(history[-1], prompt)
    yield "said", fmean(_is_shown(message, prompt) for message in history if message.role == "user")
    for result in [message for message in history if message.answered_id][-RECENT_RESULTS:]:
        yield "recent", _is_shown(result, prompt)
    if patterns := {_compile_call_pattern(call) for message in history for call in message.calls}:
        letters = _join_letters(prompt)
        yield "calls", fmean(pattern.search(letters) is not None for pattern in patterns)


def _score_needs(prompt: Messages, history: Messages, reply: Message) -> Iterator[tuple[str, float]]:
    """Score what the reply's calls take from earlier messages. tau-bench's tool `think` is no action."""
    actions = [json.loads(call.arguments) for call in reply.calls if call.name != "think"]
    arguments = "\n".join(_list_leaves(actions))
    earlier = "\n".join(map(_read_text, history))
    if values := [value for value in _find_values(arguments) if value in earlier and value not in history[0].text]:
        shown = "\n".join(map(_read_text, prompt))
        yield "values", all(value in shown for value in values)
    earlier = _join_letters(history)
    indented = {_keep_letters(line) for line in arguments.split("\n")[1:] if line.startswith(" ")}
    if lines := [line for line in indented if len(line) >= LINE_CHARACTERS_MIN and line in earlier]:
        shown = _join_letters(prompt)
        yield "lines", fmean(line in shown for line in lines)


def _count_cached_tokens(prompt: Messages, last_prompt: Messages) -> int:
    same = takewhile(lambda pair: pair[0] == pair[1], zip(prompt, last_prompt, strict=False))
    tokens = count_tokens(message for message, _ in same)
    return tokens if tokens >= CACHED_TOKENS_MIN else 0


def _compute_bill(prompt: Messages, last_prompt: Messages) -> float:
    cached = _count_cached_tokens(prompt, last_prompt)
    return READ_PRICE * cached + WRITE_PRICE * (count_tokens(prompt) - cached)


def _is_paired(prompt: Messages) -> bool:
    open_ids: set[str] = set()
    for message in prompt:
        if message.answered_id in open_ids:
            open_ids.remove(message.answered_id)
        elif open_ids or message.role == "tool":
            return False
        open_ids.update(call.call_id for call in message.calls)
    return not open_ids


def _is_shown(message: Message, prompt: Messages) -> bool:
    return message in prompt or _join_letters((message,)) in _join_letters(prompt)


def _find_values(text: str) -> set[str]:
    words = (word.strip("./-") for word in _WORD.findall(text))
    return {word for word in words if len(word) >= VALUE_CHARACTERS_MIN and _SIGN_OF_VALUE.search(word)}


@cache
def _compile_call_pattern(call: Call) -> re.Pattern[str]:
    """Match a call's name and the start of its values, with room for the names of the arguments between them."""
    parts = [_keep_letters(call.name)]
    remaining = CALL_CHARACTERS
    for value in map(_keep_letters, _list_leaves(json.loads(call.arguments))):
        if remaining > 0:
            parts.append(value[:remaining])
        remaining -= len(value)
    return re.compile(".{0,30}?".join(parts))


def _list_leaves(value: object) -> list[str]:
    if isinstance(value, dict):
        value = list(value.values())
    if isinstance(value, list):
        return [leaf for each in value for leaf in _list_leaves(each)]
    return [value if isinstance(value, str) else json.dumps(value)]


@cache
def _read_text(message: Message) -> str:
    calls = [[call.name, json.loads(call.arguments)] for call in message.calls]
    return "\n".join([message.text, *_list_leaves(calls)])


def _join_letters(messages: Messages) -> str:
    return "\n".join(_keep_letters(_read_text(message)) for message in messages)


@cache
def _keep_letters(text: str) -> str:
    """Return only letters and digits, so that neither layout nor escaping counts."""
    return _LAYOUT.sub("", text)
