"""How much of the evidence that a search finds is in a context of so many tokens, over HTTP?

The evidence is the turns that answer; if the data names only sessions, it is the best hit in each of them. It is found
when it is among the first ten hits, and shown when a message of it is among the memories or in the conversation.
"""

import statistics
import time
from collections.abc import Mapping, Sequence
from typing import Protocol

import msgspec

from benchmarks.measurement.timing import Timing
from benchmarks.quality.client import Context
from benchmarks.quality.data import BenchmarkQuestion, Turn
from benchmarks.quality.results import ContextResult, Evidence

HITS = 10


class ContextSource(Protocol):
    """The part of the memory client that returns contexts."""

    def context(self, session_id: str, query: str, max_tokens: int, now: str | None) -> Context:
        """Return the context for a question."""


class EvidenceCoverage(msgspec.Struct, kw_only=True):
    """How much of the evidence is in contexts of one budget. The shares are of the turns of all questions together."""

    max_tokens: int
    questions: int
    evidence: int
    found: int
    shown: float
    """Of all evidence, the share that is in the context."""
    found_shown: float
    """Of the evidence among the first ten hits, the share that is in the context."""
    found_whole: float
    """Of the evidence among the first ten hits, the share whose whole text is in the context."""
    tokens: float
    """Tokens of a context as the server counts them, on average."""
    p50_ms: float
    p99_ms: float
    unanswered_tokens: float | None = None
    """Tokens of memories, on average, in contexts for questions without an answer in the conversation; None: no such questions."""


def select_evidence(question: BenchmarkQuestion, turns: Sequence[Turn], hits: Sequence[Sequence[int]]) -> Evidence:
    """Return the evidence for a question; `hits` has the turn positions of each hit, best first.

    A question without an answer in the conversation has no evidence, even if the data names related turns.
    """
    if question.is_abstention:
        return Evidence(turn_ids=[], found_ids=[])
    ranked = [turns[position] for positions in hits for position in positions]
    if question.turns:
        evidence_ids = [turn.turn_id for turn in turns if turn.turn_id in question.turns]
    else:
        best: dict[str, str] = {}
        for turn in ranked:
            best.setdefault(turn.session, turn.turn_id)
        evidence_ids = [best[session] for session in sorted(question.sessions) if session in best]
    first = {turns[position].turn_id for positions in hits[:HITS] for position in positions}
    return Evidence(turn_ids=evidence_ids, found_ids=[turn_id for turn_id in evidence_ids if turn_id in first])


def measure_context(
    memory: ContextSource,
    session_id: str,
    question: str,
    now: str | None,
    max_tokens: int,
    parts: Mapping[str, Mapping[str, str]],
) -> ContextResult:
    """Ask for the context of a question, and look for turns in it: `parts` has each turn's messages and their texts."""
    started_s = time.perf_counter()
    context = memory.context(session_id, question, max_tokens, now)
    context_ms = 1000 * (time.perf_counter() - started_s)
    included_ids = [turn_id for turn_id, texts in parts.items() if _is_in_context(context, texts)]
    on_one_line = _collapse_whitespace(context.text)  # the lines of a text may be indented there

    def is_whole(turn_id: str, text: str) -> bool:
        return text in context.text or (turn_id in included_ids and _collapse_whitespace(text) in on_one_line)

    return ContextResult(
        max_tokens=max_tokens,
        tokens=context.tokens,
        context_ms=round(context_ms, 3),
        shown_turn_ids=included_ids,
        whole_turn_ids=[
            turn_id for turn_id, texts in parts.items() if all(is_whole(turn_id, text) for text in texts.values())
        ],
        memories_tokens=context.memories_tokens,
    )


def _is_in_context(context: Context, texts: Mapping[str, str]) -> bool:
    """Return whether a part of a turn is in the context: by its id, or by its text if the server returns no ids."""
    if context.message_ids is None:
        return any(text in context.text for text in texts.values())
    return not context.message_ids.isdisjoint(texts)


def _collapse_whitespace(text: str) -> str:
    return " ".join(text.split())


def coverage_by_budget(samples: Sequence[tuple[Evidence, Sequence[ContextResult]]]) -> list[EvidenceCoverage]:
    """Return a line for each budget."""
    budgets = sorted({packed.max_tokens for _, contexts in samples for packed in contexts})
    return [
        _compute_coverage(
            [(one, packed) for one, contexts in samples for packed in contexts if packed.max_tokens == budget]
        )
        for budget in budgets
    ]


def _compute_coverage(samples: Sequence[tuple[Evidence, ContextResult]]) -> EvidenceCoverage:
    evidence_count = sum(len(one.turn_ids) for one, _ in samples)
    hit_count = sum(len(one.found_ids) for one, _ in samples)
    unanswered = [packed.memories_tokens for one, packed in samples if not one.turn_ids]
    timing = Timing([packed.context_ms / 1000 for _, packed in samples], 1.0)
    return EvidenceCoverage(
        max_tokens=samples[0][1].max_tokens,
        questions=sum(bool(one.turn_ids) for one, _ in samples),
        evidence=evidence_count,
        found=hit_count,
        shown=_share(sum(len(packed.shown_turn_ids) for _, packed in samples), evidence_count),
        found_shown=_share(
            sum(len(_hits_in_context(one, packed.shown_turn_ids)) for one, packed in samples), hit_count
        ),
        found_whole=_share(
            sum(len(_hits_in_context(one, packed.whole_turn_ids)) for one, packed in samples), hit_count
        ),
        tokens=round(statistics.fmean(packed.tokens for _, packed in samples), 1),
        p50_ms=round(timing.quantile_ms(0.5), 3),
        p99_ms=round(timing.quantile_ms(0.99), 3),
        unanswered_tokens=round(statistics.fmean(unanswered), 1) if unanswered else None,
    )


def _hits_in_context(one: Evidence, turn_ids: Sequence[str]) -> set[str]:
    return set(one.found_ids) & set(turn_ids)


def _share(count: int, total: int) -> float:
    return round(count / total, 4) if total else 0.0
