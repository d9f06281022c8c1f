"""The searchable fields of documents in the long-term store: the same texts as in the local index, and one vector per document."""

from collections.abc import Sequence

from engram.inference.embedder import LocalEmbedder
from engram.projections.lance.document_rows import DocumentSearchData
from engram.projections.primary.rows import EmbeddingSpace, RecordRow
from engram.recall.documents.texts import extract_document_texts


def build_search_fields(records: Sequence[RecordRow]) -> DocumentSearchData:
    """Return texts and vectors of documents. The embedder is loaded for the first ones: most nodes have none."""
    embedder = _load_embedder()
    texts = ["\n".join(extract_document_texts(record)) for record in records]
    vectors = embedder.embed(texts).astype("<f2") if texts else ()
    return DocumentSearchData(
        EmbeddingSpace(embedder.model, embedder.dimension),
        texts,
        [row.tobytes() if row.any() else None for row in vectors],
    )


def _load_embedder() -> LocalEmbedder:
    from engram.inference.builtin_embedder import get_builtin_embedder  # noqa: PLC0415  see tests/test_style.py

    return get_builtin_embedder()
