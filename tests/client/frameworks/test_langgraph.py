"""EngramStore beside LangGraph's own InMemoryStore: one suite for both, then what only ours does, and a real graph."""

import asyncio
import itertools
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, TypedDict

import httpx2
import pytest

pytest.importorskip("langgraph", reason="langgraph is not installed: make frameworks")

from langgraph.graph import END, START, StateGraph
from langgraph.store.base import (
    BaseStore,
    GetOp,
    InvalidNamespaceError,
    ListNamespacesOp,
    MatchCondition,
    PutOp,
    SearchOp,
)
from langgraph.store.memory import InMemoryStore

from engram_client import AsyncEngram, Documents, Engram
from engram_client.errors import ConflictError, TooLargeError
from engram_client.langgraph import EngramStore
from tests.server_process import ServerProcess

WORDS = ("tea", "rain", "boat", "train")

_roots = (f"root {number}" for number in itertools.count())


def embed(texts: list[str]) -> list[list[float]]:
    """Return vectors by which the reference finds a text: one number for each word that it has."""
    return [[0.1, *(float(word in text) for word in WORDS)] for text in texts]


@pytest.fixture(params=["reference", "engram"])
def store(request: pytest.FixtureRequest) -> BaseStore:
    if request.param == "reference":
        return InMemoryStore(index={"dims": 1 + len(WORDS), "embed": embed, "fields": ["text"]})
    return EngramStore(request.getfixturevalue("engram"), index={"fields": ["text"]})


@pytest.fixture
def ours(engram: Engram) -> EngramStore:
    return EngramStore(engram)


@pytest.fixture
def root() -> str:
    """Return a first label that no other test has."""
    return next(_roots)


def keys(items: Any) -> set[str]:
    return {item.key for item in items}


class TestItems:
    def test_put_overwrites_the_previous_value(self, store: BaseStore, root: str) -> None:
        store.put((root, "ann"), "home", {"city": "Porto", "n": [1, None, {"deep": True}]})
        store.put((root, "ann"), "home", {"city": "Lisbon"})

        item = store.get((root, "ann"), "home")
        assert item is not None
        assert (item.key, item.namespace, item.value) == ("home", (root, "ann"), {"city": "Lisbon"})
        assert item.created_at <= item.updated_at
        assert item.updated_at.tzinfo is not None

    def test_get_returns_none_for_a_missing_key(self, store: BaseStore, root: str) -> None:
        assert store.get((root,), "home") is None
        assert store.get((), "home") is None
        store.put((root,), "home", {})
        store.delete((root,), "home")
        store.delete((root,), "home")

        assert store.get((root,), "home") is None
        assert store.search((root,)) == []

    def test_a_key_may_be_a_number(self, store: BaseStore, root: str) -> None:
        store.put((root,), 5, {"n": 1})  # type: ignore[arg-type]

        assert store.get((root,), "5") is not None

    @pytest.mark.parametrize(
        ("namespace", "problem"),
        [
            (("a.b",), "cannot contain periods"),
            (("a", ""), "cannot be empty"),
            ((), "cannot be empty"),
            ((5,), "must be strings"),
            (("langgraph",), "cannot be"),
        ],
    )
    def test_a_namespace_is_checked(self, store: BaseStore, namespace: Any, problem: str) -> None:
        with pytest.raises(InvalidNamespaceError, match=problem):
            store.put(namespace, "home", {})


class TestABatch:
    def test_batch_reads_precede_writes_and_the_last_write_wins(self, store: BaseStore, root: str) -> None:
        store.put((root,), "old", {"n": 0})
        results = store.batch(
            [
                PutOp((root,), "new", {"n": 1}),
                GetOp((root,), "new"),
                PutOp((root,), "new", {"n": 2}),
                PutOp((root,), "old", None),
                GetOp((root,), "old"),
                SearchOp((root,)),
                PutOp((root, "below"), "new", {"n": 3}),
                ListNamespacesOp((MatchCondition("prefix", (root,)),)),
            ]
        )

        assert [results[position] for position in (0, 1, 2, 3, 6)] == [None] * 5
        assert results[4].value == {"n": 0}  # type: ignore[union-attr]
        assert keys(results[5]) == {"old"}
        assert results[7] == [(root,)]
        assert [item.value for item in store.search((root,), limit=9)] in ([{"n": 2}, {"n": 3}], [{"n": 3}, {"n": 2}])

    def test_empty_batch_returns_no_results(self, store: BaseStore) -> None:
        assert store.batch([]) == []


class TestSearching:
    @pytest.fixture(autouse=True)
    def _items(self, store: BaseStore, root: str) -> None:
        self.store, self.root = store, root
        store.put((root, "ann"), "a", {"text": "drinks tea", "n": 1, "home": {"city": "Porto", "zip": 4000}, "x.y": 1})
        store.put((root, "ann"), "b", {"text": "walks in the rain", "n": 2.5, "home": {"city": "Faro"}, "tags": ["q"]})
        store.put((root, "ben"), "c", {"text": "has a boat", "n": 3, "home": None, "ok": True, 'say "hi"': 1})

    def search_keys(self, **options: Any) -> set[str]:
        return keys(self.store.search((self.root,), **options))

    @pytest.mark.parametrize(
        ("conditions", "expected"),
        [
            ({}, "abc"),
            ({"n": 1}, "a"),
            ({"n": {"$eq": 1}}, "a"),
            ({"n": {"$ne": 1}}, "bc"),
            ({"n": {"$gt": 1}}, "bc"),
            ({"n": {"$gte": 1, "$lt": 3}}, "ab"),
            ({"n": {"$lte": 2.5}, "home": {"city": "Faro"}}, "b"),
            ({"home": {"city": "Porto"}}, "a"),
            ({"home": {"city": {"$ne": "Porto"}, "zip": None}, "n": {"$lt": 3}}, "b"),
            ({"tags": ["q"]}, "b"),
            ({"tags": ["q", "r"]}, ""),
            ({"ok": True}, "c"),
            ({"ok": None}, "ab"),
            ({"nothing": 1}, ""),
            ({"x.y": 1}, "a"),
            ({"x": {"y": 1}}, ""),
            ({'say "hi"': 1}, "c"),
            ({"two\nlines": None}, "abc"),
        ],
    )
    def test_a_filter_compares_fields(self, conditions: Any, expected: str) -> None:
        assert self.search_keys(filter=conditions) == set(expected)

    def test_unknown_filter_operator_is_rejected(self) -> None:
        with pytest.raises(ValueError, match=r"Unsupported operator: \$in"):
            self.search_keys(filter={"n": {"$in": [1]}})

    def test_a_prefix_covers_whole_labels(self) -> None:
        assert keys(self.store.search((self.root, "ann"))) == {"a", "b"}
        assert keys(self.store.search((self.root, "an"))) == set()
        assert {"a", "b", "c"} <= keys(self.store.search((), limit=1000))

    def test_search_returns_the_best_match_first(self) -> None:
        [best, *others] = self.store.search((self.root,), query="rain", limit=3)

        assert best.key == "b"
        assert best.score is not None
        assert all(other.score is None or other.score <= best.score for other in others)
        assert keys(self.store.search((self.root,), query="boat", filter={"n": {"$lt": 3}}, limit=1)) <= {"a", "b"}

    def test_empty_query_counts_as_no_query(self) -> None:
        assert [item.score for item in self.store.search((self.root,), query="")] == [None] * 3

    def test_what_is_not_indexed_is_found_without_a_query(self) -> None:
        self.store.put((self.root,), "d", {"text": "rain rain"}, index=False)

        assert "d" in self.search_keys()
        assert self.store.search((self.root,), query="rain")[0].key == "b"

    def test_an_item_is_found_by_the_fields_that_it_names(self) -> None:
        self.store.put((self.root,), "d", {"text": "a boat", "notes": [{"title": "a train"}]}, index=["notes[*].title"])

        assert self.store.search((self.root,), query="train")[0].key == "d"
        assert self.store.search((self.root,), query="boat")[0].key == "c"

    @pytest.mark.parametrize("query", [None, "boat"])
    def test_pages_have_each_item_once(self, query: str | None) -> None:
        pages = [self.store.search((self.root,), query=query, limit=2, offset=offset) for offset in (0, 2)]

        assert sorted(item.key for page in pages for item in page) == ["a", "b", "c"]
        assert self.store.search((self.root,), limit=0) == []


class TestNamespaces:
    @pytest.fixture(autouse=True)
    def _items(self, store: BaseStore, root: str) -> None:
        self.store, self.root = store, root
        for rest in (("ann", "notes"), ("ann", "tasks"), ("ben", "notes"), ("ben", "notes", "old"), ("cy",)):
            store.put((root, *rest), "k", {})

    @pytest.mark.parametrize(
        ("options", "expected"),
        [
            ({}, ["ann notes", "ann tasks", "ben notes", "ben notes old", "cy"]),
            ({"max_depth": 2}, ["ann", "ben", "cy"]),
            ({"max_depth": 99, "limit": 1}, ["ann notes"]),
            ({"suffix": ("notes",)}, ["ann notes", "ben notes"]),
            ({"suffix": ("ben", "*")}, ["ben notes"]),
            ({"suffix": ("*", "old"), "max_depth": 3}, ["ben notes"]),
            ({"limit": 2, "offset": 1}, ["ann tasks", "ben notes"]),
            ({"limit": 2, "offset": 1, "max_depth": 2}, ["ben", "cy"]),
        ],
    )
    def test_namespaces_are_sorted_and_unique(self, options: Any, expected: list[str]) -> None:
        listed = self.store.list_namespaces(prefix=(self.root,), **options)

        assert [" ".join(labels[1:]) for labels in listed] == expected

    def test_a_star_stands_for_one_label(self) -> None:
        listed = self.store.list_namespaces(prefix=(self.root, "*", "notes"))

        assert [labels[1] for labels in listed] == ["ann", "ben", "ben"]

    @pytest.mark.parametrize(
        ("second", "count"), [(("*", "ben"), 2), (("*", "*", "tasks"), 1), (("other",), 0), ((), 5)]
    )
    def test_all_conditions_must_hold(self, second: tuple[str, ...], count: int) -> None:
        conditions = (MatchCondition("prefix", (self.root,)), MatchCondition("prefix", second))
        [listed] = self.store.batch([ListNamespacesOp(conditions)])

        assert len(listed) == count  # type: ignore[arg-type]


class TestEventLoops:
    async def test_the_asynchronous_methods_do_the_same(self, store: BaseStore, root: str) -> None:
        await store.aput((root,), "home", {"text": "tea"})
        item = await store.aget((root,), "home")
        items = await store.asearch((root,), query="tea")
        listed = await store.alist_namespaces(prefix=(root,))
        await store.adelete((root,), "home")

        assert item is not None
        assert (item.value, items[0].key, listed) == ({"text": "tea"}, "home", [(root,)])
        assert store.get((root,), "home") is None  # also inside a running loop

    async def test_concurrent_writes_apply_in_call_order(self, store: BaseStore, root: str) -> None:
        await asyncio.gather(*(store.aput((root,), key, {"n": n}) for key in "abcdef" for n in range(8)))

        assert [item.value for item in await store.asearch((root,))] == [{"n": 7}] * 6

    def test_several_loops_share_a_store(self, store: BaseStore, root: str) -> None:
        async def put_some(name: str) -> None:
            await asyncio.gather(*(store.aput((root, name), str(number), {}) for number in range(10)))

        with ThreadPoolExecutor(2) as threads:
            list(threads.map(lambda name: asyncio.run(put_some(name)), ["one", "two"]))

        assert len(store.search((root,), limit=99)) == 20


class TestExpiry:
    """LangGraph's reference has none."""

    def test_item_expires_after_its_ttl(self, ours: EngramStore, root: str) -> None:
        ours.put((root,), "code", {"n": 1}, ttl=0.005)
        ours.put((root,), "kept", {"n": 2})
        while ours.get((root,), "code", refresh_ttl=False) is not None:
            pass

        assert keys(ours.search((root,))) == {"kept"}

    def test_reading_refreshes_the_ttl(self, ours: EngramStore, engram: Engram, root: str) -> None:
        documents = engram.documents(root)
        for key in ("read", "found", "peeked"):
            ours.put((root,), key, {"key": key}, ttl=0.2)
        first = self.ends(documents)
        while len(set(first.values()) & set(self.ends(documents).values())) > 1:
            ours.get((root,), "read")
            ours.search((root,), filter={"key": "found"})
            ours.get((root,), "peeked", refresh_ttl=False)

        assert self.ends(documents)["peeked"] == first["peeked"]

    def test_a_read_right_after_a_write_changes_nothing(self, ours: EngramStore, engram: Engram, root: str) -> None:
        documents = engram.documents(root)
        ours.put((root,), "code", {"n": 1}, ttl=60)
        first = self.ends(documents)
        ours.get((root,), "code")

        assert self.ends(documents) == first

    def ends(self, documents: Documents) -> dict[str, str | None]:
        return {hit.key: hit.expires_at for hit in documents.search().results}

    def test_store_default_ttl_applies_to_items(self, engram: Engram, root: str) -> None:
        brief = EngramStore(engram, ttl={"default_ttl": 1})
        brief.put((root,), "code", {"n": 1})
        brief.put((root,), "kept", {"n": 1}, ttl=None)

        ends = self.ends(engram.documents(root))
        assert (ends["code"] is None, ends["kept"]) == (False, None)


class TestEngramOnly:
    def test_rejected_operation_raises(self, ours: EngramStore, root: str) -> None:
        with pytest.raises(TooLargeError, match="262144"):
            ours.put((root,), "home", {"text": "x" * 300_000})

    def test_more_than_a_page_is_found(self, ours: EngramStore, root: str) -> None:
        ours.batch([PutOp((root,), str(number), {"n": number}) for number in range(1001)])

        assert len(ours.search((root,), limit=5000)) == 1001

    def test_a_namespace_can_belong_to_a_user(self, engram: Engram, root: str) -> None:
        store = EngramStore(engram, user_of=lambda namespace: namespace[1])
        store.put((root, "ann"), "home", {"city": "Porto"})

        with pytest.raises(ConflictError, match="ann"):
            EngramStore(engram, user_of=lambda _: "ben").put((root, "ann"), "home", {"city": "Faro"})

    def test_a_key_that_only_reads_is_enough_to_read(self, tmp_path: Path, free_port: int) -> None:
        with ServerProcess(tmp_path, free_port) as node, httpx2.Client(base_url=node.url) as http:
            with Engram(node.url) as anybody:
                EngramStore(anybody).put(("notes",), "boat", {"text": "a boat"})
            operator = http.post("/keys", json={"name": "operator", "rights": ["operator"]}).json()["key"]
            created = http.post("/keys", json={"name": "reader", "rights": ["read"]}, headers={"X-API-Key": operator})
            with Engram(node.url, key=created.json()["key"]) as reader:
                store = EngramStore(reader)

                assert store.get(("notes",), "boat") is not None
                assert keys(store.search(("notes",), query="boat")) == {"boat"}
                assert store.list_namespaces() == [("notes",)]

    def test_an_embedder_is_not_needed(self, engram: Engram) -> None:
        with pytest.warns(UserWarning, match="`embed` and `dims` of the index have no effect"):
            EngramStore(engram, index={"dims": 3, "embed": embed})

    async def test_store_accepts_an_asynchronous_client(self, node: ServerProcess) -> None:
        namespace = (next(_roots),)
        async with AsyncEngram(node.url) as client:
            await EngramStore(client).aput(namespace, "boat", {"name": "Otter"})

            assert (await client.documents(*namespace).get("boat")) is not None

    async def test_an_asynchronous_client_with_its_own_connections_is_refused(self) -> None:
        async with httpx2.AsyncClient() as http:
            with pytest.raises(TypeError, match="an AsyncEngram without `http`"):
                EngramStore(AsyncEngram(http=http))


class State(TypedDict):
    said: str
    known: list[str]


class TestAGraph:
    @pytest.fixture
    def graph(self, node: ServerProcess, root: str) -> Iterator[Any]:
        def remember(state: State, *, store: BaseStore) -> dict[str, Any]:
            items = store.search((root, "ann"), query=state["said"], limit=3)
            store.put((root, "ann"), state["said"], {"text": state["said"]})
            return {"known": [item.value["text"] for item in items]}

        with Engram(node.url) as client:
            builder = StateGraph(State)
            builder.add_node("remember", remember)
            builder.add_edge(START, "remember")
            builder.add_edge("remember", END)
            yield builder.compile(store=EngramStore(client))

    async def test_graph_recalls_the_previous_run(self, graph: Any) -> None:
        first = graph.invoke({"said": "My boat is called Otter.", "known": []})
        second = await graph.ainvoke({"said": "What is my boat called?", "known": []})

        assert first["known"] == []
        assert second["known"] == ["My boat is called Otter."]


@pytest.mark.parametrize(
    ("condition", "expected"),
    [
        ({"t": {}}, {"flat"}),
        ({"user.level": "x"}, {"flat", "nested"}),
        ({"user.level": {"$ne": "x"}}, {"other"}),
        ({"user.level": None}, {"other"}),
        ({"n": {"$lt": float("inf")}}, {"flat", "nested"}),
        ({"n": {"$gte": float("-inf"), "$ne": 2}}, {"flat"}),
        ({"n": {"$gt": float("inf")}}, set()),
        ({"n": float("nan")}, set()),
    ],
)
def test_filters_with_dots_empty_objects_and_infinity(
    ours: EngramStore, root: str, condition: dict[str, Any], expected: set[str]
) -> None:
    ours.put((root,), "flat", {"user.level": "x", "t": {}, "n": 1})
    ours.put((root,), "nested", {"user": {"level": "x"}, "t": 1, "n": 2})
    ours.put((root,), "other", {"n": "three"})

    assert keys(ours.search((root,), filter=condition)) == expected


def test_a_namespace_that_is_too_short_for_user_of_has_no_user(engram: Engram, root: str) -> None:
    store = EngramStore(engram, user_of=lambda namespace: namespace[1])

    store.put((root,), "settings", {"theme": "dark"})

    assert keys(store.search((root,))) == {"settings"}


def test_reading_keeps_updated_at_and_the_time_to_live(
    engram: Engram, root: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    store = EngramStore(engram, ttl={"default_ttl": 10, "refresh_on_read": True})
    store.put((root,), "old", {"n": 1})
    store.put((root,), "new", {"n": 2})
    before = engram.documents(root).get("old")
    monkeypatch.setattr("engram_client.langgraph.REFRESH_SHARE", -1)

    for _ in range(3):
        store.get((root,), "old")

    after = engram.documents(root).get("old")
    assert before is not None
    assert after is not None
    assert (after.updated_at, after.ttl_s) == (before.updated_at, 600)
    assert str(after.expires_at) > str(before.expires_at)
    assert [item.key for item in store.search((root,), refresh_ttl=False)] == ["new", "old"]


class Chat(TypedDict):
    user: str
    text: str
    prompt: list[str]


def test_the_twentieth_turn_of_a_graph_has_the_first_and_nothing_of_another_user(engram: Engram, root: str) -> None:
    def respond(state: Chat, *, store: BaseStore) -> dict[str, list[str]]:
        namespace = (root, state["user"])
        memories = [item.value["text"] for item in store.search(namespace, query=state["text"], limit=3)]
        store.put(namespace, state["text"], {"text": state["text"]})
        return {"prompt": [*memories, state["text"]]}

    builder = StateGraph(Chat).add_node("respond", respond).add_edge(START, "respond").add_edge("respond", END)
    graph = builder.compile(store=EngramStore(engram, user_of=lambda namespace: f"{root} {namespace[1]}"))
    graph.invoke({"user": "bob", "text": "My sister is allergic to shellfish.", "prompt": []})
    turns = [
        "My sister is allergic to nuts.",
        *(f"I walked {n} km today." for n in range(18)),
        "What is my sister allergic to?",
    ]

    prompts = [graph.invoke({"user": "ann", "text": text, "prompt": []})["prompt"] for text in turns]

    assert prompts[-1][0] == turns[0]
    assert "shellfish" not in str(prompts)
