"""The knowledge section of a context: the clients' statements that are currently valid, one line each.

The lines are not stored: they are derived from the statements, and cached until a statement changes or a validity period begins or ends.
"""

import math
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from operator import attrgetter
from typing import Final, NamedTuple, Protocol, TypeVar

import numpy as np
from numpy.typing import NDArray

from engram.knowledge.normalization import relation_key
from engram.knowledge.statements import (
    COLLECTION,
    SourcedStatement,
    ValidityPeriod,
    history,
    statement_from_row,
    topic_of,
)
from engram.projections.primary.rows import RecordRow, SessionRow
from engram.recall.context.items import Item
from engram.recall.context.render import KNOWN_HEADING, date_of, timestamp
from engram.recall.context.sections import ListSection
from engram.recall.text.terms import query_terms, terms, words
from engram.session_ids import is_home

Answer = TypeVar("Answer")

WORDS_MAX: Final = 64
"""Distinct words of a statement, and of a question, that are compared."""

OTHERS_MAX: Final = 5
"""Rows returned beyond those that fit: the response lists them as left out."""

CHANGED_WORTH: Final = 2.0
"""Weight of a value that has changed: memories may still have the old one, and only this line corrects them."""

JOINED_MAX: Final = 4
"""Sessions for which the merge of their statements with the user's is cached."""

UNCOUNTED: Final = -1

DAY_MS: Final = 24 * 60 * 60 * 1000


class KnownReads(Protocol):
    """The part of the primary store that statements are read from."""

    async def of_records(self, session: SessionRow, work: Callable[[Sequence[RecordRow]], Answer]) -> Answer:
        """Return the result of calling `work` with all records of a session."""


class KnownRow(NamedTuple):
    """A currently valid statement, formatted as a line."""

    statement_id: str
    text: str
    tokens: int
    """UNCOUNTED until a context needs the line."""
    log_index: int
    from_ms: int


class Lines(NamedTuple):
    """The lines that are valid from `from_ms` until `until_ms`."""

    from_ms: float
    until_ms: float
    ahead_min: int
    rows: list[KnownRow]
    """The newest first."""
    worths: Mapping[int, tuple[NDArray[np.intp], NDArray[np.float64]]]
    """For each term, the rows in which it occurs and its weight in each."""

    def by_worth(self, question: str, room_tokens: int, count: Callable[[str], int]) -> Sequence[KnownRow]:
        """Return the rows that fit into `remaining_tokens`, and a few more: further ones would cost time and not be shown.

        Rows that share words with the question come first: rare words, short rows and above all changed values score higher. The others
        follow, newest first.
        """
        chosen: list[KnownRow] = []
        others = OTHERS_MAX
        for place in self._order(question)[: room_tokens + others].tolist():
            row = self._counted(place, count)
            if row.tokens <= room_tokens:
                room_tokens -= row.tokens
            elif (others := others - 1) < 0:
                break
            chosen.append(row)
        return chosen

    def _counted(self, place: int, count: Callable[[str], int]) -> KnownRow:
        row = self.rows[place]
        if row.tokens == UNCOUNTED:
            row = self.rows[place] = row._replace(tokens=count(row.text))
        return row

    def _order(self, question: str) -> NDArray[np.intp]:
        total = np.zeros(len(self.rows))
        for term in sorted(self.worths.keys() & query_terms(question, words_max=WORDS_MAX).values()):
            places, worths = self.worths[term]
            total[places] -= worths
        return total.argsort(kind="stable")


class Known:
    """The statements of a session or a user's home, or of both."""

    def __init__(self, said: Sequence[SourcedStatement]) -> None:
        self.said = said
        self.session_ids = dict.fromkeys([each.log_index for each in said], "")
        """An empty session id for each statement's log index; used for statements about a user, which belong to no conversation."""
        self._held = history(said)
        self._lines: Lines | None = None
        self._joined: dict[int, tuple[Sequence[SourcedStatement], Known]] = {}

    def joined(self, other: "Known", session_key: int) -> "Known":
        """Return these statements merged with those of a session: a statement of either can end one of the other."""
        kept = self._joined.pop(session_key, None)
        # Equal is enough: a session's statements are read anew after each of its messages.
        if kept is None or (kept[0] is not other.said and kept[0] != other.said):
            kept = (other.said, Known([*self.said, *other.said]))
        if len(self._joined) >= JOINED_MAX:
            del self._joined[next(iter(self._joined))]
        self._joined[session_key] = (other.said, kept[1])
        return kept[1]

    def lines(self, now_ms: int, ahead_min: int) -> Lines:
        """Return the lines that are valid at `now_ms`, with dates in the time zone of `utc_offset_min`."""
        lines = self._lines
        if lines is None or not lines.from_ms <= now_ms < lines.until_ms or lines.ahead_min != ahead_min:
            lines = self._lines = _lines(self._held, now_ms, ahead_min)
        return lines


NOTHING: Final = Known(())


class Stated(NamedTuple):
    """The statements that apply to a context."""

    known: Known = NOTHING
    """Those of the session and those about its user."""
    of_user: Known = NOTHING


async def stated(reads: KnownReads, homes: Sequence[SessionRow], session: SessionRow | None = None) -> Stated:
    """Return the statements about a user and those of a session. `homes` has the user's home session if it is visible."""
    home = next((row for row in homes if is_home(row.session_id)), None)
    of_user, here = [
        NOTHING if row is None or not row.record_count else await reads.of_records(row, known_in)
        for row in (home, session)
    ]
    if session is None or not here.said:
        return Stated(of_user, of_user)
    return Stated(of_user.joined(here, session.session_key) if of_user.said else here, of_user)


def known_in(rows: Sequence[RecordRow]) -> Known:
    """Return the statements among the records of a session."""
    return Known([statement_from_row(row) for row in rows if row.collection == COLLECTION and row.value])


def _lines(held: Sequence[ValidityPeriod], now_ms: int, ahead_min: int) -> Lines:
    changes = [at_ms for each in held for at_ms in (each.from_ms, each.to_ms) if at_ms is not None]
    current = sorted((each for each in held if each.holds_at(now_ms)), key=attrgetter("from_ms", "slot"), reverse=True)
    rows = [_row(each, ahead_min) for each in current]
    changed = {_about(each) for each in held if each.to_ms is not None and each.to_ms <= now_ms}
    factors = [CHANGED_WORTH if changed and _about(each) in changed else 1.0 for each in current]
    return Lines(
        max((at_ms for at_ms in changes if at_ms <= now_ms), default=-math.inf),
        min((at_ms for at_ms in changes if at_ms > now_ms), default=math.inf),
        ahead_min,
        rows,
        _worths(rows, factors),
    )


def _about(held: ValidityPeriod) -> tuple[str, str]:
    return topic_of(held.sources[0].statement)


def _worths(
    rows: Sequence[KnownRow], factors: Sequence[float]
) -> Mapping[int, tuple[NDArray[np.intp], NDArray[np.float64]]]:
    """Return `KnowledgeSnapshot.term_weights`: a term weighs more if it is rare, and if its row has few other terms."""
    places: defaultdict[int, list[int]] = defaultdict(list)
    weights = np.array(factors)
    for place, row in enumerate(rows):
        found = set(terms(words(row.text)[:WORDS_MAX]))
        weights[place] /= math.sqrt(len(found) or 1)
        for term in found:
            places[term].append(place)
    arrays = {term: np.array(found, np.intp) for term, found in places.items()}
    return {term: (found, math.log(1 + len(rows) / len(found)) * weights[found]) for term, found in arrays.items()}


def _row(held: ValidityPeriod, ahead_min: int) -> KnownRow:
    first = held.sources[0]
    return KnownRow(first.statement_id, _text(held, ahead_min), UNCOUNTED, first.log_index, held.from_ms)


def _text(held: ValidityPeriod, ahead_min: int) -> str:
    """Return `lives in: Porto (since 2026-05-01)`, preceded by the subject unless that is the user."""
    relation = relation_key(held.relation) if "_" in held.relation else held.relation
    days = f"since {_day(held.from_ms, ahead_min)}"
    if held.to_ms is not None:
        days += f", until {_day(held.to_ms, ahead_min)}"
    return f"{held.subject} {relation}: {held.object} ({days})".lstrip()


def _day(at_ms: int, ahead_min: int) -> str:
    # Midnight in UTC is how programs write a day: by the user's clock it could be the day before.
    return date_of(at_ms, 0 if at_ms % DAY_MS == 0 else ahead_min)


def true_now(by_worth: Sequence[KnownRow]) -> ListSection:
    """Return the knowledge section, newest first."""
    return ListSection(
        name="knowledge",
        heading=KNOWN_HEADING,
        rows=sorted(by_worth, key=attrgetter("from_ms", "log_index"), reverse=True),
        by_worth=by_worth,
        id_of=attrgetter("statement_id"),
        item=_item,
    )


def _item(known: KnownRow, session_id: str) -> Item:
    return Item(
        id=known.statement_id,
        tokens=known.tokens,
        session_id=session_id,
        index=known.log_index,
        timestamp=timestamp(known.from_ms),
    )
