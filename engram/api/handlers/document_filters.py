"""Converts the filter of a document search to a condition, within the limits that filters of messages have."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from engram.api.http.validation_errors import shown
from engram.api.schemas.documents import DocumentFilter
from engram.api.schemas.filters import VALUES_MAX, FilterSize
from engram.errors import InvalidError
from engram.recall.documents.filters import AnyOf, Comparing, DocumentCondition, Every, NoneOf, Part
from engram.recall.documents.json_paths import read_path

DEPTH_MAX: Final = 16
"""Of `and`, `or` and `not` inside one another."""

_COMPARING: Final[Mapping[str, Comparing]] = {
    "eq": "eq", "ne": "ne", "gt": "gt", "gte": "gte", "lt": "lt", "lte": "lte", "is_in": "in", "contains": "contains",
    "icontains": "icontains",
}  # fmt: skip


def parse_filter(document_filter: DocumentFilter | None) -> DocumentCondition | None:
    """Return the condition of a filter; None if every document matches.

    Raises:
        InvalidError: It is over a limit, or has a malformed path.
    """
    return None if document_filter is None else _parse(document_filter, "filter", 1, FilterSize(DEPTH_MAX))


def _parse(node: DocumentFilter, location: str, depth: int, size: FilterSize) -> DocumentCondition:
    size.add_filter(location, depth)
    parts: list[DocumentCondition] = []
    for children, word, combine in ((node.all_of, "and", Every), (node.any_of, "or", AnyOf)):
        if children is not None:
            nested = [_parse(child, f"{location}.{word}[{n}]", depth + 1, size) for n, child in enumerate(children)]
            parts.append(combine(nested))
    if node.none_of is not None:
        parts.append(NoneOf(_parse(node.none_of, f"{location}.not", depth + 1, size)))
    parts += _comparisons(node, location, size)
    return parts[0] if len(parts) == 1 else Every(parts)


def _comparisons(node: DocumentFilter, location: str, size: FilterSize) -> Iterator[Part]:
    for field, comparing in _COMPARING.items():
        operands: Mapping[str, Any] = getattr(node, field) or {}
        for path, operand in operands.items():
            size.add_comparison(location)
            if comparing == "in" and len(operand) > VALUES_MAX:
                raise InvalidError(f"{location}.in[{shown(path)}] has {len(operand)} values; the limit is {VALUES_MAX}")
            yield Part(read_path(path), comparing, operand)
