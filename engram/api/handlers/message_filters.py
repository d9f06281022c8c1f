"""Parses the filter of a message search into a condition, and enforces its limits."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final, get_args

from engram.api.http.times import parse_time
from engram.api.http.validation_errors import quote_json, quote_text
from engram.api.schemas.filters import FILTER_FIELDS, TEXT_CHARACTERS_MAX, Filter, FilterSizeLimiter
from engram.errors import InvalidError
from engram.events import Role, Scalar
from engram.limits import TIME_MS_MAX, TIME_MS_MIN
from engram.recall.ranking.filters import METADATA_PREFIX, AllOf, AnyOf, Comparison, Condition, Negation, Operator

DEPTH_MAX: Final = 8
"""Of `and`, `or` and `not` inside one another."""


_TIME_FIELD_OPERATORS: Final[Mapping[str, Operator]] = {"after": "gt", "before": "lt", "since": "gte", "until": "lt"}
_ORDER_OPERATORS: Final[Sequence[Operator]] = ("gt", "gte", "lt", "lte")


def parse_message_filter(message_filter: Filter | None, location: str = "filter") -> Condition | None:
    """Return the condition of a filter; None if every message matches.

    Raises:
        InvalidError: It is over a limit, names an unknown field, or compares one with a value of the wrong type.
            The message begins with the location: `filter.and[1].gt['timestamp']`.
    """
    return None if message_filter is None else _FilterParser().parse(message_filter, location, 1)


class _FilterParser:
    """Parses one filter, and counts its comparisons."""

    def __init__(self) -> None:
        self._size = FilterSizeLimiter(DEPTH_MAX)

    def parse(self, message_filter: Filter, location: str, depth: int) -> Condition | None:
        self._size.add_filter(location, depth)
        parts = [
            *self._parse_nested(message_filter, location, depth),
            *self._parse_counted_comparisons(message_filter, location),
        ]
        if len(parts) <= 1:
            return parts[0] if parts else None
        return AllOf(parts)

    def _parse_nested(self, message_filter: Filter, location: str, depth: int) -> Iterator[Condition]:
        for children, keyword in ((message_filter.all_of, "and"), (message_filter.any_of, "or")):
            if children is not None:
                parts = [
                    self.parse(part, f"{location}.{keyword}[{n}]", depth + 1) or AllOf(())
                    for n, part in enumerate(children)
                ]
                yield AllOf(parts) if keyword == "and" else AnyOf(parts)
        if message_filter.none_of is not None:
            yield Negation(self.parse(message_filter.none_of, f"{location}.not", depth + 1) or AllOf(()))

    def _parse_counted_comparisons(self, message_filter: Filter, location: str) -> Iterator[Condition]:
        for comparison in _parse_comparisons(message_filter, location):
            self._size.add_comparison(location)
            yield comparison


def _parse_comparisons(message_filter: Filter, location: str) -> Iterator[Condition]:
    yield from _parse_shorthand_fields(message_filter, location)
    for key, value, field_path in _iterate_operands(message_filter.eq, location, "eq"):
        yield Comparison(key, "eq", [_parse_operand(key, value, field_path)])
    for key, value, field_path in _iterate_operands(message_filter.ne, location, "ne"):
        yield Negation(Comparison(key, "eq", [_parse_operand(key, value, field_path)]))
    for operator in _ORDER_OPERATORS:
        for key, value, field_path in _iterate_operands(getattr(message_filter, operator), location, operator):
            yield Comparison(key, operator, [_parse_operand(key, value, field_path)])
    for key, values, field_path in _iterate_operands(message_filter.is_in, location, "in"):
        yield Comparison(
            key, "in", [_parse_operand(key, value, f"{field_path}[{n}]") for n, value in enumerate(values)]
        )
    for key, part, field_path in _iterate_operands(message_filter.contains, location, "contains"):
        yield Comparison(key, "contains", [_parse_contains_operand(key, part, field_path)])


def _parse_shorthand_fields(message_filter: Filter, location: str) -> Iterator[Condition]:
    """Yield the comparisons that have fields of their own, such as `after` and `roles`."""
    for name, operator in _TIME_FIELD_OPERATORS.items():
        time: str | None = getattr(message_filter, name)
        if time is not None:
            yield Comparison("timestamp", operator, [parse_time(f"{location}.{name}", time)])
    if message_filter.roles is not None:
        yield Comparison("role", "in", message_filter.roles)
    for key, value in (message_filter.metadata or {}).items():
        yield Comparison(METADATA_PREFIX + key, "eq", [value])


def _iterate_operands[Value](
    operands: Mapping[str, Value] | None, location: str, keyword: str
) -> Iterator[tuple[str, Value, str]]:
    """Yield each field with its operand and its location in the filter."""
    for key, value in (operands or {}).items():
        field_path = f"{location}.{keyword}[{quote_text(key)}]"
        if key not in FILTER_FIELDS and (not key.startswith(METADATA_PREFIX) or key == METADATA_PREFIX):
            raise InvalidError(
                f"{field_path} is not a field; it takes {', '.join(FILTER_FIELDS)}, or 'metadata.' and a key"
            )
        yield key, value, field_path


def _parse_operand(key: str, value: Scalar, field_path: str) -> Scalar:
    if key.startswith(METADATA_PREFIX):
        return _check_text_length(value, field_path) if isinstance(value, str) else value
    if key == "timestamp":
        return _parse_timestamp(value, field_path)
    if value is None and key not in {"role", "session_id"}:
        return None
    if not isinstance(value, str):
        raise InvalidError(f"{field_path} is {quote_json(value)}; it takes a string")
    if key == "role" and value not in get_args(Role):
        raise InvalidError(f"{field_path} is {quote_text(value)}; it takes {' or '.join(map(repr, get_args(Role)))}")
    return _check_text_length(value, field_path)


def _parse_contains_operand(key: str, part: str | float, field_path: str) -> str | float:
    if key == "timestamp":
        raise InvalidError(f"{field_path} does not work on a timestamp; compare it with gt, gte, lt or lte")
    if isinstance(part, str):
        return _check_text_length(part, field_path)
    if not key.startswith(METADATA_PREFIX):
        raise InvalidError(f"{field_path} is {quote_json(part)}; it takes a string")
    return part


def _parse_timestamp(value: Scalar, field_path: str) -> int:
    if isinstance(value, str):
        return parse_time(field_path, value)
    if isinstance(value, int) and not isinstance(value, bool) and TIME_MS_MIN <= value <= TIME_MS_MAX:
        return value
    raise InvalidError(
        f"{field_path} is {quote_json(value)}; it takes an RFC 3339 time, or whole milliseconds from {TIME_MS_MIN} to {TIME_MS_MAX}"
    )


def _check_text_length(value: str, field_path: str) -> str:
    if len(value) > TEXT_CHARACTERS_MAX:
        raise InvalidError(f"{field_path} has {len(value)} characters; the limit is {TEXT_CHARACTERS_MAX}")
    return value
