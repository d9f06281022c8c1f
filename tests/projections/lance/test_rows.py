import pyarrow as pa
import pytest

from engram.projections.lance import rows as lance_rows
from engram.projections.lance.rows import LanceErasure, SearchScope
from engram.projections.primary.rows import EmbeddingSpace
from tests.projections.embedded import MODEL, row


def test_schema_names_the_embedding_space() -> None:
    columns = lance_rows.build_schema(pa, EmbeddingSpace("a-model", 4))

    assert columns.metadata == {
        b"engram.format": lance_rows.FORMAT.encode(),
        b"engram.model": b"a-model",
        b"engram.dimension": b"4",
    }
    assert columns.field("vector").type.list_size == 4


def test_vectors_become_float32_with_the_same_values() -> None:
    rows = [row(1), row(2)]

    table = lance_rows.to_arrow_table(pa, lance_rows.build_schema(pa, EmbeddingSpace(MODEL, 8)), rows)

    assert table.column_names == lance_rows.build_schema(pa, EmbeddingSpace(MODEL, 8)).names
    assert [sum(value * value for value in vector) for vector in table["vector"].to_pylist()] == [
        pytest.approx(1.0, abs=1e-3)
    ] * 2


def test_quotes_cannot_end_a_literal() -> None:
    scope = lance_rows.scope_filter(SearchScope("x' OR '1'='1", agent_id="a", user_id="u"))
    erasure = lance_rows.erasures_filter([LanceErasure("t", "it's", "m", 7), LanceErasure("t", "s", None, 8)])

    assert scope == "tenant = 'x'' OR ''1''=''1' AND agent_id = 'a' AND user_id = 'u'"
    assert erasure == (
        "(tenant = 't' AND session_id = 'it''s' AND log_index <= 7 AND message_id = 'm')"
        " OR (tenant = 't' AND session_id = 's' AND log_index <= 8)"
    )
