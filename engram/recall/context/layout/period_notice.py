"""Tells the model which days a request was taken to name, so that it can see a misreading and look up others. Pure."""

from collections.abc import Callable, Sequence
from datetime import date, tzinfo
from typing import Final, NamedTuple

from engram.projections.primary.rows import MessageKey
from engram.recall.context.layout.render import format_date
from engram.recall.text.times.parsing import TimeSpan

DOUBT_NOTICE: Final = "Messages of the time in the request may be missing, so a list or total may be incomplete."


class NamedPeriod(NamedTuple):
    """The days that messages were selected by."""

    days: str | None
    """As `describe_days` returns them; None if the request may mean others."""
    keys: Sequence[MessageKey]
    """The messages of the user, or of the people in shared memories, that are of those days and may be shown."""
    is_shared: bool = False

    def list_notices(self, is_shown: Callable[[MessageKey], bool]) -> list[str]:
        """Return one notice with the days, and one that says whether the prompt has all their messages."""
        if self.days is None:
            return [DOUBT_NOTICE]
        messages = "shared messages" if self.is_shared else "messages of the user"
        if not self.keys:
            outcome = f"No {messages} were found there."
        elif all(map(is_shown, self.keys)):
            outcome = f"All {messages} found there are included."
        else:
            outcome = f"Only some {messages} found there are shown, so a list or total may be incomplete."
        return [f"For the time in the request, earlier messages were searched {self.days}.", outcome]


def describe_days(spans: Sequence[TimeSpan], now_ms: int, time_zone: tzinfo) -> str:
    """Return "on 2026-03-07", "from 2026-03-01 to 2026-03-31" or the like, up to today."""
    parts: list[str] = []
    for span in spans:
        first = format_date(span.start_ms, time_zone)
        last = format_date(min(span.end_ms - 1, now_ms), time_zone)
        if first == last:
            parts.append(f"on {first}")
        else:
            parts.append(f"up to {last}" if date.fromisoformat(first).year == 1 else f"from {first} to {last}")
    return " and ".join(dict.fromkeys(parts))
