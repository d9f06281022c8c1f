"""Runs the check of a chat model: asks it for the notes of each case, and scores them."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Final, NamedTuple

from engram.errors import EngramError
from engram.inference.chat import ChatError, ChatRequest
from engram.learning.model_check import POINTS_MAX, CheckCase
from engram.learning.prompt import PROBE_BATCH, Batch, build_request
from engram.learning.validation import ValidNote, validate_answer

PAUSE_S = 1.0
PAUSE_MAX_S: Final = 60.0
"""After the server was busy, unless it asks for longer; doubled from one pause to the next."""

PAUSES_MAX: Final = 10
"""In a row, without a finished case: five minutes."""

type Complete = Callable[[ChatRequest], Awaitable[str]]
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
        """Score the remaining cases. If the server is busy, wait, and go on with one call at a time.

        Raises:
            EngramError: The server does not work, stays busy, or never answers in JSON. That is no verdict on the model.
        """
        has_probed, pauses = False, 0
        while True:
            finished = len(self.results)
            try:
                if not has_probed:
                    await probe_model(self._complete)
                    has_probed = True
                return await self._run_until_error(
                    concurrency, stops_at_failure=stops_at_failure, on_progress=on_progress
                )
            except ChatError as error:
                pauses = 0 if len(self.results) > finished else pauses
                if error.kind != "busy" or pauses == PAUSES_MAX:
                    raise
                await asyncio.sleep(max(error.retry_after_s or 0, min(PAUSE_S * 2**pauses, PAUSE_MAX_S)))
                concurrency, pauses = 1, pauses + 1

    async def _run_until_error(
        self, concurrency: int, *, stops_at_failure: bool, on_progress: Callable[[], None]
    ) -> None:
        """Score cases. After an error the calls under way are finished, since they are paid for."""
        errors: list[EngramError] = []
        done = {result.case.id for result in self.results}
        remaining = (case for case in self.cases if case.id not in done)

        async def work() -> None:
            for case in remaining:
                if errors or (stops_at_failure and self.has_failed):
                    return
                try:
                    notes = await self._request_notes(case.batch)
                except EngramError as error:
                    errors.append(error)
                else:
                    self.results.append(CaseResult(case, notes, case.score(notes)))
                    on_progress()

        async with asyncio.TaskGroup() as tasks:
            for _ in range(concurrency):
                tasks.create_task(work())
        if errors:
            raise errors[0]

    async def _request_notes(self, batch: Batch) -> Sequence[ValidNote]:
        try:
            return validate_answer(await self._complete(build_request(batch)), batch).notes
        except ChatError as error:
            if error.is_postponed or error.kind in {"failed", "late"}:
                raise
            return ()


async def probe_model(complete: Complete) -> None:
    """Raise an EngramError unless the model answers a trivial request for notes."""
    validate_answer(await complete(build_request(PROBE_BATCH)), PROBE_BATCH)
