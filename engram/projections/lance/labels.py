"""A message's metadata as two lists of texts, on which LanceDB can evaluate any filter. Pure.

`labels` has `key=text` for a string and `key:=JSON` for another value, one for each item if the value is a list. At the same position
`label_keys` has the label's prefix if the value is a single string or number, so that a filter can look that value up and compare it.

In a key, `%`, `=` and `:` are percent-encoded.
"""

import json
from collections.abc import Iterator, Mapping

from engram.events import MetadataValue, Scalar


def label_prefix(key: str, value: Scalar) -> str:
    """Return what the labels of a key begin with, for values of this type."""
    escaped_key = key.replace("%", "%25").replace("=", "%3D").replace(":", "%3A")
    return escaped_key + ("=" if isinstance(value, str) else ":=")


def format_value(value: Scalar) -> str:
    """Return a value as its label has it. Equal numbers get the same text: 1.0 is 1."""
    if isinstance(value, str):
        return value
    return json.dumps(int(value) if isinstance(value, float) and value.is_integer() else value)


def is_ordered(value: MetadataValue) -> bool:
    """Return whether a value is a string or a number."""
    return isinstance(value, str | int | float) and not isinstance(value, bool)


def build_labels(metadata: Mapping[str, MetadataValue]) -> tuple[list[str], list[str]]:
    """Return the `labels` and the `label_keys` of a row."""
    pairs = list(_iter_labels(metadata))
    return [label for label, _ in pairs], [key for _, key in pairs]


def _iter_labels(metadata: Mapping[str, MetadataValue]) -> Iterator[tuple[str, str]]:
    for key, value in sorted(metadata.items()):
        for item in value if isinstance(value, tuple) else (value,):
            prefix = label_prefix(key, item)
            yield prefix + format_value(item), prefix if is_ordered(value) else ""
