"""Filters: which messages of a scope a search may find. Pure.

A condition is a tree of comparisons. It is evaluated for all rows of a session at once, column by column, before a search takes the best
rows: so every message that fits can be found, however low its rank would be without the filter.
"""

import operator
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, Literal, NamedTuple

import numpy as np
import numpy.typing as npt

from engram.events import MetadataValue, Scalar
from engram.projections.primary.rows import SessionRow
from engram.recall.index.session import IndexRows

Operator = Literal["eq", "gt", "gte", "lt", "lte", "in", "contains"]
Booleans = npt.NDArray[np.bool_]


METADATA_PREFIX: Final = "metadata."
SESSION_FIELDS: Final = ("agent_id", "user_id", "session_id")
LABEL_FIELDS: Final = ("role", "name")
"""Fields that have to be read for each message, like its metadata."""

_MISSING: Final = object()
"""Value of a metadata key that a message does not have: no comparison holds for it."""

_ORDER_OPERATORS: Final[Mapping[str, Callable[[Any, Any], Any]]] = {
    "gt": operator.gt,
    "gte": operator.ge,
    "lt": operator.lt,
    "lte": operator.le,
}
"""Between numbers, or between texts; the times of all rows at once are numbers too."""


@dataclass(frozen=True, slots=True)
class Comparison:
    """A field, compared with one value, or with several for `in`. Times are milliseconds since the Unix epoch."""

    field: str
    """`role`, `name`, `timestamp`, `agent_id`, `user_id`, `session_id`, or `metadata.` and a key."""
    operator: Operator
    values: Sequence[Scalar]


@dataclass(frozen=True, slots=True)
class AllOf[PartT]:
    """Every part must hold."""

    parts: Sequence[PartT]


@dataclass(frozen=True, slots=True)
class AnyOf[PartT]:
    """At least one part must hold."""

    parts: Sequence[PartT]


@dataclass(frozen=True, slots=True)
class Negation[PartT]:
    """The part must not hold."""

    part: PartT


type Condition = Comparison | AllOf[Condition] | AnyOf[Condition] | Negation[Condition]


class MessageLabels(NamedTuple):
    """Role, name and metadata of each message of a session; sequences of one length, in order of ordinals."""

    ordinals: npt.NDArray[np.uint32]
    roles: Sequence[str]
    names: Sequence[str | None]
    metadata: Sequence[Mapping[str, MetadataValue]]


class _ComparisonCache(dict[tuple[object, object], bool]):
    """Whether a comparison holds for a value and its type: each is compared once, however many messages have it."""

    def __init__(self, leaf: Comparison) -> None:
        super().__init__()
        self._leaf = leaf

    def __missing__(self, key: tuple[object, object]) -> bool:
        self[key] = holds = _matches_value(self._leaf, key[1])
        return holds


def iter_comparisons(condition: Condition) -> Iterator[Comparison]:
    """Yield the leaves of a condition."""
    match condition:
        case Comparison():
            yield condition
        case Negation(part):
            yield from iter_comparisons(part)
        case AllOf(parts) | AnyOf(parts):
            for part in parts:
                yield from iter_comparisons(part)


def needs_labels(condition: Condition) -> bool:
    """Return whether a condition asks for more than times and sessions."""
    return any(
        leaf.field in LABEL_FIELDS or leaf.field.startswith(METADATA_PREFIX) for leaf in iter_comparisons(condition)
    )


def build_row_mask(
    condition: Condition, session: SessionRow, rows: IndexRows, labels: MessageLabels | None
) -> Booleans:
    """Return for each of a session's rows whether `condition` holds.

    `labels` may hold more messages than there are rows; a row without labels is a message that was deleted meanwhile.
    """
    match condition:
        case Comparison():
            return _build_comparison_mask(condition, session, rows, labels)
        case Negation(part):
            return ~build_row_mask(part, session, rows, labels)
        case AllOf(parts):
            matches = np.ones(len(rows.ordinals), np.bool_)
            for part in parts:
                matches &= build_row_mask(part, session, rows, labels)
            return matches
        case AnyOf(parts):
            matches = np.zeros(len(rows.ordinals), np.bool_)
            for part in parts:
                matches |= build_row_mask(part, session, rows, labels)
            return matches


def may_match_session(condition: Condition, session: SessionRow) -> bool:
    """Return whether `condition` can hold for any message of a session, judging by the session's own fields."""
    return _evaluate_for_session(condition, session) is not False


def _evaluate_for_session(condition: Condition, session: SessionRow) -> bool | None:
    """Evaluate a condition on the session's fields alone; None if the result depends on the message."""
    match condition:
        case Comparison(field):
            return _matches_value(condition, getattr(session, field)) if field in SESSION_FIELDS else None
        case Negation(part):
            verdict = _evaluate_for_session(part, session)
            return None if verdict is None else not verdict
        case AllOf(parts) | AnyOf(parts):
            # One true part decides `Some`, and one false part `AllOf`, whatever the others depend on.
            decides = isinstance(condition, AnyOf)
            verdicts = {_evaluate_for_session(part, session) for part in parts}
            if decides in verdicts:
                return decides
            return None if None in verdicts else not decides


def _build_comparison_mask(
    leaf: Comparison, session: SessionRow, rows: IndexRows, labels: MessageLabels | None
) -> Booleans:
    if leaf.field == "timestamp":
        return _compare_timestamps(leaf, rows.whens_ms)
    if leaf.field in SESSION_FIELDS:
        return np.full(len(rows.ordinals), _matches_value(leaf, getattr(session, leaf.field)))
    assert labels is not None, "a condition on labels comes with them"
    field_values = list(_iter_field_values(leaf.field, labels))
    cache = _ComparisonCache(leaf)
    kinds: list[object] = list(map(type, field_values))
    if tuple in kinds:  # 1 and true are different items, too
        kinds = [tuple(map(type, each)) if isinstance(each, tuple) else type(each) for each in field_values]
    matches = np.fromiter(map(cache.__getitem__, zip(kinds, field_values, strict=True)), np.bool_, len(field_values))
    return _align_mask_to_rows(matches, labels.ordinals, rows.ordinals)


def _compare_timestamps(leaf: Comparison, whens_ms: npt.NDArray[np.int64]) -> Booleans:
    order = _ORDER_OPERATORS.get(leaf.operator)
    if order is None:
        return np.isin(whens_ms, np.array(leaf.values, np.int64))
    [bound] = leaf.values
    matches: Booleans = order(whens_ms, bound)
    return matches


def _iter_field_values(field: str, labels: MessageLabels) -> Iterator[object]:
    match field:
        case "role":
            return iter(labels.roles)
        case "name":
            return iter(labels.names)
        case _:
            key = field.removeprefix(METADATA_PREFIX)
            return (each.get(key, _MISSING) for each in labels.metadata)


def _align_mask_to_rows(
    matches: Booleans, ordinals: npt.NDArray[np.uint32], row_ordinals: npt.NDArray[np.uint32]
) -> Booleans:
    """Return `matches` reordered for the messages with `row_ordinals`; False for those that are not in `ordinals`."""
    if np.array_equal(ordinals, row_ordinals):
        return matches
    positions = ordinals.searchsorted(row_ordinals)
    is_present = positions < len(ordinals)
    is_present[is_present] = ordinals[positions[is_present]] == row_ordinals[is_present]
    aligned = np.zeros(len(row_ordinals), np.bool_)
    aligned[is_present] = matches[positions[is_present]]
    return aligned


def _matches_value(leaf: Comparison, actual: object) -> bool:
    """Return whether a comparison holds for a value; for a list, `eq`, `in` and `contains` hold if one of its items is equal."""
    match leaf.operator:
        case "eq" | "in":
            items = actual if isinstance(actual, tuple) else (actual,)
            return any(_is_equal(item, value) for item in items for value in leaf.values)
        case "contains":
            [part] = leaf.values
            if isinstance(actual, tuple):
                return any(_is_equal(item, part) for item in actual)
            return isinstance(actual, str) and isinstance(part, str) and part in actual
        case _:
            [bound] = leaf.values
            return _orderable_type(actual) is _orderable_type(bound) is not None and bool(
                _ORDER_OPERATORS[leaf.operator](actual, bound)
            )


def _is_equal(actual: object, expected: Scalar) -> bool:
    """Return whether two values are the same for JSON: 1 is 1.0, but neither is true, nor is either a text."""
    return actual == expected and isinstance(actual, bool) == isinstance(expected, bool)


def _orderable_type(value: object) -> type | None:
    """Return the type within which a value is ordered: float or str; None for all other values."""
    if isinstance(value, str):
        return str
    return float if isinstance(value, int | float) and not isinstance(value, bool) else None
