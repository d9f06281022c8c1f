"""Joining recall indexes."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.inference.builtin_embedder import get_builtin_embedder
from engram.projections.primary.rows import RecallDelta
from engram.recall.hits.line_rows import seal_line_index, view_as_message
from engram.recall.hits.search_types import Line
from engram.recall.index.builtin_vectors import embed_rows
from engram.recall.index.concatenation import concatenate_indexes
from engram.recall.index.session import SessionIndex

TEXTS = st.lists(st.sampled_from(["cat", "dog", "the", "rent", "E-101"]), max_size=5).map(" ".join)


def build_index(texts: list[str]) -> SessionIndex:
    lines = [Line(kind="files", line_id=text, text=text, when_ms=1, log_index=1) for text in texts]
    rows = [view_as_message(line, 0, ordinal) for ordinal, line in enumerate(lines)]
    vectors = embed_rows({row.ordinal: [row.text] for row in rows}, get_builtin_embedder())
    index = SessionIndex.empty()
    index.fold(RecallDelta(rows, vectors), with_dates=False)
    return seal_line_index(index, lines)


@pytest.mark.slow
@given(st.lists(st.lists(TEXTS, max_size=4), min_size=1, max_size=4))
def test_joined_indexes_equal_one_that_is_built_from_all_rows(parts: list[list[str]]) -> None:
    joined = concatenate_indexes([build_index(texts) for texts in parts])

    assert joined.to_bytes() == build_index([text for texts in parts for text in texts]).to_bytes()
