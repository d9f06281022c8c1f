"""Why a JSON value does not fit a schema: which field, its value, and what it takes.

msgspec decides quickly; this runs only after a refusal.
"""

from collections.abc import Callable, Mapping, Sequence, Sized
from types import NoneType
from typing import Any

from msgspec import inspect

from engram.util.wording import format_count

QUOTED_CHARACTERS_MAX = 64
"""How much of a wrong value an error repeats."""


def quote_text(text: str) -> str:
    """Return `text` quoted and shortened for an error message."""
    return repr(text) if len(text) <= QUOTED_CHARACTERS_MAX else f"{text[:QUOTED_CHARACTERS_MAX]!r}..."


def describe_mismatch(value: object, schema: Any, field: str = "the body") -> str | None:
    """Return the first reason why `value` does not fit the type `schema`; None when it fits."""
    return _find_mismatch(value, inspect.type_info(schema), field)


_TYPES_BY_DESCRIPTION: Mapping[str, set[type[inspect.Type]]] = {
    "a string": {inspect.StrType},
    "a number": {inspect.IntType, inspect.FloatType},
    "true": {inspect.BoolType},
    "false": {inspect.BoolType},
    "an array": {inspect.ListType, inspect.VarTupleType},
    "null": {inspect.NoneType},
}

_FITTING_TYPES: Sequence[tuple[inspect.Type, set[type]]] = (
    (inspect.AnyType(), {str, int, float, bool, NoneType, list, dict}),
    (inspect.StrType(), {str}),
    (inspect.IntType(), {int}),
    (inspect.FloatType(), {int, float}),
    (inspect.BoolType(), {bool}),
    (inspect.NoneType(), {NoneType}),
)


def _find_mismatch(value: object, kind: inspect.Type, field: str) -> str | None:
    find = _MISMATCH_FINDERS.get(type(kind))
    return None if find is None else find(value, kind, field)


def _annotated_mismatch(value: object, kind: inspect.Metadata, field: str) -> str | None:
    """`Meta.extra` can have a `hint`, for a mistake that the list of values does not explain."""
    reason, hint = _find_mismatch(value, kind.type, field), (kind.extra or {}).get("hint")
    return f"{reason}; {hint}" if reason and hint else reason


def _union_mismatch(value: object, kind: inspect.UnionType, field: str) -> str | None:
    members = [member for member in kind.types if not isinstance(member, inspect.NoneType)]
    if value is None and len(members) < len(kind.types):
        return None
    if len(members) == 1:
        return _find_mismatch(value, members[0], field)
    arrays = [member for member in members if isinstance(member, inspect.ListType | inspect.VarTupleType)]
    if arrays and isinstance(value, list):  # msgspec allows one array in a union
        return _find_mismatch(value, arrays[0], field)
    if any(_find_mismatch(value, member, field) is None for member in members):
        return None
    return _format_mismatch(field, value, _describe_union(kind))


def _describe_union(kind: inspect.UnionType) -> str:
    """Return what a union takes."""
    member_types = {type(member) for member in kind.types}
    choices = [value for member in kind.types if isinstance(member, inspect.LiteralType) for value in member.values]
    nouns = [
        *map(quote_json, choices),
        *(noun for noun, kinds in _TYPES_BY_DESCRIPTION.items() if kinds & member_types),
    ]
    return nouns[0] if len(nouns) == 1 else f"{', '.join(nouns[:-1])} or {nouns[-1]}"


def _object_mismatch(value: object, kind: inspect.StructType, field: str) -> str | None:
    if not isinstance(value, dict):
        return _format_mismatch(field, value, "an object")
    field_prefix = "" if field == "the body" else f"{field}."
    if kind.forbid_unknown_fields:
        field_names = [member.encode_name for member in kind.fields]
        unknown = next((key for key in value if key not in field_names), None)
        if unknown is not None:
            return f"{field_prefix}{quote_text(unknown)[1:-1]} is unknown; it takes {', '.join(field_names)}"
    for member in kind.fields:
        if member.encode_name not in value:
            if member.required:
                return f"{field_prefix}{member.encode_name} is missing"
            continue
        reason = _find_mismatch(value[member.encode_name], member.type, field_prefix + member.encode_name)
        if reason is not None:
            return reason
    return None


def _array_mismatch(value: object, kind: inspect.ListType | inspect.VarTupleType, field: str) -> str | None:
    if not isinstance(value, list):
        return _format_mismatch(field, value, "an array")
    minimum, maximum = kind.min_length or 0, kind.max_length
    if len(value) < minimum or has_too_many_items(value, kind):
        expected = f"{minimum} to {maximum}" if maximum is not None else f"at least {minimum}"
        return f"{field} has {format_count(len(value), 'item')}; it takes {expected}"
    fitting_types = _find_fitting_types(kind.item_type)
    reasons = (
        _find_mismatch(item, kind.item_type, f"{field}[{position}]")
        for position, item in enumerate(value)
        if type(item) not in fitting_types
    )
    return next((reason for reason in reasons if reason is not None), None)


def _dict_mismatch(value: object, kind: inspect.DictType, field: str) -> str | None:
    if not isinstance(value, dict):
        return _format_mismatch(field, value, "an object")
    if has_too_many_items(value, kind):
        return f"{field} has {len(value)} keys; it takes {kind.max_length} at most"
    fitting_types = _find_fitting_types(kind.value_type)
    reasons = (
        _find_mismatch(item, kind.value_type, f"{field}[{quote_json(key)}]")
        for key, item in value.items()
        if type(item) not in fitting_types
    )
    return next((reason for reason in reasons if reason is not None), None)


def has_too_many_items(value: Sized, kind: inspect.ListType | inspect.VarTupleType | inspect.DictType) -> bool:
    """Return whether an array or an object is refused by its count, so that its items need no look."""
    return kind.max_length is not None and len(value) > kind.max_length


def _find_fitting_types(kind: inspect.Type) -> set[type]:
    """Return the Python types of which every value fits. A body can have millions of items, and most need no other check."""
    match kind:
        case inspect.Metadata():
            return _find_fitting_types(kind.type)
        case inspect.UnionType():
            return {each for member in kind.types for each in _find_fitting_types(member)}
        case inspect.DictType(value_type=inspect.AnyType(), max_length=None):
            return {dict}
        case _:
            return next((types for unconstrained, types in _FITTING_TYPES if kind == unconstrained), set())


def _string_mismatch(value: object, kind: inspect.StrType, field: str) -> str | None:
    if not isinstance(value, str):
        return _format_mismatch(field, value, "a string")
    minimum, maximum = kind.min_length or 0, kind.max_length
    if len(value) < minimum or (maximum is not None and len(value) > maximum):
        return f"{field} has {format_count(len(value), 'character')}; it takes {minimum} to {maximum}"
    return None


def _number_mismatch(value: object, kind: inspect.IntType | inspect.FloatType, field: str) -> str | None:
    is_integer = isinstance(kind, inspect.IntType)
    fits = isinstance(value, int if is_integer else int | float) and not isinstance(value, bool)
    minimum, maximum = kind.ge, kind.le
    if fits and (minimum is None or value >= minimum) and (maximum is None or value <= maximum):  # type: ignore[operator]
        return None
    noun = "a whole number" if is_integer else "a number"
    if minimum is not None and maximum is not None:
        return _format_mismatch(field, value, f"{noun} from {_format_limit(minimum)} to {_format_limit(maximum)}")
    return _format_mismatch(field, value, noun if minimum is None else f"{noun} of at least {_format_limit(minimum)}")


def _format_limit(number: float) -> str:
    return str(number) if isinstance(number, int) else f"{number:g}"


def _literal_mismatch(value: object, kind: inspect.LiteralType, field: str) -> str | None:
    fits = any(value == choice and isinstance(value, bool) is isinstance(choice, bool) for choice in kind.values)
    return None if fits else _format_mismatch(field, value, " or ".join(map(quote_json, kind.values)))


def _bool_mismatch(value: object, _kind: inspect.BoolType, field: str) -> str | None:
    return None if isinstance(value, bool) else _format_mismatch(field, value, "true or false")


_MISMATCH_FINDERS: dict[type[inspect.Type], Callable[[object, Any, str], str | None]] = {
    inspect.Metadata: _annotated_mismatch,
    inspect.UnionType: _union_mismatch,
    inspect.StructType: _object_mismatch,
    inspect.ListType: _array_mismatch,
    inspect.VarTupleType: _array_mismatch,
    inspect.DictType: _dict_mismatch,
    inspect.LiteralType: _literal_mismatch,
    inspect.StrType: _string_mismatch,
    inspect.IntType: _number_mismatch,
    inspect.FloatType: _number_mismatch,
    inspect.BoolType: _bool_mismatch,
}


def _format_mismatch(field: str, value: object, expected: str) -> str:
    return f"{field} is {quote_json(value)}; it takes {expected}"


def quote_json(value: object) -> str:
    """Return a JSON value formatted for an error message."""
    if isinstance(value, dict | list):
        return "an object" if isinstance(value, dict) else "an array"
    if isinstance(value, str):
        return quote_text(value)
    if value is None or isinstance(value, bool):
        return {None: "null", True: "true", False: "false"}[value]
    if isinstance(value, int) and abs(value) >= 10**QUOTED_CHARACTERS_MAX:
        return f"a number of more than {QUOTED_CHARACTERS_MAX} digits"
    return str(value)
