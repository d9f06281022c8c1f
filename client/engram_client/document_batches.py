"""Prepares operations on documents for sending: with their namespace, and grouped into requests that a node accepts. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec

from engram_client.call import encode, identifier_of
from engram_client.errors import ConflictError, DeniedError, InvalidError, NotFoundError, RequestError, TooLargeError
from engram_client.wire import DocumentOp, OpResult

PART_OPS_MAX: Final = 500
PART_BYTES_MAX: Final = 1_500_000
"""Size of the JSON: a node accepts 2 MiB."""

PAGE: Final = 1000
OFFSET_MAX: Final = 100_000
"""A node's limits for the `limit` and the `offset` of a search."""

READS: Final = frozenset({"get", "search", "namespaces"})

PREFIXED: Final = frozenset({"search", "namespaces"})
"""Operations that take a namespace prefix instead of a namespace."""

_KINDS: Final[Mapping[str, type[RequestError]]] = {
    "document_changed": ConflictError,
    "nodes_too_old": ConflictError,
    "session_conflict": ConflictError,
    "forbidden": DeniedError,
    "quota_reached": DeniedError,
    "unauthenticated": DeniedError,
    "session_not_found": NotFoundError,
    "tenant_not_found": NotFoundError,
    "too_large": TooLargeError,
}
"""The errors for problems of operations, as if each had been a request; all others are InvalidError."""

Operation = DocumentOp | Mapping[str, Any]
"""An operation as a struct, or as the API has it: `{"put": {"key": "home", "value": {"city": "Porto"}}}`."""

Namespace = tuple[str, ...]


class Part(NamedTuple):
    """Operations that go into one request."""

    places: Sequence[int]
    """The positions of its operations in the caller's list."""
    body: bytes


def namespace_of(labels: Sequence[str]) -> Namespace:
    """Return the labels of a namespace.

    Raises:
        InvalidError: One of them is empty, or has a dot: in a path dots separate labels.
    """
    for label in labels:
        if not identifier_of("a label of the namespace", label) or "." in label:
            raise InvalidError(f"a label of the namespace is {label!r:.200}; it takes a text without dots")
    return tuple(labels)


def path_of(namespace: Namespace) -> str:
    """Format a namespace for a URL path.

    Raises:
        InvalidError: It has no labels: only searches and lists cover every namespace.
    """
    if not namespace:
        raise InvalidError('a document has a namespace of 1 to 16 labels: `engram.documents("users", "ann")`')
    return ".".join(namespace)


def conditional(if_index: int | None) -> dict[str, str]:
    """Return the headers that make a write conditional on the current version; 0 requires that the document does not exist."""
    if if_index is None:
        return {}
    return {"If-Match": f'"{if_index}"'} if if_index else {"If-None-Match": "*"}


def parts(
    operations: Sequence[Operation], namespace: Namespace, owner: Mapping[str, str] | None = None
) -> Iterator[Part]:
    """Group operations into as few requests as possible. Reads go first, so that they see the state before the writes.

    An operation without a namespace gets `namespace` and its `owner`.
    """
    said = [_said(operation, namespace, owner or {}) for operation in operations]
    places: list[int] = []
    size_bytes = 0
    for place in sorted(range(len(said)), key=lambda place: not said[place].keys() <= READS):
        size = len(encode(said[place]))
        if places and (len(places) == PART_OPS_MAX or size_bytes + size > PART_BYTES_MAX):
            yield _part(places, said)
            places, size_bytes = [], 0
        places.append(place)
        size_bytes += size
    if places:
        yield _part(places, said)


def _part(places: Sequence[int], said: Sequence[Mapping[str, Any]]) -> Part:
    return Part(places, encode({"ops": [said[place] for place in places]}))


def _said(operation: Operation, namespace: Namespace, owner: Mapping[str, str]) -> Mapping[str, Any]:
    if isinstance(operation, DocumentOp):
        operation = {name: each for name, each in _fields(operation).items() if each is not None}
    elif not isinstance(operation, Mapping):
        raise InvalidError(
            f'an operation is {operation!r:.200}; it takes a mapping, such as {{"get": {{"key": "home"}}}}'
        )
    return {name: _placed(name, each, namespace, owner) for name, each in operation.items()}


def _placed(name: str, asked: object, namespace: Namespace, owner: Mapping[str, str]) -> object:
    fields = _fields(asked)
    if not isinstance(fields, Mapping):
        return asked  # the node says what is wrong with it
    place = "prefix" if name in PREFIXED else "namespace"
    if fields.get(place):
        return fields
    return {**fields, place: namespace, **owner}


def _fields(asked: Any) -> Any:
    return msgspec.structs.asdict(asked) if isinstance(asked, msgspec.Struct) else asked


def field_path(name: object) -> str:
    """Return the path segment for a field, quoted so that its name may contain any character."""
    return f"[{encode(str(name)).decode()}]"


def pages(limit: int, offset: int = 0) -> Iterator[Mapping[str, int]]:
    """Yield the limit and offset of each search that is needed to fetch `limit` results."""
    end = min(offset + limit, OFFSET_MAX + PAGE)
    for start in range(offset, end, PAGE):
        yield {"offset": start, "limit": min(PAGE, end - start)}


def checked(results: Sequence[OpResult]) -> Sequence[OpResult]:
    """Return the results of a batch if all operations succeeded.

    Raises:
        RequestError: An operation was rejected.
    """
    for result in results:
        if result.problem is not None:
            raise _KINDS.get(result.problem.code, InvalidError)(result.problem.detail, code=result.problem.code)
    return results
