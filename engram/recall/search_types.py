"""What a search is asked, and what it finds."""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec import Struct

from engram.projections.primary.rows import MessageRow, SessionRow
from engram.recall.ranking.explanation import HitExplained, ScopeExplained
from engram.recall.ranking.filters import Condition

NOTHING_AT_HAND: Final[Mapping[tuple[int, int], MessageRow]] = {}


class Hit(Struct, frozen=True):
    """A message that was found. A context has some fifty, and a struct is made faster than a named tuple."""

    session: SessionRow
    message: MessageRow
    score: float
    """How well it fits, between 0 and 1."""
    similarity: float | None
    """Cosine of query and text; None without vectors."""
    explained: HitExplained | None = None
    """Only when asked for."""
    times: int = 1
    """How often it was said; this is the latest."""
    fit: float | None = None
    """How much better it matches the query than unrelated texts do (`ranking/fitting.py`). Only when asked for."""


class Wished(NamedTuple):
    """A message with a standing wish, or one that may take a wish back."""

    session: SessionRow
    message: MessageRow
    is_wish: bool


class SearchResult(NamedTuple):
    """What a search found."""

    hits: list[Hit]
    """Best first."""
    degraded: bool
    """Whether the query lacked a vector, because an embedder failed or is missing here."""
    explained: ScopeExplained | None = None
    """Only when asked for."""
    sessions_left_out: int = 0
    """Not searched, because the scope is too wide."""
    wished: Sequence[Wished] = ()
    """In order of time. Only when asked for."""
    others: Sequence[Hit] = ()
    """Hits that the sieve rejected but reported, best first."""


class Candidates(NamedTuple):
    """What was ranked, best first, before its messages are read."""

    known: Sequence[tuple[int, int]]
    """Session keys and ordinals."""
    fits: Sequence[float]
    """How much better each matches the query than unrelated texts do (`ranking/fitting.py`)."""
    messages: int
    """In the scope."""
    names_speaker: bool
    """Whether the query names one of the speakers in the scope."""
    repeats: Collection[int] = ()
    """Places of those that say what the query says, word for word or nearly."""


class Sifted(NamedTuple):
    """Places of candidates."""

    hits: Sequence[int]
    others: Sequence[int]
    """Rejected, but reported."""


Sieve = Callable[[Candidates], Sifted]


class SearchAsked(NamedTuple):
    """A request for a search."""

    query: str
    top_k: int
    """Hits at most."""
    now_ms: int | None
    """Times in the query are relative to it; None: to the scope's latest message."""
    ahead_min: int = 0
    """UTC offset in minutes of the clock that days are counted by."""
    min_score: float | None = None
    """Hits below it are left out."""
    where: Condition | None = None
    """Only messages that fit it are found, however low their rank; the statistics stay those of the scope."""
    explain: bool = False
    repeats: bool = False
    """Whether all repeats of a message are found, not only the latest."""
    sieve: Sieve | None = None
    """Only messages that it lets through are read, ..."""
    at_hand: Mapping[tuple[int, int], MessageRow] = NOTHING_AT_HAND
    """... except these, which the caller has already."""
    wishes_of: Collection[int] = ()
    """Keys of the sessions whose standing wishes are returned, too."""
    rerank: bool = True
    """False: the reranker is not asked."""
