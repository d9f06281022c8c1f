from collections.abc import Iterator
from types import MappingProxyType
from typing import Any

import httpx2
import pytest

from engram_client import AsyncEngram, ConflictError, Documents, Engram, InvalidError, TooLargeError
from engram_client.document_batches import BATCH_BYTES_MAX, BATCH_OPS_MAX, split_into_batches
from engram_client.testing import Fault, Faulty
from engram_client.wire import DocumentFilter, DocumentName, DocumentOp, PutOp
from tests.server_process import ServerProcess


@pytest.fixture
def documents(engram: Engram, session_id: str) -> Documents:
    return engram.documents(session_id, "ann")


class TestADocument:
    def test_put_replaces_a_document_in_place(self, documents: Documents) -> None:
        first = documents.put("home", {"city": "Porto", "likes": ["tea", None]})
        second = documents.put("home", {"city": "Lisbon"})

        document = documents.get("home")
        assert document is not None
        assert (document.value, document.index, document.namespace) == (
            {"city": "Lisbon"},
            second,
            list(documents.namespace),
        )
        assert document.created_at <= document.updated_at
        before = documents.get("home", as_of=first)
        assert before is not None
        assert before.value == {"city": "Porto", "likes": ["tea", None]}

    def test_earlier_versions_of_a_document_can_be_read(self, documents: Documents) -> None:
        first = documents.put("home", {"city": "Porto"})
        documents.put("home", {"city": "Lisbon"})

        [changed] = documents.diff(first).changed

        assert (changed.key, changed.value, changed.value_before) == ("home", {"city": "Lisbon"}, {"city": "Porto"})
        assert [event.value for event in documents.history(order="desc")] == [{"city": "Lisbon"}, {"city": "Porto"}]

    def test_empty_value_is_stored(self, documents: Documents) -> None:
        documents.put("home", {})

        document = documents.get("home")
        assert document is not None
        assert document.value == {}

    def test_value_may_contain_subclasses_of_str_and_float(self, documents: Documents) -> None:
        class Text(str):
            __slots__ = ()

        class Number(float):
            __slots__ = ()

        documents.put("home", MappingProxyType({"city": Text("Porto"), "area": Number(1.5)}))

        document = documents.get("home")
        assert document is not None
        assert document.value == {"city": "Porto", "area": 1.5}
        with pytest.raises(TypeError, match="has type object, which cannot be encoded as JSON"):
            documents.put("home", {"city": object()})

    def test_get_returns_none_for_a_missing_document(self, documents: Documents) -> None:
        assert documents.get("home") is None
        documents.put("home", {"city": "Porto"})
        documents.delete("home")
        documents.delete("home")

        assert documents.get("home") is None

    def test_conditional_write_requires_the_current_version(self, documents: Documents) -> None:
        first = documents.put("home", {"city": "Porto"}, if_index=0)
        documents.put("home", {"city": "Lisbon"}, if_index=first)

        for version in (first, 0):
            with pytest.raises(ConflictError) as caught:
                documents.put("home", {"city": "Faro"}, if_index=version)
            assert caught.value.code == "document_changed"

    def test_document_expires_after_its_ttl(self, documents: Documents) -> None:
        documents.put("home", {"city": "Porto"}, expires_in_s=0.3)
        while documents.get("home") is not None:
            pass

        assert documents.search().results == []

    def test_key_may_contain_any_character(self, documents: Documents) -> None:
        documents.put("/notes/a b.txt?#%", {"text": "Hi"})

        assert documents.get("/notes/a b.txt?#%") is not None

    def test_document_is_forgotten_with_its_user(self, engram: Engram, session_id: str) -> None:
        engram.documents(session_id, user_id="ann").put("home", {"city": "Porto"})

        with pytest.raises(ConflictError) as caught:
            engram.documents(session_id, user_id="ben").put("home", {"city": "Faro"})
        assert caught.value.code == "session_conflict"

    async def test_the_asynchronous_client_does_the_same(self, node: ServerProcess, session_id: str) -> None:
        async with AsyncEngram(node.url) as engram:
            documents = engram.documents(session_id)
            index = await documents.put("home", {"city": "Porto"})
            document = await documents.get("home")
            assert document is not None
            assert document.index == index
            assert [each async for each in engram.documents(session_id).namespaces()] == [(session_id,)]


class TestWrongInput:
    def test_label_with_a_dot_is_rejected(self, engram: Engram) -> None:
        with pytest.raises(InvalidError, match=r"'ann@example\.com'; it takes a text without dots"):
            engram.documents("users", "ann@example.com")
        with pytest.raises(InvalidError, match="''; it takes"):
            engram.documents("")
        with pytest.raises(InvalidError, match="is 5; it takes a text"):
            engram.documents(5)  # type: ignore[arg-type]

    def test_a_document_needs_a_namespace(self, engram: Engram) -> None:
        with pytest.raises(InvalidError, match="namespace of 1 to 16 labels"):
            engram.documents().put("home", {})

    def test_the_node_names_the_limit(self, documents: Documents) -> None:
        with pytest.raises(TooLargeError, match="262144"):
            documents.put("home", {"text": "x" * 300_000})
        with pytest.raises(InvalidError, match="value"):
            documents.put("home", ["Porto"])  # type: ignore[arg-type]


class TestSearching:
    @pytest.fixture(autouse=True)
    def _users(self, engram: Engram, session_id: str) -> None:
        engram.documents(session_id, "ann").put(
            "home", {"city": "Porto", "age": 31, "note": "Keeps a boat"}, index=["city"]
        )
        engram.documents(session_id, "ben").put("home", {"city": "Berlin", "age": 52, "note": "Rides trains"})
        engram.documents(session_id, "cy").put("home", {"city": "Faro", "age": 17}, index=False)

    def test_the_best_comes_first_and_only_indexed_parts_count(self, engram: Engram, session_id: str) -> None:
        below = engram.documents(session_id)

        best = below.search("who rides trains?").results[0]
        assert (best.namespace, best.value["city"]) == ([session_id, "ben"], "Berlin")
        assert best.score is not None
        assert not any(hit.value["city"] == "Faro" for hit in below.search("Faro", top_k=1000).results)
        assert len(engram.documents(session_id, "ann").search("train").results) <= 1

    def test_search_without_a_query_returns_the_newest_first(self, engram: Engram, session_id: str) -> None:
        below = engram.documents(session_id)

        assert [hit.value["city"] for hit in below.search().results] == ["Faro", "Berlin", "Porto"]
        assert [hit.value["city"] for hit in below.search(top_k=1, offset=1).results] == ["Berlin"]

    @pytest.mark.parametrize(
        "conditions", [{"gt": {"age": 30}, "not": {"eq": {"city": "Berlin"}}}, DocumentFilter(eq={"city": "Porto"})]
    )
    def test_search_filters_by_value(self, engram: Engram, session_id: str, conditions: Any) -> None:
        hits = engram.documents(session_id).search(filter=conditions).results

        assert [hit.value["city"] for hit in hits] == ["Porto"]

    def test_a_field_with_a_dot_in_its_name_is_quoted(self, engram: Engram, session_id: str) -> None:
        below = engram.documents(session_id)
        below.put("odd", {"a.b": 1, "*": 2})

        assert [hit.key for hit in below.search(filter={"eq": {'["a.b"]': 1, '["*"]': 2}}).results] == ["odd"]
        assert below.search(filter={"eq": {"a.b": 1}}).results == []
        with pytest.raises(InvalidError, match="is not a valid path"):
            below.search(filter={"eq": {'["a': 1}})

    def test_namespaces_are_listed_from_here_down(self, engram: Engram, session_id: str) -> None:
        below = engram.documents(session_id)

        assert below.namespaces().all() == [(session_id, name) for name in ("ann", "ben", "cy")]
        assert below.namespaces(suffix=["ben"]).all() == [(session_id, "ben")]
        assert below.namespaces(max_depth=1).all() == [(session_id,)]
        assert engram.documents("*", "cy").namespaces().all()[-1][1] == "cy"


class TestABatch:
    def test_batch_reads_see_the_state_before_its_writes(self, documents: Documents) -> None:
        documents.put("home", {"n": 1})
        results = documents.batch(
            [
                {"put": {"key": "home", "value": {"n": 2}}},
                {"get": {"key": "home"}},
                DocumentOp(get=DocumentName(key="boat")),
                DocumentOp(put=PutOp(key="boat", value={})),
                {"search": {"limit": 1}},
                {"namespaces": {}},
                {"delete": {"key": "car"}},
            ]
        )

        assert results[1].document is not None
        assert results[1].document.value == {"n": 1}
        assert results[2].document is None
        assert [hit.value for hit in results[4].results or ()] == [{"n": 1}]
        assert results[5].namespaces == [list(documents.namespace)]
        document = documents.get("boat")
        assert document is not None
        assert document.index == results[3].index

    def test_rejected_operation_has_a_problem(self, documents: Documents) -> None:
        [result] = documents.batch([{"put": {"key": "home", "value": {}, "if_index": 7}}])

        assert result.problem is not None
        assert result.problem.code == "document_changed"

    def test_malformed_operation_is_rejected(self, documents: Documents) -> None:
        with pytest.raises(InvalidError, match="an operation is 'home'; it takes a mapping"):
            documents.batch(["home"])  # type: ignore[list-item]
        with pytest.raises(InvalidError, match="namespaces"):
            documents.batch([{"get": {"key": "home"}, "namespaces": {}}])

    def test_long_batch_is_split_with_reads_first(self) -> None:
        puts = [{"put": {"key": str(number), "value": {}}} for number in range(BATCH_OPS_MAX)]
        batches = list(split_into_batches([*puts, {"get": {"key": "1"}}], ("a",)))

        assert [list(part.positions) for part in batches] == [
            [BATCH_OPS_MAX, *range(BATCH_OPS_MAX - 1)],
            [BATCH_OPS_MAX - 1],
        ]
        heavy = [{"put": {"key": str(number), "value": {"text": "x" * 250_000}}} for number in range(9)]
        assert all(len(part.body) < BATCH_BYTES_MAX + 1000 for part in split_into_batches(heavy, ("a",)))

    def test_results_of_a_split_batch_are_merged(self, documents: Documents) -> None:
        results = documents.batch(
            [{"put": {"key": str(number), "value": {"n": number}}} for number in range(BATCH_OPS_MAX + 2)]
        )

        assert len({result.index for result in results}) == 2
        assert len(documents.search(top_k=1000).results) == BATCH_OPS_MAX + 2


class TestALostAnswer:
    @pytest.fixture
    def http(self, request: pytest.FixtureRequest) -> Iterator[httpx2.Client]:
        fault: Fault = request.param
        with httpx2.Client(transport=Faulty(httpx2.HTTPTransport(verify=False), [fault])) as http:
            yield http

    @pytest.mark.parametrize("http", ["answer lost", 503], indirect=True)
    @pytest.mark.parametrize("expires_in_s", [None, 60.0])
    def test_a_conditional_write_counts_once(
        self, node: ServerProcess, http: httpx2.Client, session_id: str, expires_in_s: float | None
    ) -> None:
        documents = Engram(node.url, http=http).documents(session_id)

        index = documents.put("home", {"city": "Porto"}, if_index=0, expires_in_s=expires_in_s)
        document = documents.get("home")
        assert document is not None
        assert document.index == index


def test_no_call_for_another_user_reads_or_erases_a_namespace(engram: Engram, session_id: str) -> None:
    ann, bob = (engram.documents(session_id, user_id=name) for name in ("ann", "bob"))
    ann.put("home", {"city": "Porto"})

    for call in (
        bob.search,
        bob.history().all,
        lambda: bob.get("home"),
        lambda: bob.delete("home"),
        lambda: bob.diff(0),
    ):
        with pytest.raises(ConflictError, match="user_id is 'bob'"):
            call()

    assert bob.namespaces().all() == []
    assert [ann.delete("home"), ann.delete("home")] == [True, False]


def test_a_search_with_a_large_answer_is_read_in_pages(engram: Engram, session_id: str) -> None:
    documents = engram.documents(session_id)
    documents.batch([{"put": {"key": str(n), "value": {"text": "x" * 250_000}, "index": False}} for n in range(70)])

    assert [hit.key for hit in documents.search(top_k=1000, offset=1).results] == [str(n) for n in range(68, -1, -1)]
