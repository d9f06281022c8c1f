"""Moves documents that only ask something after those that state something. Pure.

The text that is most like a question is that question, asked before. That matters to programs that store each message as a document.
Others store questions on purpose, so a search has to ask for this.
"""

from collections.abc import Sequence
from itertools import accumulate
from typing import Final, NamedTuple

from engram.recall.text.questions import QuestionDetector

QUESTIONS_MAX: Final = 1_000
"""A search that has passed over so many questions looks no further for statements."""

NEW_TERMS_MIN: Final = 2
QUESTION_WEIGHT: Final = 0.5
"""The best question with `NEW_TERMS_MIN` words beyond the query may tell something in passing. It competes with this share of its score."""


class ScoredText(NamedTuple):
    """A hit of the search."""

    score: float
    question: str | None
    """Its text if it only asks; None: it states something."""


def order_questions_last(detector: QuestionDetector, hits: Sequence[ScoredText]) -> list[tuple[int, float]]:
    """Return the positions of `hits`, which are best first, in their new order, each with a score no higher than the one before it."""
    order = [position for position, hit in enumerate(hits) if hit.question is None]
    questions = {position: hit.question for position, hit in enumerate(hits) if hit.question is not None}
    informative = (position for position, text in questions.items() if detector.count_new_words(text) >= NEW_TERMS_MIN)
    if order and (best := next(informative, None)) is not None:
        score = QUESTION_WEIGHT * hits[best].score
        order.insert(max(1, sum(hits[position].score >= score for position in order)), best)
        del questions[best]
    order += questions
    return list(zip(order, accumulate((hits[position].score for position in order), min), strict=True))
