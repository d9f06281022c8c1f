"""A situation: what was said before, what is asked now, and what a good context shows."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

SMALL, LARGE = 800, 8000
"""Budgets in tokens, at which a situation is judged unless it says otherwise."""

FORMS = ("text", "openai", "anthropic")


@dataclass(frozen=True, slots=True)
class Session:
    """A conversation: its messages may come in several parts, with others between them."""

    name: str
    user: str
    agent: str | None = None


@dataclass(frozen=True, slots=True)
class Entry:
    """A message, a fact that is pinned (`role` is `pinned`) or the call of a tool (`calls`: name and JSON)."""

    session: Session
    at: datetime
    role: str
    text: str
    name: str | None = None
    is_filler: bool = False
    """It is talk about other things, which has nothing to do with what is asked."""


@dataclass(frozen=True, slots=True)
class Expectation:
    """One line that a context is judged by; the module `judging` says what each kind means."""

    kind: str
    words: Sequence[str]
    number: int = 1
    section: str | None = None
    """A section of the context; None: anywhere."""
    budget: int | None = None
    """The only budget that it holds for."""

    def __str__(self) -> str:
        number = f" {self.number} of" if self.number > 1 else ""
        section = f" in {self.section}" if self.section else ""
        return f"{self.kind}{number}{section}: {' | '.join(self.words)}"


@dataclass(frozen=True, slots=True)
class Situation:
    """What a file says below one title."""

    title: str
    why: str
    path: Path
    line: int
    entries: Sequence[Entry]
    query_session: Session
    query_time: datetime
    expectations: Sequence[Expectation]
    query: str | None = None
    """None: what the user said last, which stands in the session."""
    summarized: int | None = None
    """The conversation is summarized after so many entries, and goes on then."""
    scope: str = "user"
    budgets: Sequence[int] = (SMALL, LARGE)
    forms: Sequence[str] = FORMS

    @property
    def theme(self) -> str:
        """The name of its file."""
        return self.path.stem
