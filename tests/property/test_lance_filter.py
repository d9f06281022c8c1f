"""LanceDB lets exactly those messages pass a filter that a search in memory does."""

from types import SimpleNamespace

import msgspec
import numpy as np
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from engram.api.handlers.message_filters import DEPTH_MAX, parse_message_filter
from engram.api.schemas.filters import Filter
from engram.projections.lance.indexes import index_part
from engram.projections.lance.lazy_import import import_lance
from engram.projections.lance.rows import build_schema, to_arrow_table
from engram.projections.lance.table import Database, LanceTable
from engram.projections.primary.rows import EmbeddingSpace
from engram.recall.ranking.filters import AllOf, AnyOf, Comparison, MessageLabels, Negation, build_row_mask
from engram.recall.scope.lance_filter import build_filter_sql
from engram.session_ids import home_session_id, is_client_session
from tests.projections.embedded import AT_MS, DIMENSION, MODEL, row

pytestmark = pytest.mark.slow

TEXTS = [
    "",
    "a",
    "ab",
    "b",
    "1",
    "true",
    "null",
    "it's",
    "\\",
    "a\\'",
    "%",
    "_",
    "a=b",
    "\0",
    "a\nb",
    "é",
    "\uffff",
    "😀",
    '"',
]
NUMBERS = [0, -0.0, 1, 1.0, -1, 1.5, 1e-7, 1e300, 2**53, 2**53 + 1, 2**63 - 1, -(2**63)]
SCALARS = [*TEXTS, *NUMBERS, True, False, None]
KEYS = ["a", "a:", "a=", "a%3D", "é'😀"]
VALUES = [*SCALARS, (), ("a",), ("ab", 1), (True, 1.5, "")]

METADATA = [{}, *({key: value, "other": "a"} for key in KEYS for value in VALUES)]
NAMES = [None, *TEXTS[1:12]]
ROWS = [
    row(number, session_id=home_session_id("ann") if number % 7 == 0 else TEXTS[1 + number % 11])._replace(
        metadata=metadata,
        name=NAMES[number % len(NAMES)],
        user_id=NAMES[number % 5],
        agent_id=NAMES[number % 3],
        role=("user", "assistant")[number % 2],
    )
    for number, metadata in enumerate(METADATA)
]


def comparisons(fields, values, parts):
    return st.one_of(
        st.builds(Comparison, fields, st.sampled_from(["eq", "gt", "gte", "lt", "lte"]), st.tuples(values)),
        st.builds(Comparison, fields, st.just("in"), st.lists(values, min_size=1, max_size=4)),
        st.builds(Comparison, fields, st.just("contains"), st.tuples(parts)),
    )


texts = st.sampled_from([*TEXTS, "user", "u"]) | st.text(max_size=3)
numbers = st.sampled_from([*NUMBERS, 10**400]) | st.floats(-2, 2)
LEAVES = st.one_of(
    comparisons(
        st.sampled_from([f"metadata.{key}" for key in KEYS]), st.sampled_from(SCALARS) | numbers, texts | numbers
    ),
    comparisons(st.sampled_from(["name", "user_id", "agent_id"]), texts | st.none(), texts),
    comparisons(st.sampled_from(["role", "session_id"]), texts, texts),
    comparisons(st.just("timestamp"), st.integers(AT_MS, AT_MS + len(ROWS)) | st.just(-1), st.nothing()),
)
CONDITIONS = st.recursive(
    LEAVES,
    lambda parts: st.one_of(
        st.builds(Negation, parts), *(st.builds(kind, st.lists(parts, max_size=4)) for kind in (AllOf, AnyOf))
    ),
    max_leaves=5,
)


def build_largest_condition(keyword: str):
    """Return one with the depth and nearly the comparisons and nested filters that the API allows."""
    nested = {"lt": {"metadata.a": 1.5}}
    for level in range(DEPTH_MAX - 1):
        others = {"ne": {f"metadata.{key}": level for key in KEYS[:4]}, "gt": {"metadata.a": -level}}
        empty = [{"not": {}} if keyword == "or" else {}] * (30 if level else 0)
        nested = others | (
            {"not": nested} if keyword == "not" else {keyword: [*empty, {"lt": {"metadata.a": level}}, nested]}
        )
    return parse_message_filter(msgspec.convert(nested, Filter))


@pytest.fixture(scope="module")
def table(tmp_path_factory: pytest.TempPathFactory) -> LanceTable:
    """Return a table that has each row twice: with indexes, and without."""
    database = Database(str(tmp_path_factory.mktemp("lance")), *import_lance())
    table = database.create_table("rows", build_schema(database.arrow, EmbeddingSpace(MODEL, DIMENSION)))
    table.append(to_arrow_table(database.arrow, table.schema, ROWS))
    index_part(table, table.list_fragments())
    table.append(to_arrow_table(database.arrow, table.schema, ROWS))
    return table


def passes_in_memory(condition, row) -> bool:
    ordinals = np.zeros(1, np.uint32)
    session = row if is_client_session(row.session_id) else row._replace(session_id="")
    labels = MessageLabels(ordinals, [row.role], [row.name], [row.metadata])
    return build_row_mask(
        condition, session, SimpleNamespace(ordinals=ordinals, whens_ms=np.array([row.when_ms])), labels
    )[0]


@given(CONDITIONS)
@example(build_largest_condition("and"))
@example(build_largest_condition("or"))
@example(build_largest_condition("not"))
@example(Negation(build_largest_condition("and")))
@example(Comparison("metadata.a", "gt", [2**53]))
@example(Comparison("metadata.a", "contains", [1]))
def test_the_same_rows_pass(table: LanceTable, condition) -> None:
    search = table.open_for_search().search(np.ones(DIMENSION, np.float32), "vector")
    found = (
        search.where(build_filter_sql(condition), prefilter=True)
        .select(["log_index", "_distance"])
        .limit(2 * len(ROWS))
    )

    assert sorted(found.to_arrow()["log_index"].to_pylist()) == [
        each.log_index for each in ROWS if passes_in_memory(condition, each) for _ in range(2)
    ]
