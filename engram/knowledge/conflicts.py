"""Combines the statements of many sessions, and finds those that contradict one another. Pure."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

import msgspec

from engram.knowledge.normalization import name_key
from engram.knowledge.statements import SourcedStatement, ValidityPeriod, by_topic, history


class Conflict(NamedTuple):
    """A subject with several current objects for a relation that allows only one."""

    subject: str
    relation: str
    held: Sequence[ValidityPeriod]
    """The contradicting periods, sorted by object."""


def named_by(said: Iterable[SourcedStatement], user_id: str | None) -> list[SourcedStatement]:
    """Prepare a session's statements for other readers: the user's empty subject becomes `user_id`. Without an id, those are dropped."""
    if user_id is None:
        return [each for each in said if each.statement.subject]
    return [
        each
        if each.statement.subject
        else each._replace(statement=msgspec.structs.replace(each.statement, subject=user_id))
        for each in said
    ]


def conflicts(said: Iterable[SourcedStatement], speakers: Mapping[str, str], at_ms: int) -> list[Conflict]:
    """Return the topics on which the current statements of different speakers disagree, or whose latest objects begin at the same time.

    `speakers` maps session ids to speakers. A later statement of the same speaker is a change, not a conflict.
    """
    groups = by_topic(each for each in said if each.statement.replaces)
    found = (_conflict(group, speakers, at_ms) for _, group in sorted(groups.items()))
    return [conflict for conflict in found if conflict is not None]


def _conflict(group: Sequence[SourcedStatement], speakers: Mapping[str, str], at_ms: int) -> Conflict | None:
    by_speaker: defaultdict[str, list[SourcedStatement]] = defaultdict(list)
    for each in group:
        by_speaker[speakers[each.session_id]].append(each)
    last = [held for own in by_speaker.values() for held in history(own) if held.holds_at(at_ms)]
    latest_ms = max((each.from_ms for each in group if each.from_ms <= at_ms), default=None)
    begun = [each for each in group if each.from_ms == latest_ms]
    is_tied = len({name_key(each.statement.object) for each in begun}) > 1
    together = [held for each in begun if is_tied for held in history([each]) if held.holds_at(at_ms)]
    said = {name_key(held.object): held for held in [*last, *together]}
    if len(said) < 2:  # noqa: PLR2004 - one alone contradicts nothing
        return None
    first = group[0].statement
    return Conflict(first.subject, first.relation, [said[key] for key in sorted(said)])
