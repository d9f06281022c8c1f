"""Prepares operations on documents for sending: with their namespace, and grouped into requests that a node accepts. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec

from engram_client.errors import ConflictError, DeniedError, InvalidError, NotFoundError, RequestError, TooLargeError
from engram_client.http.call import check_identifier, encode_json
from engram_client.wire import DocumentOp, OpResult

BATCH_OPS_MAX: Final = 500
BATCH_BYTES_MAX: Final = 1_500_000
"""Size of the JSON: a node accepts 2 MiB."""

SEARCH_LIMIT_MAX: Final = 1000
OFFSET_MAX: Final = 100_000
"""A node's limits for the `limit` and the `offset` of a search."""

READ_OPS: Final = frozenset({"get", "search", "namespaces"})

PREFIX_OPS: Final = frozenset({"search", "namespaces"})
"""Operations that take a namespace prefix instead of a namespace."""

_ERRORS_BY_CODE: Final[Mapping[str, type[RequestError]]] = {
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


class OperationBatch(NamedTuple):
    """Operations that go into one request."""

    positions: Sequence[int]
    """The positions of its operations in the caller's list."""
    body: bytes


def check_namespace(labels: Sequence[str]) -> Namespace:
    """Return the labels of a namespace.

    Raises:
        InvalidError: One of them is empty, or has a dot: in a path dots separate labels.
    """
    for label in labels:
        if not check_identifier("a label of the namespace", label) or "." in label:
            raise InvalidError(f"a label of the namespace is {label!r:.200}; it takes a text without dots")
    return tuple(labels)


def format_namespace(namespace: Namespace) -> str:
    """Format a namespace for a URL path.

    Raises:
        InvalidError: It has no labels: only searches and lists cover every namespace.
    """
    if not namespace:
        raise InvalidError('a document has a namespace of 1 to 16 labels: `engram.documents("users", "ann")`')
    return ".".join(namespace)


def precondition_headers(if_index: int | None) -> dict[str, str]:
    """Return the headers that make a write conditional on the current version; 0 requires that the document does not exist."""
    if if_index is None:
        return {}
    return {"If-Match": f'"{if_index}"'} if if_index else {"If-None-Match": "*"}


def split_into_batches(
    operations: Sequence[Operation], namespace: Namespace, owner: Mapping[str, str] | None = None
) -> Iterator[OperationBatch]:
    """Group operations into as few requests as possible. Reads go first, so that they see the state before the writes.

    An operation without a namespace gets `namespace` and its `owner`.
    """
    normalized = [_normalize_operation(operation, namespace, owner or {}) for operation in operations]
    positions: list[int] = []
    size_bytes = 0
    for position in sorted(range(len(normalized)), key=lambda position: not normalized[position].keys() <= READ_OPS):
        size = len(encode_json(normalized[position]))
        if positions and (len(positions) == BATCH_OPS_MAX or size_bytes + size > BATCH_BYTES_MAX):
            yield _build_batch(positions, normalized)
            positions, size_bytes = [], 0
        positions.append(position)
        size_bytes += size
    if positions:
        yield _build_batch(positions, normalized)


def _build_batch(positions: Sequence[int], normalized: Sequence[Mapping[str, Any]]) -> OperationBatch:
    return OperationBatch(positions, encode_json({"ops": [normalized[position] for position in positions]}))


def _normalize_operation(operation: Operation, namespace: Namespace, owner: Mapping[str, str]) -> Mapping[str, Any]:
    if isinstance(operation, DocumentOp):
        operation = {name: each for name, each in _struct_to_dict(operation).items() if each is not None}
    elif not isinstance(operation, Mapping):
        raise InvalidError(
            f'an operation is {operation!r:.200}; it takes a mapping, such as {{"get": {{"key": "home"}}}}'
        )
    return {name: _with_default_namespace(name, each, namespace, owner) for name, each in operation.items()}


def _with_default_namespace(name: str, arguments: object, namespace: Namespace, owner: Mapping[str, str]) -> object:
    fields = _struct_to_dict(arguments)
    if not isinstance(fields, Mapping):
        return arguments  # the node says what is wrong with it
    namespace_field = "prefix" if name in PREFIX_OPS else "namespace"
    if fields.get(namespace_field):
        return fields
    return {**fields, namespace_field: namespace, **owner}


def _struct_to_dict(arguments: Any) -> Any:
    return msgspec.structs.asdict(arguments) if isinstance(arguments, msgspec.Struct) else arguments


def field_path(name: object) -> str:
    """Return the path segment for a field, quoted so that its name may contain any character."""
    return f"[{encode_json(str(name)).decode()}]"


def search_page_ranges(limit: int, offset: int = 0) -> Iterator[Mapping[str, int]]:
    """Yield the limit and offset of each search that is needed to fetch `limit` results."""
    end = min(offset + limit, OFFSET_MAX + SEARCH_LIMIT_MAX)
    for start in range(offset, end, SEARCH_LIMIT_MAX):
        yield {"offset": start, "limit": min(SEARCH_LIMIT_MAX, end - start)}


def check_results(results: Sequence[OpResult]) -> Sequence[OpResult]:
    """Return the results of a batch if all operations succeeded.

    Raises:
        RequestError: An operation was rejected.
    """
    for result in results:
        if result.problem is not None:
            raise _ERRORS_BY_CODE.get(result.problem.code, InvalidError)(
                result.problem.detail, code=result.problem.code
            )
    return results
