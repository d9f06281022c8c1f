"""Statements, and the periods in which they are valid. Pure."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from operator import attrgetter
from typing import Final, Literal, NamedTuple

import msgspec

from engram.events import STATEMENTS_COLLECTION
from engram.knowledge.normalization import normalize_name, normalize_relation
from engram.projections.primary.rows import RecordRow

COLLECTION: Final = STATEMENTS_COLLECTION
"""The collection of records that statements are kept in."""

StatementOrigin = Literal["client", "rules", "model"]
"""The origin of a statement: a client added it, or rules or a model found it in a message."""

type Topic = tuple[str, str]
"""Subject and relation, as they are compared: only statements with the same topic can end one another."""


class Statement(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The value of a record: `subject` has `relation` to `object`."""

    subject: str = ""
    """Empty: the user."""
    relation: str
    object: str
    replaces: bool = False
    """There is one object at a time: it ends earlier statements with the same subject and relation, and another object."""
    valid_from_ms: int | None = None
    """None: since it was stated."""
    valid_to_ms: int | None = None
    session_id: str | None = None
    """In a user's home session: the session of the source message."""
    message_id: str | None = None
    """In a user's home session: the source message. In a session, the record itself has it."""


class SourcedStatement(NamedTuple):
    """A statement, and where it comes from."""

    statement: Statement
    statement_id: str
    slot: int
    """Position in the log."""
    log_index: int
    at_ms: int
    """When it was stated first."""
    session_id: str
    """The session that it was stated in, or that its message is in."""
    message_id: str | None = None
    by: StatementOrigin = "client"
    quote: str = ""
    """For an extracted statement: the words that it was extracted from."""

    @property
    def from_ms(self) -> int:
        """When it begins to hold. Never after its end, so that "this ended yesterday" can be stated today."""
        begins, ends = self.statement.valid_from_ms, self.statement.valid_to_ms
        begins = self.at_ms if begins is None else begins
        return begins if ends is None else min(begins, ends)


class ValidityPeriod(NamedTuple):
    """A period in which a statement is true. Consecutive equal statements form one period with several sources."""

    subject: str
    relation: str
    object: str
    from_ms: int
    to_ms: int | None
    """The exclusive end; None: no end is known."""
    sources: Sequence[SourcedStatement]
    """In the order in which they begin to hold. There is at least one."""

    @property
    def slot(self) -> int:
        """The log position of its first source, by which lists are sorted."""
        return min(sourced.slot for sourced in self.sources)

    def holds_at(self, at_ms: int) -> bool:
        """Return whether it is true at a time."""
        return self.from_ms <= at_ms and (self.to_ms is None or at_ms < self.to_ms)


class _Successor(NamedTuple):
    """The next statement that replaces others."""

    object_key: str
    from_ms: int


_decoder = msgspec.json.Decoder(Statement)


def statement_from_row(row: RecordRow, session_id: str = "") -> SourcedStatement:
    """Decode the statement in a record of the session `session_id`."""
    statement = _decoder.decode(row.value)
    message_id = row.message_id or statement.message_id
    source_session_id = statement.session_id or session_id
    return SourcedStatement(
        statement, row.key, row.slot, row.log_index, row.created_at_ms, source_session_id, message_id
    )


def topic_key(statement: Statement) -> Topic:
    """Return the normalized subject and relation of a statement."""
    return normalize_name(statement.subject), normalize_relation(statement.relation)


def group_by_topic(statements: Iterable[SourcedStatement]) -> dict[Topic, list[SourcedStatement]]:
    """Group statements by topic, keeping their order."""
    groups: defaultdict[Topic, list[SourcedStatement]] = defaultdict(list)
    for each in statements:
        groups[topic_key(each.statement)].append(each)
    return dict(groups)


def compute_validity_periods(statements: Iterable[SourcedStatement]) -> list[ValidityPeriod]:
    """Return all validity periods, in log order. A client's statement without a known duration begins at its end."""
    periods = [period for group in group_by_topic(statements).values() for period in _compute_topic_periods(group)]
    return sorted(periods, key=attrgetter("slot"))


def _compute_topic_periods(group: list[SourcedStatement]) -> Iterator[ValidityPeriod]:
    """Yield the validity periods of statements with the same subject and relation."""
    if len(group) == 1:  # most have no history
        [sourced] = group
        yield from _merge_into_periods([(sourced, sourced.statement.valid_to_ms)])
        return
    group.sort(key=lambda sourced: (sourced.from_ms, sourced.slot))
    by_object: defaultdict[str, list[tuple[SourcedStatement, int | None]]] = defaultdict(list)
    for sourced, to_ms in zip(group, _compute_end_times(group), strict=True):
        by_object[normalize_name(sourced.statement.object)].append((sourced, to_ms))
    for ended in by_object.values():
        yield from _merge_into_periods(ended)


def _compute_end_times(group: Sequence[SourcedStatement]) -> list[int | None]:
    """Return when each of the statements ends, which are sorted by when they begin.

    That is the earliest of: its own end; the beginning of the next one that replaces it with another object; the end of a later one
    with the same object, which is how one says that something is no longer true. One that holds for no known time replaces nothing.
    """
    ends: list[int | None] = []
    ended_ms: dict[str, int] = {}
    following: _Successor | None = None
    other: _Successor | None = None
    """The next one that replaces others and has another object than `following`."""
    for sourced in reversed(group):
        statement, object_key = sourced.statement, normalize_name(sourced.statement.object)
        if statement.valid_to_ms is not None:
            ended_ms[object_key] = min(statement.valid_to_ms, ended_ms.get(object_key, statement.valid_to_ms))
        successor = other if following is not None and following.object_key == object_key else following
        candidate_ends = (ended_ms.get(object_key), None if successor is None else successor.from_ms)
        ends.append(min((end for end in candidate_ends if end is not None), default=None))
        if statement.replaces and ended_ms.get(object_key) != sourced.from_ms:
            if following is not None and following.object_key != object_key:
                other = following
            following = _Successor(object_key, sourced.from_ms)
    return ends[::-1]


def _merge_into_periods(ended: Iterable[tuple[SourcedStatement, int | None]]) -> Iterator[ValidityPeriod]:
    """Merge statements with the same object, each given with its end time, into periods. Those that touch or overlap form one."""
    period: ValidityPeriod | None = None
    for sourced, to_ms in ended:
        if period is not None and (period.to_ms is None or sourced.from_ms <= period.to_ms):
            until = None if period.to_ms is None or to_ms is None else max(period.to_ms, to_ms)
            period = period._replace(to_ms=until, sources=[*period.sources, sourced])
            continue
        if period is not None and _belongs_in_history(period):
            yield period
        first = sourced.statement
        period = ValidityPeriod(first.subject, first.relation, first.object, sourced.from_ms, to_ms, [sourced])
    if period is not None and _belongs_in_history(period):
        yield period


def _belongs_in_history(period: ValidityPeriod) -> bool:
    """Return whether a period belongs in the history: a client must be able to read what was accepted from it."""
    return period.to_ms != period.from_ms or any(source.by == "client" for source in period.sources)


def format_statement(period: ValidityPeriod | Statement) -> str:
    """Return `lives in: Porto`, preceded by the subject unless that is the user."""
    relation = normalize_relation(period.relation) if "_" in period.relation else period.relation
    return f"{period.subject} {relation}: {period.object}".lstrip()
