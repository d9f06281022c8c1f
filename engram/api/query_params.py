"""Query parameters that several routes share: base classes for the queries of the routes, and their form as a body."""

import re
from typing import Annotated, Any, Literal

from msgspec import Meta, Struct, defstruct
from msgspec.structs import fields

from engram.api.http.parameters import IdParam
from engram.api.http.times import RFC3339, parse_time, restore_offset_plus
from engram.api.http.validation_errors import quote_text
from engram.api.schemas.resources import INDEX_MAX
from engram.errors import InvalidError

_INDEX_PATTERN = re.compile(r"[0-9]{1,19}", re.ASCII)


def check_moment(name: str, text: str) -> str:
    """Return `text` if it is a log index or an RFC 3339 time.

    Raises:
        InvalidError: It is neither.
    """
    if is_log_index(text):
        if int(text) > INDEX_MAX:
            raise InvalidError(f"{name} is {quote_text(text)}; a log index is at most {INDEX_MAX}")
        return text
    text = restore_offset_plus(text)
    try:
        parse_time(name, text)
    except InvalidError:
        raise InvalidError(
            f"{name} is {quote_text(text)}; it takes a log index, or an RFC 3339 time such as '2026-05-01T09:30:00Z'"
        ) from None
    return text


def is_log_index(moment: str) -> bool:
    """Return whether a moment is a log index; else it is a time."""
    return _INDEX_PATTERN.fullmatch(moment) is not None


MomentParam = Annotated[
    str,
    Meta(
        extra_json_schema={"pattern": rf"^([0-9]{{1,18}}|{RFC3339.strip('^$')})$"},
        extra={"read": check_moment},
    ),
]
"""A string even for a log index: client generators leave out headers that have two types."""

AgentIdParam = Annotated[IdParam, Meta(description="Only sessions of this agent.")]
ProjectParam = Annotated[IdParam, Meta(description="Only what belongs to this project.")]
UserIdParam = Annotated[IdParam, Meta(description="Only sessions of this user.")]
SessionIdParam = Annotated[IdParam, Meta(description="Only those of this session.")]
AfterIndexParam = Annotated[int, Meta(ge=0, le=INDEX_MAX - 1, description="Events after this log index.")]
LimitParam = Annotated[int, Meta(ge=1, le=200, description="The most items on a page.")]
CursorParam = Annotated[
    str,
    Meta(
        extra_json_schema={"pattern": "^[A-Za-z0-9_-]+$"},
        description="The `next_cursor` or `previous_cursor` of another page.",
    ),
]


class ReadQuery(Struct, frozen=True, kw_only=True):
    """How fresh a read must be."""

    min_index: Annotated[
        int,
        Meta(
            ge=0,
            le=INDEX_MAX,
            description="Wait until reads here have applied this log index: read your own writes.",
            extra={"header": "Engram-Min-Index"},
        ),
    ] = 0
    consistency: Annotated[
        Literal["local", "linearizable"],
        Meta(
            description="`local` reads what this node has applied; `linearizable` at least what was acknowledged anywhere.",
            extra={"header": "Engram-Consistency"},
        ),
    ] = "local"


class PageQuery(ReadQuery, frozen=True, kw_only=True):
    """A page of a list."""

    limit: LimitParam = 50
    cursor: CursorParam | None = None


class AsOfQuery(ReadQuery, frozen=True, kw_only=True):
    """A read that can be answered as of an earlier moment."""

    as_of: (
        Annotated[
            MomentParam,
            Meta(
                description="Reads the state at this log index or time, without what was deleted since.",
                extra={"header": "Engram-As-Of"},
            ),
        ]
        | None
    ) = None


class AsOfPageQuery(AsOfQuery, frozen=True, kw_only=True):
    """A page of a list in log order, which can be that of an earlier moment."""

    limit: LimitParam = 50
    cursor: CursorParam | None = None
    order: Annotated[Literal["asc", "desc"], Meta(description="Oldest first or newest first.")] = "asc"


def derive_body(name: str, query: type[Struct], description: str, **types: Any) -> type[Struct]:
    """Return a body with the fields of a query, so that both forms of a request agree. `types` replaces some; None drops one."""
    own = {each.name: each.type if each.default is None else each.type | None for each in fields(query)}
    kinds = own | dict.fromkeys(AsOfQuery.__struct_fields__) | types
    optional = [(field, kind, None) for field, kind in kinds.items() if kind is not None]
    return defstruct(name, optional, kw_only=True, forbid_unknown_fields=True, namespace={"__doc__": description})
