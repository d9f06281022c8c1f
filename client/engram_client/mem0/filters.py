"""The filters of mem0's library and platform. Pure.

A filter is checked here, on each memory: a node compares times as texts, knows nothing of mem0's ids, and limits the size of filters.
The node gets as much of the filter as it can check, so that few memories are fetched in vain.
"""

import operator
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, date, datetime, timedelta
from typing import Any, Final, NamedTuple

from engram_client.clock import unix_ms
from engram_client.document_batches import field_path
from engram_client.mem0.documents import (
    APP_ID_FIELD,
    OWNER_FIELDS,
    SESSION_FIELD,
    MemoryLocation,
    Payload,
    check_owner_id,
    encode_user_label,
    format_memory_id,
    normalize_expiration_date,
    normalize_timestamp,
)
from engram_client.wire import DocumentHitView

ORDER_OPERATORS: Final[Mapping[str, Callable[[Any, Any], bool]]] = {
    "gt": operator.gt, "gte": operator.ge, "lt": operator.lt, "lte": operator.le
}  # fmt: skip
OPERATORS: Final = ("eq", "ne", *ORDER_OPERATORS, "in", "nin", "contains", "icontains")
NEGATIONS: Final = {"ne": "eq", "nin": "in"}

TIME_FIELDS: Final = ("created_at", "updated_at", "expiration_date")

PLATFORM_ONLY_FIELDS: Final = {
    "categories": "engram assigns none; `add` takes them as metadata={'categories': [...]}",
    "keywords": "for the text it takes contains or icontains",
    "keywords_search": "use `keywords`, or the query of `search`",
    "timestamp": "for the time of a memory it takes ISO 8601, or seconds since 1970",
    "text": "for the text it takes eq, ne, in, nin, contains or icontains",
}
"""Fields of the platform that work here, in some or all uses, only as metadata; and what to do instead."""

NODE_VALUES_MAX: Final = 100
NODE_COMPARISONS_MAX: Final = 60
"""A node takes 64, and the check for expiry needs some."""
NODE_DEPTH_MAX: Final = 4


class FilterCondition(NamedTuple):
    """A filter, or a part of one."""

    matches: Callable[[DocumentHitView], bool]
    prefilter: Payload | None = None
    """A filter for the node that holds for at least the same memories; None: it has to return all."""
    comparisons: int = 0
    """Number of comparisons in `prefilter`."""


_MAY_HAVE_NOTES: Final = FilterCondition(lambda _: False, {"ne": {field_path(SESSION_FIELD): None}}, 1)
"""Widens the prefilter of a condition on the text: the node sees a message's text, and not those of its notes."""


class MemoryFilter:
    """A validated mem0 filter."""

    def __init__(self, filters: Payload, *, show_expired: bool, is_platform: bool, is_deletion: bool = False) -> None:
        """`is_platform`: `app_id` counts as an owner. `is_deletion`: reject empty conditions, which would widen the deletion.

        Raises:
            ValueError: The filter names no owner, or has a field, operator or value that cannot be checked.
        """
        self._is_deletion = is_deletion
        self.metadata_fields: set[str] = set()
        """Those of `PLATFORM_ONLY_FIELDS` that the filter needs in the metadata."""
        condition = self._parse(filters, 0)
        owners = (*OWNER_FIELDS, APP_ID_FIELD) if is_platform else OWNER_FIELDS
        if not _has_owner(filters, owners):
            raise ValueError(
                f"filters must contain at least one of: {', '.join(owners)}. Example: filters={{'user_id': 'u1'}}"
            )
        self.label = next(_required_user_labels(filters), None)
        """The only namespace that can have matches; None: any."""
        self.matches = condition.matches
        self.prefilter = condition.prefilter or {}
        if not show_expired:
            today = datetime.fromtimestamp(unix_ms() / 1000, UTC).date().isoformat()
            not_expired = {"or": [{"eq": {"expiration_date": None}}, {"gte": {"expiration_date": today}}]}
            self.prefilter = {"and": [self.prefilter, not_expired]} if self.prefilter else not_expired

    def _parse(self, filters: object, depth: int) -> FilterCondition:
        if not isinstance(filters, Mapping):
            raise ValueError(f"a filter is {filters!r:.200}; it takes a dictionary")  # noqa: TRY004 - as mem0
        if depth:
            self._check_not_empty("a filter", filters)
        return _all_of([self._parse_entry(name, value, depth) for name, value in filters.items()])

    def _check_not_empty(self, name: str, value: object) -> None:
        if self._is_deletion and not value:
            raise ValueError(f"{name} is {value!r}; a deletion takes no empty condition")

    def _parse_entry(self, name: str, value: Any, depth: int) -> FilterCondition:
        if name in {"AND", "OR", "NOT"}:
            return self._parse_logical(name, [value] if name == "NOT" and isinstance(value, Mapping) else value, depth)
        if name == "metadata":
            self._check_not_empty(name, value)
            return _all_of([_field_condition(key, each) for key, each in _metadata_entries(value)])
        if (
            name in (*OWNER_FIELDS, APP_ID_FIELD)
            and self._is_deletion
            and value in (None, "", {"eq": None}, {"eq": ""})
        ):
            raise ValueError(f"{name} is {value!r}; a deletion takes an id")
        if name == "memory_ids":
            return _all_of([_id_condition(*each) for each in _parse_comparisons(name, value)])
        if name in PLATFORM_ONLY_FIELDS:
            return _all_of([self._parse_platform_field(name, *each) for each in _parse_comparisons(name, value)])
        return _field_condition(name, value)

    def _parse_logical(self, name: str, value: object, depth: int) -> FilterCondition:
        if not isinstance(value, list | tuple):
            raise ValueError(f"{name} is {value!r:.200}; it takes a list of filters")  # noqa: TRY004 - as mem0
        self._check_not_empty(name, value)
        parts = [self._parse(part, depth + 1) for part in value]
        condition = _all_of(parts) if name == "AND" else _any_of(parts) if name == "OR" else _negate(_any_of(parts))
        return condition if depth < NODE_DEPTH_MAX else FilterCondition(condition.matches)

    def _parse_platform_field(self, name: str, comparison: str, value: Any) -> FilterCondition:
        """Return the platform's meaning of a field. Programs may have metadata of the same name, which then counts."""
        if name == "categories" and comparison == "contains" and isinstance(value, str):
            comparison = "icontains"
        in_metadata = _comparison_condition(name, comparison, value)
        built_in: FilterCondition | None = None
        if name == "timestamp":
            with suppress(ValueError):
                built_in = _comparison_condition("created_at", comparison, value)
        elif (name == "text" and comparison not in ORDER_OPERATORS) or (
            name == "keywords" and comparison.endswith("contains")
        ):
            built_in = _comparison_condition("data", comparison, value)
        if built_in is None:
            self.metadata_fields.add(name)
            return in_metadata
        matches = built_in.matches
        either = _any_of([in_metadata, built_in, *([] if name == "timestamp" else [_MAY_HAVE_NOTES])])
        if name == "keywords":
            return either
        return either._replace(matches=lambda hit: in_metadata.matches(hit) if name in hit.value else matches(hit))


def _has_owner(filters: Payload, owners: Sequence[str]) -> bool:
    parts = [part for name in ("AND", "OR") for part in filters.get(name, ())]
    return any(filters.get(name) is not None for name in owners) or any(_has_owner(part, owners) for part in parts)


def _required_user_labels(filters: Payload) -> Iterator[str]:
    """Yield the namespaces of the users that every match must have."""
    if "user_id" in filters:
        for comparison, value in _parse_comparisons("user_id", filters["user_id"]):
            if comparison == "eq" and value is not None:
                yield encode_user_label(check_owner_id("user_id", value))
    for part in filters.get("AND", ()):
        yield from _required_user_labels(part)


def _metadata_entries(metadata: object) -> Iterator[tuple[str, Any]]:
    """Yield keys and conditions of `{"source": {"ne": "email"}}`, or of `{"ne": {"source": "email"}}`."""
    if not isinstance(metadata, Mapping):
        raise ValueError(f"metadata is {metadata!r:.200}; it takes a dictionary of keys and values")  # noqa: TRY004 - as mem0
    for key, value in metadata.items():
        if key not in OPERATORS:
            yield key, value
        elif isinstance(value, Mapping) and value:
            yield from ((inner, {key: each}) for inner, each in value.items())
        else:
            raise ValueError(
                f"metadata has {key} with {value!r:.200}; it takes a key, as in {{'source': {{'{key}': ...}}}}"
            )


def _parse_comparisons(name: str, value: Any) -> list[tuple[str, Any]]:
    """Return the operators and operands of a field's condition."""
    if not isinstance(value, Mapping):
        return [("ne", None) if value == "*" else ("in" if isinstance(value, list | tuple | set) else "eq", value)]
    if not value:
        raise ValueError(f"{name} is {{}}; it takes a value, or one of {', '.join(OPERATORS)}")
    for comparison, operand in value.items():
        if comparison not in OPERATORS:
            raise ValueError(
                f"Unsupported metadata filter operator: {comparison}, for {name}; it takes {', '.join(OPERATORS)}"
            )
        if comparison in {"in", "nin"} and not isinstance(operand, list | tuple | set):
            raise ValueError(f"{name} is compared with {operand!r:.200}; `in` and `nin` take a list")
    return list(value.items())


def _field_condition(name: str, value: Any) -> FilterCondition:
    return _all_of([_comparison_condition(name, *each) for each in _parse_comparisons(name, value)])


def _id_condition(comparison: str, value: Any) -> FilterCondition:
    if comparison in NEGATIONS:
        return _negate(_id_condition(NEGATIONS[comparison], value))
    if comparison not in {"eq", "in"}:
        raise ValueError(f"memory_ids has the operator {comparison}; it takes a list of ids, or eq, ne, in or nin")
    ids = {str(each) for each in (value if comparison == "in" else [value])}
    return FilterCondition(lambda hit: format_memory_id(MemoryLocation(hit.namespace[-1], hit.key)) in ids)


def _comparison_condition(name: str, comparison: str, value: Any) -> FilterCondition:
    if comparison == "ne" and value is None:
        return FilterCondition(lambda hit: hit.value.get(name) is not None, {"ne": {field_path(name): None}}, 1)
    if comparison in NEGATIONS:
        return _negate(_comparison_condition(name, NEGATIONS[comparison], value))
    if comparison in ORDER_OPERATORS:
        return _range_condition(name, comparison, value)
    if comparison in {"contains", "icontains"}:
        return _contains_condition(name, comparison, value)
    values = list(value) if comparison == "in" else [value]
    if name in TIME_FIELDS:
        return _any_of(
            [_in_condition(name, [None]) if each is None else _time_equals_condition(name, each) for each in values]
        )
    return _in_condition(
        name, [check_owner_id(name, each) if name in OWNER_FIELDS and each is not None else each for each in values]
    )


def _in_condition(name: str, values: Sequence[Any]) -> FilterCondition:
    """Return the condition that a field is one of some values; as in mem0's default store, a list fits if one of its items does."""
    values = [each.isoformat() if isinstance(each, date) else each for each in values]

    def matches(hit: DocumentHitView) -> bool:
        stored = hit.value.get(name)
        items = [stored, *stored] if isinstance(stored, list) else [stored]
        return any(
            item == each and isinstance(item, bool) is isinstance(each, bool) for item in items for each in values
        )

    if not values or not all(isinstance(each, str | int | float) for each in values):
        return FilterCondition(matches)
    paths = [field_path(name)] if name in OWNER_FIELDS else [field_path(name), f"{field_path(name)}[*]"]
    parts = [
        FilterCondition(matches, {"in": {path: values[start : start + NODE_VALUES_MAX]}}, 1)
        for path in paths
        for start in range(0, len(values), NODE_VALUES_MAX)
    ]
    return _any_of(parts)._replace(matches=matches)


def _contains_condition(name: str, comparison: str, value: Any) -> FilterCondition:
    if not isinstance(value, str if comparison == "icontains" else str | int | float):
        raise ValueError(f"{name} is compared with {value!r:.200}; `{comparison}` takes a text")  # noqa: TRY004 - as mem0

    def matches(hit: DocumentHitView) -> bool:
        stored = hit.value.get(name)
        if comparison == "icontains":
            items = stored if isinstance(stored, list) else [stored]
            return any(isinstance(item, str) and value.casefold() in item.casefold() for item in items)
        return (isinstance(stored, list) or (isinstance(stored, str) and isinstance(value, str))) and value in stored

    paths = [field_path(name), *([f"{field_path(name)}[*]"] if comparison == "icontains" else [])]
    return _any_of([FilterCondition(matches, {comparison: {path: value}}, 1) for path in paths])._replace(
        matches=matches
    )


def _range_condition(name: str, comparison: str, value: Any) -> FilterCondition:
    bound = _parse_time_bound(name, value) if name in TIME_FIELDS else _try_parse_time(value)
    if bound is not None:
        return _time_range_condition(name, comparison, bound)
    if isinstance(value, bool) or not isinstance(value, str | int | float):
        raise ValueError(f"{name} is compared with {value!r:.200}; `{comparison}` takes a number, a time or a text")  # noqa: TRY004 - as mem0

    def matches(hit: DocumentHitView) -> bool:
        stored = hit.value.get(name)
        is_comparable = isinstance(stored, str) if isinstance(value, str) else type(stored) in {int, float}
        return is_comparable and ORDER_OPERATORS[comparison](stored, value)

    return FilterCondition(matches, {comparison: {field_path(name): value}}, 1)


def _time_range_condition(name: str, comparison: str, bound: datetime) -> FilterCondition:
    def matches(hit: DocumentHitView) -> bool:
        stored = hit.value.get(name)
        with suppress(ValueError):
            moment = _parse_time_bound(name, stored) if name in TIME_FIELDS else _try_parse_time(stored)
            return moment is not None and ORDER_OPERATORS[comparison](moment, bound)
        return False

    # The node compares texts, which may have any offset: it can only leave out what is days away.
    excluded, days = ("lt", -2) if comparison in {"gt", "gte"} else ("gt", 3)
    try:
        day = (bound + timedelta(days=days)).date().isoformat()
    except OverflowError:
        return FilterCondition(matches)
    return FilterCondition(matches, {"not": {excluded: {field_path(name): day}}}, 1)


def _time_equals_condition(name: str, value: Any) -> FilterCondition:
    """Return the condition that a time is this one; a day without a time stands for all of that day, in UTC."""
    start = _parse_time_bound(name, value)
    end = _time_range_condition(name, "lte", parse_end_time(value) if name != "expiration_date" else start)
    return _all_of([_time_range_condition(name, "gte", start), end])


def parse_end_time(value: object) -> datetime:
    """Return a time, or the end of a day that has none.

    Raises:
        ValueError: It is neither.
    """
    moment = _parse_time_bound("the time", value)
    is_day = type(value) is date or (isinstance(value, str) and len(value) <= len("2026-05-01"))
    return moment.replace(hour=23, minute=59, second=59, microsecond=999_999) if is_day else moment


def _parse_time_bound(name: str, value: object) -> datetime:
    try:
        is_day = name == "expiration_date" and isinstance(value, str | date)
        return datetime.fromisoformat(normalize_timestamp(normalize_expiration_date(value) if is_day else value))
    except ValueError:
        raise ValueError(f"{name} is compared with {value!r:.200}; it takes a time in ISO 8601") from None


def _try_parse_time(value: object) -> datetime | None:
    """Parse a metadata value as a time; None if it is not one. Numbers and strings of digits are not treated as times."""
    if isinstance(value, date) or (isinstance(value, str) and value[4:5] == "-"):
        with suppress(ValueError):
            return datetime.fromisoformat(normalize_timestamp(value))
    return None


def _all_of(parts: Sequence[FilterCondition]) -> FilterCondition:
    prefilters: list[Payload] = []
    comparisons = 0
    for part in sorted(parts, key=lambda part: part.comparisons):
        if part.prefilter is not None and comparisons + part.comparisons <= NODE_COMPARISONS_MAX:
            prefilters.append(part.prefilter)
            comparisons += part.comparisons
    return FilterCondition(
        lambda hit: all(part.matches(hit) for part in parts), _join_prefilters("and", prefilters), comparisons
    )


def _any_of(parts: Sequence[FilterCondition]) -> FilterCondition:
    condition = FilterCondition(lambda hit: any(part.matches(hit) for part in parts))
    prefilters = [part.prefilter for part in parts if part.prefilter is not None]
    comparisons = sum(part.comparisons for part in parts)
    if len(prefilters) < len(parts) or comparisons > NODE_COMPARISONS_MAX:
        return condition
    return FilterCondition(condition.matches, _join_prefilters("or", prefilters), comparisons)


def _negate(part: FilterCondition) -> FilterCondition:
    return FilterCondition(lambda hit: not part.matches(hit))


def _join_prefilters(name: str, prefilters: Sequence[Payload]) -> Payload | None:
    return {name: prefilters} if len(prefilters) > 1 else next(iter(prefilters), None)
