"""What a QA run will cost: estimates for each step, their table, and the user's agreement."""

import sys
from collections.abc import Iterable, Mapping, Sequence

from benchmarks.quality.answers import build_answer_request, build_judge_request
from benchmarks.quality.client import ServerError
from benchmarks.quality.data import BenchmarkQuestion, Haystack
from benchmarks.quality.models import Endpoint, Step, Usage
from benchmarks.quality.report import format_table
from engram.inference.chat import ChatRequest
from engram.learning.model_check import load_cases
from engram.learning.prompt import PROBE_BATCH, build_request, build_turn, count_tokens, estimate_cost

NOTE_TOKENS = 50
"""Assumed output for each message that is read."""
REPLY_TOKENS = 60
"""Assumed length of an answer or a verdict."""


def estimate_notes(haystacks: Iterable[Haystack], unread_messages: Mapping[str, int]) -> Usage:
    """Return the cost of notes, by the node's own formula. Of a conversation in `unread_messages` only the last so many count."""
    usage = Usage()
    for haystack in haystacks:
        texts = [turn.text for turn in haystack.turns if turn.role == "user"]
        texts = texts[::-1][: unread_messages.get(haystack.name)]
        cost = estimate_cost(len(texts), sum(count_tokens(build_turn(text).user_text) for text in texts))
        usage += Usage(cost.calls, cost.tokens - NOTE_TOKENS * len(texts), NOTE_TOKENS * len(texts))
    return usage


def estimate_check() -> Usage:
    """Return the cost of the node's check of the model that takes notes."""
    batches = [PROBE_BATCH, *(case.batch for case in load_cases())]
    return _estimate_requests(map(build_request, batches), 0, NOTE_TOKENS)


def estimate_answers(questions: Sequence[BenchmarkQuestion], context_tokens: int) -> Usage:
    """Return the cost of answers, if every context fills its budget."""
    requests = (build_answer_request(question, "", has_preface=True) for question in questions)
    return _estimate_requests(requests, context_tokens, REPLY_TOKENS)


def estimate_verdicts(questions: Sequence[BenchmarkQuestion]) -> Usage:
    """Return the cost of judging the answers to some questions."""
    return _estimate_requests((build_judge_request(question, "") for question in questions), REPLY_TOKENS, REPLY_TOKENS)


def format_cost(usage: Mapping[Step, Usage], endpoints: Mapping[Step, Endpoint]) -> list[str]:
    """Return the lines of a table with each step and the total. Money is shown where prices are known."""
    rows, amounts, total = [], [], Usage()
    for step, endpoint in endpoints.items():
        used, price = usage.get(step, Usage()), endpoint.price
        amount = None if price is None else (used.input_tokens * price.input + used.output_tokens * price.output) / 1e6
        rows.append(_format_row(step, endpoint.label, used, amount))
        amounts.append(amount)
        total += used
    rows.append(_format_row("total", "", total, None if None in amounts else sum(filter(None, amounts))))
    return format_table(("step", "model", "calls", "input tokens", "output tokens", "money"), rows)


def require_agreement() -> None:
    """Ask the user whether to begin.

    Raises:
        ServerError: They do not agree, or nobody answers.
    """
    sys.stderr.write("Send the data to these models? [y/N] ")
    sys.stderr.flush()
    if sys.stdin.readline().strip().lower() not in {"y", "yes"}:
        raise ServerError("nothing was sent; answer y, or pass --yes")


def _estimate_requests(requests: Iterable[ChatRequest], extra_tokens: int, output_tokens: int) -> Usage:
    tokens = [extra_tokens + sum(count_tokens(message["content"]) for message in each.messages) for each in requests]
    return Usage(len(tokens), sum(tokens), output_tokens * len(tokens))


def _format_row(step: str, model: str, usage: Usage, amount: float | None) -> list[str]:
    counts = (f"{count:,}" for count in (usage.calls, usage.input_tokens, usage.output_tokens))
    return [step, model, *counts, "no price" if amount is None else f"{amount:,.2f}"]
