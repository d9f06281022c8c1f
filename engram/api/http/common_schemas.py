"""Schemas that all routes share: ids, problem documents, and the dependencies of a node."""

from collections.abc import Sequence
from typing import Annotated

from msgspec import Meta, Struct

from engram.limits import ID_CHARACTERS_MAX

ID_PATTERN = r"^[^\x00-\x1f\x7f-\x9f]+$"
"""Without `\\u`, which Go does not know: its generated clients check responses by this."""


NOT_BLANK = r"[^\u0009-\u000d\u001c-\u0020\u0085\u00a0\u1680\u2000-\u200a\u2028\u2029\u202f\u205f\u3000]"
"""Any character but those that `str.strip` removes, with escapes that every dialect of JSON Schema reads the same way."""


Id = Annotated[
    str,
    Meta(
        extra_json_schema={"minLength": 1, "maxLength": ID_CHARACTERS_MAX, "pattern": ID_PATTERN},
        description="1 to 200 characters, any Unicode but control characters",
    ),
]

NextCursor = Annotated[str, Meta(description="pass it as `cursor` to get the next page; null on the last page")] | None


class DependencyView(Struct, kw_only=True):
    """The state of one dependency of the node."""

    name: Annotated[str, Meta(description="the name of the dependency")]
    ready: Annotated[bool, Meta(description="whether it works")]
    required: Annotated[bool, Meta(description="whether the node needs it to be ready")]
    detail: Annotated[str, Meta(description="its state, for people")]


class Problem(Struct, kw_only=True, omit_defaults=True):
    """What went wrong: RFC 9457 problem details."""

    type: Annotated[str, Meta(description="`urn:engram:problem:` and the code")]
    title: Annotated[str, Meta(description="what the code means")]
    status: Annotated[int, Meta(ge=300, le=599, description="the HTTP status")]
    detail: Annotated[str, Meta(description="names the field, its value and the limit")]
    code: Annotated[str, Meta(description="the stable error code, for programs")]
    request_id: Annotated[str, Meta(description="finds the request in the node's output")]
    dependencies: Annotated[
        Sequence[DependencyView], Meta(description="with `not_ready` of `GET /ready`: all dependencies")
    ] = ()
    reason: Annotated[str, Meta(description="with `unreadable_file`: `blank` if it is empty, or only pictures")] = ""
