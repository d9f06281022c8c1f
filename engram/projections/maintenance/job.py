"""Jobs on a node's read models, with their progress and findings."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Literal

from engram.projections.maintenance.comparison import StoreDifference

RebuildTarget = Literal["projections", "lancedb", "redis", "all"]
JobKind = Literal["verify"] | RebuildTarget
type JobState = Literal["running", "done", "failed"]


@dataclass(slots=True)
class MaintenanceJob:
    """A verification or a rebuild, under way or ended."""

    what: JobKind
    started_at_ms: int
    state: JobState = "running"
    step: str = "waiting"
    done: int = 0
    total: int = 0
    ended_at_ms: int | None = None
    log_index: int = 0
    """The entry up to which the log was folded for a comparison; 0 before."""
    findings: list[StoreDifference] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    """What was not compared, and why."""
    error: str | None = None

    @contextmanager
    def begin_step(self, step: str, total: int) -> Iterator[Callable[[int], None]]:
        """Begin a step of `total` parts; call the yielded function with the number of parts done since the last call."""
        self.step, self.done, self.total = step, 0, total
        yield self._advance

    def add_note(self, text: str) -> None:
        """Add a note, such as what was not compared and why."""
        self.notes.append(text)

    def _advance(self, parts: int) -> None:
        self.done += parts
