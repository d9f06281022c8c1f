"""Metadata from other programs: texts, numbers, and lists of these."""

import math
from collections.abc import Mapping
from typing import Final, NamedTuple

from engram.events import Label
from engram.import_export.importers.conversation import is_id, sound
from engram.limits import METADATA_BYTES_MAX, METADATA_KEYS_MAX

LOST: Final = "values of metadata that are neither texts nor numbers, nor lists of them, or too much"

_ROOM_BYTES: Final = METADATA_BYTES_MAX - 4 * 1024
_ROOM_KEYS: Final = METADATA_KEYS_MAX - 4
"""The rest of the limits is for the title of the conversation, and the like."""

_INTEGER_BITS: Final = 63


class ForeignLabels(NamedTuple):
    """Metadata that can be stored."""

    kept: Mapping[str, Label]
    lost: int
    """Number of values that cannot be stored."""


def labels(values: Mapping[str, object]) -> ForeignLabels:
    """Return what of `values` can be stored; nulls are ignored."""
    kept: dict[str, Label] = {}
    room_bytes = _ROOM_BYTES
    said = {key: value for key, value in values.items() if value is not None and value != []}
    for key, value in said.items():
        label = _label(value)
        size_bytes = len(key) + len(str(label).encode())
        if label is not None and is_id(key) and len(kept) < _ROOM_KEYS and size_bytes <= room_bytes:
            kept[key] = label
            room_bytes -= size_bytes
    return ForeignLabels(kept, len(said) - len(kept))


def _label(value: object) -> Label:
    """Return a value as metadata has it; None if it cannot be there."""
    if isinstance(value, list):
        items = [_label(each) for each in value]
        return None if None in items else tuple(item for item in items if isinstance(item, str | int | float))
    if isinstance(value, str):
        return sound(value)
    if isinstance(value, float):
        return value if math.isfinite(value) else None
    return value if isinstance(value, int) and value.bit_length() <= _INTEGER_BITS else None
