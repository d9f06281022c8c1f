"""The searchable fields of documents in the long-term store: the same texts as in the local index, and one vector per document."""

from collections.abc import Sequence
from functools import cache

from engram.inference.embedder import LocalEmbedder
from engram.projections.lance.document_rows import Searched
from engram.projections.primary.rows import RecordRow, Space
from engram.recall.documents.texts import texts_of


def describe(records: Sequence[RecordRow]) -> Searched:
    """Return texts and vectors of documents. The embedder is loaded for the first ones: most nodes have none."""
    embedder = _embedder()
    texts = ["\n".join(texts_of(record)) for record in records]
    vectors = embedder.embed(texts).astype("<f2") if texts else ()
    return Searched(
        Space(embedder.model, embedder.dimension), texts, [row.tobytes() if row.any() else None for row in vectors]
    )


@cache
def _embedder() -> LocalEmbedder:
    from engram.inference.builtin import BuiltinEmbedder  # noqa: PLC0415  see tests/test_tidy.py

    return BuiltinEmbedder()
