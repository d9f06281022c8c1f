"""The texts that a document is found by. Pure."""

from collections.abc import Sequence
from typing import Any, Final

import msgspec

from engram.projections.primary.rows import RecordRow
from engram.recall.documents.json_paths import extract_searchable_texts

VECTORS_MAX: Final = 32
"""Vectors of one document: each of its texts has one, and of more texts the last ones share one."""

_value_decoder = msgspec.json.Decoder(dict[str, Any])


def extract_document_texts(row: RecordRow) -> Sequence[str]:
    """Return what a document is found by, at most `VECTORS_MAX` texts; nothing if it is not searched."""
    if row.collection or not row.value or (row.paths is not None and not row.paths):
        return ()
    texts = [text for text in extract_searchable_texts(_value_decoder.decode(row.value), row.paths) if text.strip()]
    return [*texts[: VECTORS_MAX - 1], "\n".join(texts[VECTORS_MAX - 1 :])] if len(texts) > VECTORS_MAX else texts
