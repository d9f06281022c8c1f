"""What a rule of admission gets, and what it can answer."""

from collections.abc import Sequence
from typing import Literal

from msgspec import Struct

from engram.projections.primary.rows import MessageKey
from engram.recall.hits.search_types import SearchHit

MessageKind = Literal["conversation", "match", "turn", "long_answer", "guess", "partner", "plea"]
"""A partner is the other part of an exchange."""

PieceKind = Literal[
    "date", "fact", "statement", "note", "wish", "summary", "passage", "guessed_passage", "shared_piece"
]
"""A shared piece is a fact, a statement or a matching passage of a shared memory."""

LineKind = MessageKind | PieceKind


class Line(Struct, frozen=True, gc=False):
    """Something that is proposed for a context."""

    kind: LineKind
    text: str
    """As the earlier rules have left it."""
    session_key: int | None = None
    """Of a message or a summary."""
    key: MessageKey | None = None
    """Of a message."""
    flags: int = 0
    """Those of a message in the index."""
    hit: SearchHit | None = None
    lead: SearchHit | None = None
    """The hit for whose sake it is proposed, which may be its own."""
    request: SearchHit | None = None
    """Of a guessed answer: what it answers."""


class Withhold(Struct, frozen=True):
    """The line is not shown."""


class Shorten(Struct, frozen=True):
    """Only this part of the line is shown; none if it is empty."""

    text: str


class Mask(Struct, frozen=True):
    """The line is shown as this text, in which values are replaced."""

    text: str


class ShowWith(Struct, frozen=True):
    """The line is shown only together with these messages."""

    hits: Sequence[SearchHit]


Verdict = Withhold | Shorten | Mask | ShowWith | None
"""None: the rule has no objection."""
