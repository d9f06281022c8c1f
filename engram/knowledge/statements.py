"""Statements, and the periods in which they are valid. Pure."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from operator import attrgetter
from typing import Final, Literal, NamedTuple

import msgspec

from engram.knowledge.normalization import name_key, relation_key
from engram.projections.primary.rows import RecordRow

COLLECTION: Final = "knowledge"
"""The collection of records that statements are kept in."""

By = Literal["client", "rules"]
"""The origin of a statement: a client added it, or rules extracted it from a message."""

Topic = tuple[str, str]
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
    by: By = "client"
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
        return min(said.slot for said in self.sources)

    def holds_at(self, at_ms: int) -> bool:
        """Return whether it is true at a time."""
        return self.from_ms <= at_ms and (self.to_ms is None or at_ms < self.to_ms)


class _Later(NamedTuple):
    """The next statement that replaces others."""

    object_key: str
    from_ms: int


_decoder = msgspec.json.Decoder(Statement)


def statement_from_row(row: RecordRow, session_id: str = "") -> SourcedStatement:
    """Decode the statement in a record of the session `session_id`."""
    statement = _decoder.decode(row.value)
    message_id = row.message_id or statement.message_id
    place = statement.session_id or session_id
    return SourcedStatement(statement, row.key, row.slot, row.log_index, row.created_at_ms, place, message_id)


def topic_of(statement: Statement) -> Topic:
    """Return the normalized subject and relation of a statement."""
    return name_key(statement.subject), relation_key(statement.relation)


def by_topic(said: Iterable[SourcedStatement]) -> dict[Topic, list[SourcedStatement]]:
    """Group statements by topic, keeping their order."""
    groups: defaultdict[Topic, list[SourcedStatement]] = defaultdict(list)
    for each in said:
        groups[topic_of(each.statement)].append(each)
    return dict(groups)


def history(said: Iterable[SourcedStatement]) -> list[ValidityPeriod]:
    """Return all validity periods, in log order. A client's statement without a known duration begins at its end."""
    held = [found for group in by_topic(said).values() for found in _history_of(group)]
    return sorted(held, key=attrgetter("slot"))


def _history_of(group: list[SourcedStatement]) -> Iterator[ValidityPeriod]:
    """Yield the validity periods of statements with the same subject and relation."""
    if len(group) == 1:  # most have no history
        [said] = group
        yield from _joined([(said, said.statement.valid_to_ms)])
        return
    group.sort(key=lambda said: (said.from_ms, said.slot))
    by_object: defaultdict[str, list[tuple[SourcedStatement, int | None]]] = defaultdict(list)
    for said, to_ms in zip(group, _ends(group), strict=True):
        by_object[name_key(said.statement.object)].append((said, to_ms))
    for ended in by_object.values():
        yield from _joined(ended)


def _ends(group: Sequence[SourcedStatement]) -> list[int | None]:
    """Return when each of the statements ends, which are sorted by when they begin.

    That is the earliest of: its own end; the beginning of the next one that replaces it with another object; the end of a later one
    with the same object, which is how one says that something is no longer true. One that holds for no known time replaces nothing.
    """
    ends: list[int | None] = []
    ended_ms: dict[str, int] = {}
    following: _Later | None = None
    other: _Later | None = None
    """The next one that replaces others and has another object than `following`."""
    for said in reversed(group):
        statement, object_key = said.statement, name_key(said.statement.object)
        if statement.valid_to_ms is not None:
            ended_ms[object_key] = min(statement.valid_to_ms, ended_ms.get(object_key, statement.valid_to_ms))
        successor = other if following is not None and following.object_key == object_key else following
        known = (ended_ms.get(object_key), None if successor is None else successor.from_ms)
        ends.append(min((end for end in known if end is not None), default=None))
        if statement.replaces and ended_ms.get(object_key) != said.from_ms:
            if following is not None and following.object_key != object_key:
                other = following
            following = _Later(object_key, said.from_ms)
    return ends[::-1]


def _joined(ended: Iterable[tuple[SourcedStatement, int | None]]) -> Iterator[ValidityPeriod]:
    """Merge statements with the same object, each given with its end time, into periods. Those that touch or overlap form one."""
    held: ValidityPeriod | None = None
    for said, to_ms in ended:
        if held is not None and (held.to_ms is None or said.from_ms <= held.to_ms):
            until = None if held.to_ms is None or to_ms is None else max(held.to_ms, to_ms)
            held = held._replace(to_ms=until, sources=[*held.sources, said])
            continue
        if held is not None and _is_listed(held):
            yield held
        first = said.statement
        held = ValidityPeriod(first.subject, first.relation, first.object, said.from_ms, to_ms, [said])
    if held is not None and _is_listed(held):
        yield held


def _is_listed(period: ValidityPeriod) -> bool:
    """Return whether a period belongs in the history: a client must be able to read what was accepted from it."""
    return period.to_ms != period.from_ms or any(source.by == "client" for source in period.sources)
