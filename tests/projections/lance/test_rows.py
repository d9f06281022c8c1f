import pyarrow as pa
import pytest

from engram.projections.lance import rows as lance_rows
from engram.projections.lance.rows import ORDINAL_CACHE_SESSIONS_MAX, HighestOrdinalCache, LanceErasure, SearchScope
from engram.projections.primary.rows import EmbeddingSpace
from tests.projections.embedded import MODEL, row


def test_session_is_uncached_until_loaded_from_the_table() -> None:
    frontier = HighestOrdinalCache()
    rows = [row(1, session_id="a"), row(2, session_id="b"), row(3, session_id="a", tenant="other")]
    frontier.load_from_table(rows[:1], [], 1)

    assert frontier.uncached_rows(rows) == rows[1:]


def test_row_above_the_highest_ordinal_cannot_be_stored_yet() -> None:
    frontier = HighestOrdinalCache()
    rows = [row(number) for number in (5, 6, 9)]

    frontier.load_from_table(rows, [("default", "s1", 6), ("default", "somebody else", 99)], 5)

    assert frontier.possibly_stored_rows(rows) == rows[:2]


def test_written_rows_count_as_possibly_stored() -> None:
    frontier = HighestOrdinalCache()
    frontier.load_from_table([row(1)], [], 1)

    before = frontier.possibly_stored_rows([row(1), row(2)])
    frontier.record_written([row(1)])

    assert (before, frontier.possibly_stored_rows([row(1), row(2)])) == ([], [row(1)])


@pytest.mark.slow
def test_ordinal_cache_keeps_only_the_latest_sessions() -> None:
    frontier = HighestOrdinalCache()
    rows = [row(number, session_id=f"s{number}") for number in range(ORDINAL_CACHE_SESSIONS_MAX + 10)]
    frontier.load_from_table(rows, [], 0)
    frontier.record_written(rows)

    frontier.record_written(rows[10:20])

    assert {each_row.session_id for each_row in rows} - {one.session_id for one in frontier.uncached_rows(rows)} >= {
        "s10",
        "s19",
    }
    assert len(frontier.uncached_rows(rows)) == 10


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


def test_neighbours_of_rows_are_all_rows_of_their_fragments() -> None:
    assert lance_rows.same_fragment_filter([5, (3 << 32) + 1, (3 << 32) + 9]) == (
        "(_rowid >= 0 AND _rowid < 4294967296) OR (_rowid >= 12884901888 AND _rowid < 17179869184)"
    )
