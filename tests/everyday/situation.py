"""The data model of a situation: earlier messages, the current query, and what a good context must include."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

SMALL, LARGE = 800, 8000
"""Budgets in tokens, at which a situation is judged unless it says otherwise."""


@dataclass(frozen=True, slots=True)
class Session:
    """A conversation: its messages may come in several parts, with others between them."""

    name: str
    user: str
    agent: str | None = None


@dataclass(frozen=True, slots=True)
class Entry:
    """A message, a pinned fact (`role` is `pinned`) or a tool call (`role` is `calls`, and `text` is the name and JSON)."""

    session: Session
    at: datetime
    role: str
    text: str
    name: str | None = None
    is_filler: bool = False
    """Whether the entry is filler, unrelated to the query."""


@dataclass(frozen=True, slots=True)
class Expectation:
    """One line that a context is checked against. The module `judging` defines each kind."""

    kind: str
    words: Sequence[str]
    number: int = 1
    section: str | None = None
    """A section of the context; None: anywhere."""
    budget: int | None = None
    """If set, the expectation applies only at this budget."""

    def __str__(self) -> str:
        number = f" {self.number} of" if self.number > 1 else ""
        section = f" in {self.section}" if self.section else ""
        return f"{self.kind}{number}{section}: {' | '.join(self.words)}"


@dataclass(frozen=True, slots=True)
class Situation:
    """One titled section of a situation file."""

    title: str
    why: str
    path: Path
    line: int
    entries: Sequence[Entry]
    query_session: Session
    query_time: datetime
    expectations: Sequence[Expectation]
    query: str | None = None
    """None: the query is the user's last message in the session."""
    summarized: int | None = None
    """The number of entries after which the conversation is summarized. The remaining entries are written afterwards."""
    scope: str = "user"
    budgets: Sequence[int] = (SMALL, LARGE)

    @property
    def theme(self) -> str:
        """The name of its file."""
        return self.path.stem
