"""Metadata from other programs: texts, numbers, and lists of these."""

import math
from collections.abc import Mapping
from typing import Final, NamedTuple

from engram.events import MetadataValue
from engram.import_export.importers.conversation import is_valid_id, sanitize_text
from engram.limits import METADATA_BYTES_MAX, METADATA_KEYS_MAX

DROPPED_METADATA_REASON: Final = "values of metadata that are neither texts nor numbers, nor lists of them, or too much"

_BUDGET_BYTES: Final = METADATA_BYTES_MAX - 4 * 1024
_BUDGET_KEYS: Final = METADATA_KEYS_MAX - 4
"""The rest of the limits is for the title of the conversation, and the like."""

_INTEGER_BITS: Final = 63


class FilteredMetadata(NamedTuple):
    """Metadata that can be stored."""

    kept: Mapping[str, MetadataValue]
    dropped: int
    """Number of values that cannot be stored."""


def filter_metadata(values: Mapping[str, object]) -> FilteredMetadata:
    """Return what of `values` can be stored; nulls are ignored."""
    kept: dict[str, MetadataValue] = {}
    free_bytes = _BUDGET_BYTES
    non_empty = {key: value for key, value in values.items() if value is not None and value != []}
    for key, value in non_empty.items():
        label = _to_metadata_value(value)
        size_bytes = len(key) + len(str(label).encode())
        if label is not None and is_valid_id(key) and len(kept) < _BUDGET_KEYS and size_bytes <= free_bytes:
            kept[key] = label
            free_bytes -= size_bytes
    return FilteredMetadata(kept, len(non_empty) - len(kept))


def _to_metadata_value(value: object) -> MetadataValue:
    """Return a value as metadata has it; None if it cannot be there."""
    if isinstance(value, list):
        items = [_to_metadata_value(each) for each in value]
        return None if None in items else tuple(item for item in items if isinstance(item, str | int | float))
    if isinstance(value, str):
        return sanitize_text(value)
    if isinstance(value, float):
        return value if math.isfinite(value) else None
    return value if isinstance(value, int) and value.bit_length() <= _INTEGER_BITS else None
