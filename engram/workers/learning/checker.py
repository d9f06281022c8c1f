"""Runs the check of a chat model: asks it for the notes of each case, and scores them."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import NamedTuple

from engram.errors import EngramError, unwrap_exception_group
from engram.inference.chat import ChatError, ChatRequest
from engram.learning.model_check import POINTS_MAX, CheckCase
from engram.learning.prompt import PROBE_BATCH, Batch, build_request
from engram.learning.validation import ValidNote, validate_answer

Complete = Callable[[ChatRequest], Awaitable[str]]
"""Returns a model's answer, or raises an EngramError."""


class CaseResult(NamedTuple):
    """The notes that a model wrote for a case, and their points."""

    case: CheckCase
    notes: Sequence[ValidNote]
    points: int


class ModelChecker:
    """One check of one model. After an error, `run` continues where it stopped."""

    def __init__(self, cases: Sequence[CheckCase], complete: Complete) -> None:
        self.cases = cases
        self.results: list[CaseResult] = []
        self._complete = complete

    @property
    def points(self) -> int:
        """The points so far."""
        return sum(result.points for result in self.results)

    @property
    def has_failed(self) -> bool:
        """Whether the model has too many points already."""
        return self.points > POINTS_MAX

    async def run(
        self, concurrency: int, *, stops_at_failure: bool, on_progress: Callable[[], None] = lambda: None
    ) -> None:
        """Score the remaining cases.

        Raises:
            EngramError: The server does not work, or never answers in JSON. That is no verdict on the model.
        """
        await probe_model(self._complete)
        done = {result.case.id for result in self.results}
        remaining = (case for case in self.cases if case.id not in done)

        async def work() -> None:
            for case in remaining:
                notes = await self._request_notes(case.batch)
                self.results.append(CaseResult(case, notes, case.score(notes)))
                on_progress()
                if stops_at_failure and self.has_failed:
                    return

        try:
            async with asyncio.TaskGroup() as tasks:
                for _ in range(concurrency):
                    tasks.create_task(work())
        except* EngramError as errors:
            raise unwrap_exception_group(errors) from None

    async def _request_notes(self, batch: Batch) -> Sequence[ValidNote]:
        try:
            return validate_answer(await self._complete(build_request(batch)), batch).notes
        except ChatError as error:
            if error.kind in {"failed", "late"}:
                raise
            return ()


async def probe_model(complete: Complete) -> None:
    """Raise an EngramError unless the model answers a trivial request for notes."""
    validate_answer(await complete(build_request(PROBE_BATCH)), PROBE_BATCH)
