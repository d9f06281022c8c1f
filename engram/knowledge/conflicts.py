"""Combines the statements of many sessions, and finds those that contradict one another. Pure."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

import msgspec

from engram.knowledge.normalization import normalize_name
from engram.knowledge.statements import SourcedStatement, ValidityPeriod, compute_validity_periods, group_by_topic


class StatementConflict(NamedTuple):
    """A subject with several current objects for a relation that allows only one."""

    subject: str
    relation: str
    periods: Sequence[ValidityPeriod]
    """The contradicting periods, sorted by object."""


def substitute_user_id(statements: Iterable[SourcedStatement], user_id: str | None) -> list[SourcedStatement]:
    """Prepare a session's statements for other readers: the user's empty subject becomes `user_id`. Without an id, those are dropped."""
    if user_id is None:
        return [each for each in statements if each.statement.subject]
    return [
        each
        if each.statement.subject
        else each._replace(statement=msgspec.structs.replace(each.statement, subject=user_id))
        for each in statements
    ]


def find_conflicts(
    statements: Iterable[SourcedStatement], speakers: Mapping[str, str], at_ms: int
) -> list[StatementConflict]:
    """Return the topics on which the current statements of different speakers disagree, or whose latest objects begin at the same time.

    `speakers` maps session ids to speakers. A later statement of the same speaker is a change, not a conflict.
    """
    groups = group_by_topic(each for each in statements if each.statement.replaces)
    candidates = (_find_topic_conflict(group, speakers, at_ms) for _, group in sorted(groups.items()))
    return [conflict for conflict in candidates if conflict is not None]


def _find_topic_conflict(
    group: Sequence[SourcedStatement], speakers: Mapping[str, str], at_ms: int
) -> StatementConflict | None:
    by_speaker: defaultdict[str, list[SourcedStatement]] = defaultdict(list)
    for each in group:
        by_speaker[speakers[each.session_id]].append(each)
    current = [
        period
        for speaker_statements in by_speaker.values()
        for period in compute_validity_periods(speaker_statements)
        if period.holds_at(at_ms)
    ]
    latest_ms = max((each.from_ms for each in group if each.from_ms <= at_ms), default=None)
    latest = [each for each in group if each.from_ms == latest_ms]
    is_tied = len({normalize_name(each.statement.object) for each in latest}) > 1
    tied = [
        period for each in latest if is_tied for period in compute_validity_periods([each]) if period.holds_at(at_ms)
    ]
    periods_by_object = {normalize_name(period.object): period for period in [*current, *tied]}
    if len(periods_by_object) < 2:  # noqa: PLR2004 - one alone contradicts nothing
        return None
    first = group[0].statement
    return StatementConflict(
        first.subject, first.relation, [periods_by_object[key] for key in sorted(periods_by_object)]
    )
