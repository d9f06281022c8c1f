"""What all results have in common: they convert to dictionaries, for JSON and for web frameworks."""

from functools import cache
from typing import TYPE_CHECKING, Any, Final, Never

import msgspec

from engram_client.hints import build_attribute_error

_FIELD_HINTS: Final = {"memory": "text", "content": "text", "created_at": "timestamp", "text": "context"}
"""Names that are often tried, mostly from mem0, and the fields that have the same."""

_METHOD_HINTS: Final = dict.fromkeys(("model_dump", "model_dump_json", "dict", "json"), "to_dict()")


class Result(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A struct that can also be read like a dictionary. FastAPI relies on that to return one."""

    def to_dict(self) -> dict[str, Any]:
        """Return all fields, named as in the HTTP API, as values that `json.dumps` takes."""
        return {name: _to_json_value(getattr(self, each)) for name, each in _list_fields(type(self)).items()}

    def __getitem__(self, name: str) -> Any:
        fields = _list_fields(type(self))
        if name in fields:
            return getattr(self, fields[name])
        if not isinstance(name, str):
            raise TypeError(f"a {type(self).__name__} is no list; it has the fields {', '.join(fields)}")
        advice = f"use {_FIELD_HINTS[name]!r}" if _FIELD_HINTS.get(name) in fields else f"it has {', '.join(fields)}"
        raise KeyError(f"a {type(self).__name__} has no field {name!r}; {advice}")

    if not TYPE_CHECKING:  # some structs have a field `keys`, and type checkers would accept any attribute

        def keys(self) -> list[str]:
            """Return the names of the fields, so that `dict()` takes a result."""
            return list(_list_fields(type(self)))

        def __getattr__(self, name: str) -> Never:
            if _FIELD_HINTS.get(name) in self.__struct_fields__:
                raise AttributeError(f"a {type(self).__name__} has no field {name!r}; use {_FIELD_HINTS[name]!r}")
            raise build_attribute_error(self, name, _METHOD_HINTS)


@cache
def _list_fields(struct_type: type[Result]) -> dict[str, str]:
    """Return the attributes of a struct by their names in the HTTP API."""
    return dict(zip(struct_type.__struct_encode_fields__, struct_type.__struct_fields__, strict=True))


def _to_json_value(value: object) -> Any:
    if isinstance(value, Result):
        return value.to_dict()
    if isinstance(value, list):
        return [_to_json_value(each) for each in value]
    if isinstance(value, dict):
        return {name: _to_json_value(each) for name, each in value.items()}
    return msgspec.to_builtins(value)
