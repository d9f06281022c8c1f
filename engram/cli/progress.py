"""Progress of a command on standard error: a bar on a terminal, else a line for each step."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from engram.util.wording import format_count

if TYPE_CHECKING:
    from rich.console import Console


class ProgressReporter:
    """Prints messages, and the progress of one step at a time."""

    def __init__(self, console: Console | None = None) -> None:
        from rich.console import Console  # noqa: PLC0415 - `engram serve` shows no progress

        self._console = console or Console(stderr=True, highlight=False, soft_wrap=True)

    def report(self, text: str) -> None:
        """Print a line."""
        self._console.print(text, markup=False)

    @contextmanager
    def step(self, name: str, total: int, unit: str = "item") -> Iterator[Callable[[int], None]]:
        """Show a step of `total` parts; call the yielded function with the number of parts done since the last call.

        `unit` is what a part is, in the singular. A total of 0 may mean that it is not known.
        """
        if not self._console.is_terminal:
            self.report(f"{name}: {format_count(total, unit)}" if total else name)
            yield lambda _: None
            return
        from rich import progress  # noqa: PLC0415 - likewise

        columns = (
            progress.TextColumn("{task.description}"),
            progress.BarColumn(),
            progress.MofNCompleteColumn(),
            progress.TimeRemainingColumn(),
        )
        with progress.Progress(*columns, console=self._console) as bar:
            task = bar.add_task(name, total=total)

            def advance(parts: int) -> None:
                bar.update(task, advance=parts)

            yield advance
