"""Translates the filter of a search into LanceDB's SQL, with the meaning that `ranking/filters.py` gives it. Pure."""

from typing import Final

from engram.events import Scalar
from engram.projections.lance.labels import format_value, is_ordered, label_prefix
from engram.projections.lance.rows import quote_sql_string
from engram.recall.ranking.filters import METADATA_PREFIX, AllOf, AnyOf, Comparison, Condition, Negation
from engram.session_ids import INTERNAL_ID_MARK

_ORDER_SYMBOLS: Final = {"gt": ">", "gte": ">=", "lt": "<", "lte": "<="}

_COLUMNS: Final = {
    "timestamp": "CAST(`when` AS BIGINT)",
    "session_id": f"regexp_replace(session_id, '^{INTERNAL_ID_MARK}.*', '')",  # to a filter, a user's home has no id
}


def build_filter_sql(condition: Condition, *, is_negated: bool = False) -> str:
    """Return an expression that is true for the rows that match. Lance's parser allows few parentheses, so only `OR` gets some."""
    match condition:
        case Comparison(field):
            compare = _compare_metadata if field.startswith(METADATA_PREFIX) else _compare_column
            return (
                f"({compare(condition)}) IS {'NOT TRUE' if is_negated else 'TRUE'}"  # a comparison with null is false
            )
        case Negation(part):
            return build_filter_sql(part, is_negated=not is_negated)
        case AllOf(parts) | AnyOf(parts):
            terms = dict.fromkeys(build_filter_sql(part, is_negated=is_negated) for part in parts)
            if isinstance(condition, AllOf) != is_negated:
                return " AND ".join(terms) or "true"
            return f"({' OR '.join(terms)})" if len(terms) > 1 else next(iter(terms), "false")


def _compare_column(leaf: Comparison) -> str:
    column = _COLUMNS.get(leaf.field, leaf.field)
    literals = [
        quote_sql_string(value) if isinstance(value, str) else str(value) for value in leaf.values if value is not None
    ]
    if leaf.operator in {"eq", "in"}:
        is_listed = f"{column} IN ({', '.join(literals)})" if literals else "false"
        return f"{is_listed} OR {column} IS NULL" if None in leaf.values else is_listed
    if not literals:
        return "false"
    if leaf.operator == "contains":
        return f"contains({column}, {literals[0]})"
    return f"{column} {_ORDER_SYMBOLS[leaf.operator]} {literals[0]}"


def _compare_metadata(leaf: Comparison) -> str:
    key, operand = leaf.field.removeprefix(METADATA_PREFIX), leaf.values[0]
    labels = ", ".join(quote_sql_string(label_prefix(key, value) + format_value(value)) for value in leaf.values)
    has_label = f"array_has_any(labels, [{labels}])"
    if leaf.operator in {"eq", "in"}:
        return has_label
    prefix = label_prefix(key, operand)
    position = f"CAST(array_position(label_keys, {quote_sql_string(prefix)}) AS BIGINT)"
    value = f"right(array_element(labels, {position}), -{len(prefix)})"  # without the prefix
    if leaf.operator != "contains":
        return _compare_order(value, _ORDER_SYMBOLS[leaf.operator], operand)
    if isinstance(operand, str):
        return f"{has_label} OR contains({value}, {quote_sql_string(operand)})"
    return f"{has_label} AND {position} IS NULL"  # only a list contains a number


def _compare_order(value: str, symbol: str, bound: Scalar) -> str:
    if not is_ordered(bound):
        return "false"
    literal = quote_sql_string(format_value(bound))
    if isinstance(bound, str):
        return f"{value} {symbol} {literal}"
    # Whole numbers are compared exactly: ids and nanoseconds have more digits than a float.
    casts = (f"TRY_CAST({value} AS {kind}) {symbol} TRY_CAST({literal} AS {kind})" for kind in ("BIGINT", "DOUBLE"))
    return f"coalesce({', '.join(casts)})"
