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

FIELDS: Final = ("role", "name", "timestamp", *SESSION_FIELDS)

_TEXT: Final = {"type": "string", "maxLength": TEXT_CHARACTERS_MAX}
_TIME: Final = {
    "anyOf": [
        {"type": "string", "format": "date-time", "pattern": RFC3339},
        {"type": "integer", "minimum": TIME_MS_MIN, "maximum": TIME_MS_MAX, "description": "milliseconds since 1970"},
    ]
}
_METADATA_PATTERN: Final = r"^metadata\.[\s\S]+$"


class FilterSize:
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


def _fields(*types: str, is_part: bool = False, is_list: bool = False) -> Meta:
    """Return the JSON schema of a comparison, in which `types` are allowed for the values of metadata."""
    text: Mapping[str, object] = {**_TEXT, "type": ["string", "null"]} if "null" in types else _TEXT
    values: dict[str, object] = {
        "role": _TEXT if is_part else {"enum": list(get_args(Role))},
        "session_id": _TEXT,
        **dict.fromkeys(("name", "agent_id", "user_id"), text),
        **({} if is_part else {"timestamp": _TIME}),
    }
    metadata: object = {**_TEXT, "type": [*types, "number", "boolean"] if is_part else list(types)}
    if is_list:
        values = {name: _listed(schema) for name, schema in values.items()}
        metadata = _listed(metadata)
    return Meta(
        extra_json_schema={
            "properties": values,
            "patternProperties": {_METADATA_PATTERN: metadata},
            "propertyNames": {"pattern": rf"^({'|'.join(values)})$|{_METADATA_PATTERN}"},
        }
    )


def _listed(schema: object) -> object:
    return {"type": "array", "items": schema, "minItems": 1, "maxItems": VALUES_MAX}


When = Annotated[
    str,
    Meta(extra_json_schema={"format": "date-time", "pattern": RFC3339}, description="RFC 3339, with an offset"),
]
Parts = Annotated[list["Filter"], Meta(min_length=1, max_length=COMPARISONS_MAX)]
Values = Annotated[dict[str, Scalar], _fields("string", "number", "boolean", "null")]
Bounds = Annotated[dict[str, str | int | float], _fields("string", "number")]
Lists = Annotated[
    dict[str, Annotated[list[Scalar], Meta(min_length=1, max_length=VALUES_MAX)]],
    _fields("string", "number", "boolean", "null", is_list=True),
]
Texts = Annotated[dict[str, str | int | float | bool], _fields("string", is_part=True)]


class Filter(Struct, kw_only=True, forbid_unknown_fields=True):
    """What a message must be to be found; everything that is given must hold.

    A comparison has fields and what to compare them with: `role`, `name`, `timestamp`, `agent_id`, `user_id`,
    `session_id`, or `metadata.` and a key.
    """

    all_of: Parts | None = field(name="and", default=None)
    any_of: Parts | None = field(name="or", default=None)
    none_of: Annotated["Filter", Meta(description="this must not hold")] | None = field(name="not", default=None)
    eq: Annotated[Values, Meta(description="equal, and of the same type")] | None = None
    ne: Annotated[Values, Meta(description="not equal; holds also where there is no such key")] | None = None
    gt: Annotated[Bounds, Meta(description="greater: numbers among numbers, texts among texts")] | None = None
    gte: Bounds | None = None
    lt: Bounds | None = None
    lte: Bounds | None = None
    is_in: Lists | None = field(name="in", default=None)
    contains: (
        Annotated[
            Texts, Meta(description="a text that has this one in it, case included, or a list that has this item")
        ]
        | None
    ) = None
    after: Annotated[When, Meta(description="later than this")] | None = None
    before: Annotated[When, Meta(description="earlier than this")] | None = None
    roles: Annotated[list[Role], Meta(min_length=1)] | None = None
    since: Annotated[When, Meta(description="at this time or later")] | None = None
    until: Annotated[When, Meta(description="the same as `before`")] | None = None
    metadata: Annotated[dict[str, Scalar], Meta(description="labels that must have these values")] | None = None
