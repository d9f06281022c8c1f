"""Converts the filter of a document search to a condition, within the limits that filters of messages have."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from engram.api.http.validation_errors import quote_text
from engram.api.schemas.documents import DocumentFilter
from engram.api.schemas.filters import VALUES_MAX, FilterSizeLimiter
from engram.errors import InvalidError
from engram.recall.documents.filters import ComparisonOperator, DocumentCondition, PathComparison
from engram.recall.documents.json_paths import parse_path
from engram.recall.ranking.filters import AllOf, AnyOf, Negation

DEPTH_MAX: Final = 16
"""Of `and`, `or` and `not` inside one another."""

_OPERATORS_BY_FIELD: Final[Mapping[str, ComparisonOperator]] = {
    "eq": "eq", "ne": "ne", "gt": "gt", "gte": "gte", "lt": "lt", "lte": "lte", "is_in": "in", "contains": "contains",
    "icontains": "icontains",
}  # fmt: skip


def parse_document_filter(document_filter: DocumentFilter | None) -> DocumentCondition | None:
    """Return the condition of a filter; None if every document matches.

    Raises:
        InvalidError: It is over a limit, or has a malformed path.
    """
    return None if document_filter is None else _parse_node(document_filter, "filter", 1, FilterSizeLimiter(DEPTH_MAX))


def _parse_node(node: DocumentFilter, location: str, depth: int, size: FilterSizeLimiter) -> DocumentCondition:
    size.add_filter(location, depth)
    parts: list[DocumentCondition] = []
    for children, keyword, combine in ((node.all_of, "and", AllOf), (node.any_of, "or", AnyOf)):
        if children is not None:
            nested = [
                _parse_node(child, f"{location}.{keyword}[{n}]", depth + 1, size) for n, child in enumerate(children)
            ]
            parts.append(combine(nested))
    if node.none_of is not None:
        parts.append(Negation(_parse_node(node.none_of, f"{location}.not", depth + 1, size)))
    parts += _parse_comparisons(node, location, size)
    return parts[0] if len(parts) == 1 else AllOf(parts)


def _parse_comparisons(node: DocumentFilter, location: str, size: FilterSizeLimiter) -> Iterator[PathComparison]:
    for field, operator in _OPERATORS_BY_FIELD.items():
        operands: Mapping[str, Any] = getattr(node, field) or {}
        for path, operand in operands.items():
            size.add_comparison(location)
            if operator == "in" and len(operand) > VALUES_MAX:
                raise InvalidError(
                    f"{location}.in[{quote_text(path)}] has {len(operand)} values; the limit is {VALUES_MAX}"
                )
            yield PathComparison(parse_path(path), operator, operand)
