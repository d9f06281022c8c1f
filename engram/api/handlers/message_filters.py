"""Parses the filter of a message search into a condition, and enforces its limits."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final, TypeVar, get_args

from engram.api.http.times import parse_time
from engram.api.http.validation_errors import shown, shown_json
from engram.api.schemas.filters import FIELDS, TEXT_CHARACTERS_MAX, Filter, FilterSize
from engram.errors import InvalidError
from engram.events import Role, Scalar
from engram.limits import TIME_MS_MAX, TIME_MS_MIN
from engram.recall.ranking.filters import METADATA_PREFIX, All, Comparison, Condition, Not, Operator, Some

DEPTH_MAX: Final = 8
"""Of `and`, `or` and `not` inside one another."""

Value = TypeVar("Value")

_WINDOWS: Final[Mapping[str, Operator]] = {"after": "gt", "before": "lt", "since": "gte", "until": "lt"}
_ORDERS: Final[Sequence[Operator]] = ("gt", "gte", "lt", "lte")


def condition_of(wanted: Filter | None, place: str = "filter") -> Condition | None:
    """Return the condition of a filter; None if every message matches.

    Raises:
        InvalidError: It is over a limit, names an unknown field, or compares one with a value of the wrong type.
            The message begins with the location: `filter.and[1].gt['timestamp']`.
    """
    return None if wanted is None else _Reading().condition(wanted, place, 1)


class _Reading:
    """Parses one filter, and counts its comparisons."""

    def __init__(self) -> None:
        self._size = FilterSize(DEPTH_MAX)

    def condition(self, wanted: Filter, place: str, depth: int) -> Condition | None:
        self._size.add_filter(place, depth)
        parts = [*self._nested(wanted, place, depth), *self._leaves(wanted, place)]
        if len(parts) <= 1:
            return parts[0] if parts else None
        return All(parts)

    def _nested(self, wanted: Filter, place: str, depth: int) -> Iterator[Condition]:
        for inner, word in ((wanted.all_of, "and"), (wanted.any_of, "or")):
            if inner is not None:
                parts = [
                    self.condition(part, f"{place}.{word}[{n}]", depth + 1) or All(()) for n, part in enumerate(inner)
                ]
                yield All(parts) if word == "and" else Some(parts)
        if wanted.none_of is not None:
            yield Not(self.condition(wanted.none_of, f"{place}.not", depth + 1) or All(()))

    def _leaves(self, wanted: Filter, place: str) -> Iterator[Condition]:
        for leaf in _leaves(wanted, place):
            self._size.add_comparison(place)
            yield leaf


def _leaves(wanted: Filter, place: str) -> Iterator[Condition]:
    yield from _published(wanted, place)
    for key, value, at in _items(wanted.eq, place, "eq"):
        yield Comparison(key, "eq", [_value(key, value, at)])
    for key, value, at in _items(wanted.ne, place, "ne"):
        yield Not(Comparison(key, "eq", [_value(key, value, at)]))
    for order in _ORDERS:
        for key, value, at in _items(getattr(wanted, order), place, order):
            yield Comparison(key, order, [_value(key, value, at)])
    for key, values, at in _items(wanted.is_in, place, "in"):
        yield Comparison(key, "in", [_value(key, value, f"{at}[{n}]") for n, value in enumerate(values)])
    for key, part, at in _items(wanted.contains, place, "contains"):
        yield Comparison(key, "contains", [_part(key, part, at)])


def _published(wanted: Filter, place: str) -> Iterator[Condition]:
    """Yield the comparisons that have fields of their own, such as `after` and `roles`."""
    for name, operator in _WINDOWS.items():
        time: str | None = getattr(wanted, name)
        if time is not None:
            yield Comparison("timestamp", operator, [parse_time(f"{place}.{name}", time)])
    if wanted.roles is not None:
        yield Comparison("role", "in", wanted.roles)
    for key, value in (wanted.metadata or {}).items():
        yield Comparison(METADATA_PREFIX + key, "eq", [value])


def _items(compared: Mapping[str, Value] | None, place: str, word: str) -> Iterator[tuple[str, Value, str]]:
    """Yield each field with its operand and its location in the filter."""
    for key, value in (compared or {}).items():
        at = f"{place}.{word}[{shown(key)}]"
        if key not in FIELDS and (not key.startswith(METADATA_PREFIX) or key == METADATA_PREFIX):
            raise InvalidError(f"{at} is not a field; it takes {', '.join(FIELDS)}, or 'metadata.' and a key")
        yield key, value, at


def _value(key: str, value: Scalar, at: str) -> Scalar:
    if key.startswith(METADATA_PREFIX):
        return _short(value, at) if isinstance(value, str) else value
    if key == "timestamp":
        return _time(value, at)
    if value is None and key not in {"role", "session_id"}:
        return None
    if not isinstance(value, str):
        raise InvalidError(f"{at} is {shown_json(value)}; it takes a string")
    if key == "role" and value not in get_args(Role):
        raise InvalidError(f"{at} is {shown(value)}; it takes {' or '.join(map(repr, get_args(Role)))}")
    return _short(value, at)


def _part(key: str, part: str | float, at: str) -> str | float:
    if key == "timestamp":
        raise InvalidError(f"{at} does not work on a timestamp; compare it with gt, gte, lt or lte")
    if isinstance(part, str):
        return _short(part, at)
    if not key.startswith(METADATA_PREFIX):
        raise InvalidError(f"{at} is {shown_json(part)}; it takes a string")
    return part


def _time(value: Scalar, at: str) -> int:
    if isinstance(value, str):
        return parse_time(at, value)
    if isinstance(value, int) and not isinstance(value, bool) and TIME_MS_MIN <= value <= TIME_MS_MAX:
        return value
    raise InvalidError(
        f"{at} is {shown_json(value)}; it takes an RFC 3339 time, or whole milliseconds from {TIME_MS_MIN} to {TIME_MS_MAX}"
    )


def _short(value: str, at: str) -> str:
    if len(value) > TEXT_CHARACTERS_MAX:
        raise InvalidError(f"{at} has {len(value)} characters; the limit is {TEXT_CHARACTERS_MAX}")
    return value
