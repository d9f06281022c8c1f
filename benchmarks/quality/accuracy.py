"""The share of correct answers by kind of question. A question without an answer or a verdict is counted apart. Pure."""

from collections.abc import Mapping, Sequence

import msgspec

from benchmarks.quality.data import BenchmarkQuestion
from benchmarks.quality.report import format_table
from benchmarks.quality.results import QaResult

UNANSWERABLE = "unanswerable"
ALL = "all"


class Accuracy(msgspec.Struct, kw_only=True):
    """The outcomes of some questions."""

    questions: int
    correct: int
    wrong: int
    failed_answers: int
    failed_verdicts: int
    accuracy: float | None
    """The share of correct answers among those with a verdict; None if there are none."""


def compute_accuracy(rows: Sequence[QaResult], questions: Mapping[str, BenchmarkQuestion]) -> dict[str, Accuracy]:
    """Return the outcomes of each kind, and last of all. Questions that the conversation does not answer are a kind."""
    by_kind: dict[str, list[QaResult]] = {}
    for row in rows:
        kind = UNANSWERABLE if questions[row.question_id].is_abstention else row.question_type
        by_kind.setdefault(kind, []).append(row)
    return {kind: _count_outcomes(by_kind[kind]) for kind in sorted(by_kind)} | {ALL: _count_outcomes(rows)}


def format_accuracy(by_kind: Mapping[str, Accuracy]) -> list[str]:
    """Return the lines of a table."""
    rows = []
    for kind, outcomes in by_kind.items():
        *counts, accuracy = msgspec.structs.astuple(outcomes)
        rows.append([kind, *map(str, counts), "none" if accuracy is None else f"{accuracy:.3f}"])
    columns = ("kind", "questions", "correct", "wrong", "failed answers", "failed verdicts", "correct of judged")
    return format_table(columns, rows)


def _count_outcomes(rows: Sequence[QaResult]) -> Accuracy:
    verdicts = [row.verdict.correct for row in rows if row.verdict is not None]
    return Accuracy(
        questions=len(rows),
        correct=sum(verdicts),
        wrong=len(verdicts) - sum(verdicts),
        failed_answers=sum(row.answer_error is not None for row in rows),
        failed_verdicts=sum(row.verdict_error is not None for row in rows),
        accuracy=round(sum(verdicts) / len(verdicts), 4) if verdicts else None,
    )
