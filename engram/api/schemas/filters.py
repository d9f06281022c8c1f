"""The filter of a search on the wire; `handlers.message_filters` parses it.

An unknown field is an error here, unlike in other bodies: a search that ignored a misspelt condition would find too much.
"""

from collections.abc import Mapping
from typing import Annotated, Final, get_args

from msgspec import Meta, Struct, field

from engram.api.http.times import RFC3339
from engram.errors import InvalidError
from engram.events import Role, Scalar
from engram.limits import METADATA_BYTES_MAX, TIME_MS_MAX, TIME_MS_MIN
from engram.recall.ranking.filters import SESSION_FIELDS

COMPARISONS_MAX: Final = 64
"""In one filter. Each is a pass over the messages of the scope."""

VALUES_MAX: Final = 100
"""In one `in`. Each message is compared with all of them."""

NESTED_MAX: Final = 512
"""Filters inside one filter, however deep: an empty one has no comparison, and costs time all the same."""

TEXT_CHARACTERS_MAX: Final = METADATA_BYTES_MAX
"""Of a value: metadata cannot hold a longer one."""

FILTER_FIELDS: Final = ("role", "name", "timestamp", *SESSION_FIELDS)

_TEXT_SCHEMA: Final = {"type": "string", "maxLength": TEXT_CHARACTERS_MAX}
_TIME_SCHEMA: Final = {
    "anyOf": [
        {"type": "string", "format": "date-time", "pattern": RFC3339},
        {"type": "integer", "minimum": TIME_MS_MIN, "maximum": TIME_MS_MAX, "description": "milliseconds since 1970"},
    ]
}
_METADATA_PATTERN: Final = r"^metadata\.[\s\S]+$"


class FilterSizeLimiter:
    """Counts the parts of one filter while it is read; raises InvalidError at the first that is over a limit."""

    def __init__(self, depth_max: int) -> None:
        self._depth_max = depth_max
        self._filters = self._comparisons = 0

    def add_filter(self, location: str, depth: int) -> None:
        """Count the filter itself, or one inside it."""
        self._filters += 1
        if depth > self._depth_max:
            raise InvalidError(f"{location} is {depth} filters deep; the limit is {self._depth_max}")
        if self._filters > NESTED_MAX:
            raise InvalidError(f"{location} is one nested filter too many; the limit is {NESTED_MAX}")

    def add_comparison(self, location: str) -> None:
        """Count a comparison."""
        self._comparisons += 1
        if self._comparisons > COMPARISONS_MAX:
            raise InvalidError(f"{location} has one comparison too many; the limit of a filter is {COMPARISONS_MAX}")


def _comparison_schema(*types: str, is_contains: bool = False, is_list: bool = False) -> Meta:
    """Return the JSON schema of a comparison, in which `types` are allowed for the values of metadata."""
    text: Mapping[str, object] = {**_TEXT_SCHEMA, "type": ["string", "null"]} if "null" in types else _TEXT_SCHEMA
    values: dict[str, object] = {
        "role": _TEXT_SCHEMA if is_contains else {"enum": list(get_args(Role))},
        "session_id": _TEXT_SCHEMA,
        **dict.fromkeys(("name", "agent_id", "user_id"), text),
        **({} if is_contains else {"timestamp": _TIME_SCHEMA}),
    }
    metadata: object = {**_TEXT_SCHEMA, "type": [*types, "number", "boolean"] if is_contains else list(types)}
    if is_list:
        values = {name: _array_schema(schema) for name, schema in values.items()}
        metadata = _array_schema(metadata)
    return Meta(
        extra_json_schema={
            "properties": values,
            "patternProperties": {_METADATA_PATTERN: metadata},
            "propertyNames": {"pattern": rf"^({'|'.join(values)})$|{_METADATA_PATTERN}"},
        }
    )


def _array_schema(schema: object) -> object:
    return {"type": "array", "items": schema, "minItems": 1, "maxItems": VALUES_MAX}


Rfc3339Time = Annotated[
    str,
    Meta(extra_json_schema={"format": "date-time", "pattern": RFC3339}, description="RFC 3339, with an offset"),
]
NestedFilters = Annotated[list["Filter"], Meta(min_length=1, max_length=COMPARISONS_MAX)]
EqualityOperands = Annotated[dict[str, Scalar], _comparison_schema("string", "number", "boolean", "null")]
RangeOperands = Annotated[dict[str, str | int | float], _comparison_schema("string", "number")]
InOperands = Annotated[
    dict[str, Annotated[list[Scalar], Meta(min_length=1, max_length=VALUES_MAX)]],
    _comparison_schema("string", "number", "boolean", "null", is_list=True),
]
ContainsOperands = Annotated[dict[str, str | int | float | bool], _comparison_schema("string", is_contains=True)]


class Filter(Struct, kw_only=True, forbid_unknown_fields=True):
    """What a message must be to be found; everything that is given must hold.

    A comparison has fields and what to compare them with: `role`, `name`, `timestamp`, `agent_id`, `user_id`,
    `session_id`, or `metadata.` and a key.
    """

    all_of: Annotated[NestedFilters | None, Meta(description="all of these filters hold")] = field(
        name="and", default=None
    )
    any_of: Annotated[NestedFilters | None, Meta(description="at least one of these filters holds")] = field(
        name="or", default=None
    )
    none_of: Annotated[Filter | None, Meta(description="this filter does not hold")] = field(name="not", default=None)
    eq: Annotated[EqualityOperands, Meta(description="each field equals the given value, and has its type")] | None = (
        None
    )
    ne: (
        Annotated[EqualityOperands, Meta(description="no field equals the given value; also holds for a missing key")]
        | None
    ) = None
    gt: (
        Annotated[
            RangeOperands,
            Meta(description="greater than the given value: numbers among numbers, texts among texts by code points"),
        ]
        | None
    ) = None
    gte: Annotated[RangeOperands | None, Meta(description="greater than or equal to the given value")] = None
    lt: Annotated[RangeOperands | None, Meta(description="less than the given value")] = None
    lte: Annotated[RangeOperands | None, Meta(description="less than or equal to the given value")] = None
    is_in: Annotated[InOperands | None, Meta(description="each field equals one of its 1 to 100 values")] = field(
        name="in", default=None
    )
    contains: (
        Annotated[
            ContainsOperands,
            Meta(description="a text that contains the given one, with the same case, or a list with the given item"),
        ]
        | None
    ) = None
    after: Annotated[Rfc3339Time, Meta(description="later than this")] | None = None
    before: Annotated[Rfc3339Time, Meta(description="earlier than this")] | None = None
    roles: Annotated[list[Role], Meta(min_length=1, description="the message has one of these roles")] | None = None
    since: Annotated[Rfc3339Time, Meta(description="at this time or later")] | None = None
    until: Annotated[Rfc3339Time, Meta(description="the same as `before`")] | None = None
    metadata: Annotated[dict[str, Scalar], Meta(description="each key exists and has the given value")] | None = None
