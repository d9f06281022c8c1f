"""Programs as they are written for mem0, with another import."""

import asyncio
import warnings
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta, timezone
from typing import Any

import pytest

from engram_client import AsyncEngram, Engram, NotFoundError
from engram_client.clock import unix_ms
from engram_client.mem0 import AsyncMemory, AsyncMemoryClient, Memory, MemoryClient
from tests.server_process import ServerProcess


@pytest.fixture
def memory(engram: Engram, session_id: str) -> Memory:
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        return Memory.from_config({"vector_store": {"config": {"collection_name": session_id}}}, client=engram)


@pytest.fixture
def platform(engram: Engram) -> Iterator[MemoryClient]:
    client = MemoryClient("m0-unused", client=engram)
    yield client
    client.reset()


def texts(response: dict[str, Any]) -> list[str]:
    return [each["memory"] for each in response["results"]]


class TestAProgram:
    def test_program_for_mem0_v1_works(self, memory: Memory) -> None:
        added = memory.add(
            [
                {"role": "system", "content": "Be brief."},
                {"role": "user", "content": "I am a vegetarian.", "name": "Ann"},
                {"role": "assistant", "content": "Noted."},
            ],
            user_id="ann",
            metadata={"category": "food"},
        )
        memory.update(added["results"][0]["id"], data="I am a vegan.")

        response = memory.search("What can Ann eat?", user_id="ann", limit=1)
        assert texts(response) == ["I am a vegan."]
        assert response["results"][0]["metadata"] == {"category": "food"}
        assert sorted(texts(memory.get_all(user_id="ann", limit=100))) == ["I am a vegan.", "Noted."]

    def test_program_for_mem0_v2_works(self, memory: Memory) -> None:
        memory.add("I row on Sundays.", user_id="ann", agent_id="coach")
        memory.add("I ride trains.", user_id="ben")

        response = memory.search("Who rows?", filters={"user_id": "ann"}, top_k=5, threshold=0.1)
        assert texts(response) == ["I row on Sundays."]
        assert texts(memory.get_all(filters={"agent_id": "coach"})) == ["I row on Sundays."]

    def test_default_limit_matches_each_mem0_version(self, memory: Memory) -> None:
        memory.add([f"note {number}" for number in range(30)], user_id="ann")

        assert len(memory.get_all(user_id="ann")["results"]) == 30
        assert len(memory.get_all(filters={"user_id": "ann"})["results"]) == 20

    def test_closing_leaves_a_client_open_that_was_given(self, memory: Memory) -> None:
        memory.close()

        assert memory.client.ready() is not None

    async def test_asynchronous_program_works(self, node: ServerProcess, session_id: str) -> None:
        async with AsyncEngram(node.url) as client:
            memory = await AsyncMemory.from_config({}, client=client)
            added = await memory.add("I row on Sundays.", user_id=session_id.replace(" ", "-"))
            [item] = added["results"]

            assert (await memory.get(item["id"]) or {})["memory"] == "I row on Sundays."
            await asyncio.gather(*(memory.update(item["id"], metadata={str(n): n}) for n in range(5)))
            assert (await memory.get(item["id"]) or {})["metadata"] == {str(n): n for n in range(5)}
            await memory.delete(item["id"])


class TestOwners:
    def test_an_id_may_be_a_number_or_an_address(self, memory: Memory) -> None:
        for user_id in (5, "ann.lee%40@example.com", "*"):
            [added] = memory.add(f"I am {user_id}.", user_id=user_id)["results"]

            assert texts(memory.get_all(filters={"user_id": user_id if user_id != "*" else {"eq": "*"}})) == [
                f"I am {user_id}."
            ]
            assert (memory.get(added["id"]) or {})["user_id"] == str(user_id)

    @pytest.mark.parametrize(
        ("method", "arguments"),
        [
            ("add", {"messages": "Hi"}),
            ("search", {"query": "Hi"}),
            ("search", {"query": "Hi", "filters": {"category": "food"}}),
            ("get_all", {}),
            ("get_all", {"filters": {"NOT": [{"user_id": "ann"}]}}),
            ("delete_all", {}),
        ],
    )
    def test_calls_without_an_owner_are_rejected(self, memory: Memory, method: str, arguments: dict[str, Any]) -> None:
        memory.add("I row on Sundays.", user_id="ann")

        with pytest.raises(ValueError, match="user_id, agent_id, run_id"):
            getattr(memory, method)(**arguments)
        assert len(memory.get_all(user_id="ann")["results"]) == 1

    def test_metadata_cannot_change_the_owner(self, memory: Memory) -> None:
        [added] = memory.add("I row.", user_id="ann", metadata={"user_id": "ben", "agent_id": "x"})["results"]
        memory.update(added["id"], metadata={"run_id": "r"})

        item = memory.get(added["id"]) or {}
        assert (item["user_id"], item["metadata"], "agent_id" in item, "run_id" in item) == ("ann", None, False, False)

    def test_star_as_an_id_erases_no_other_owners_memories(self, memory: Memory) -> None:
        memory.add("I row.", user_id="ann", agent_id="coach")

        memory.delete_all(user_id="*")
        memory.delete_all(agent_id="*")

        assert texts(memory.get_all(user_id="ann")) == ["I row."]

    def test_delete_all_erases_only_the_given_owners(self, memory: Memory) -> None:
        for user_id, run_id in (("ann", "1"), ("ann", "2"), ("ben", "1")):
            memory.add(f"{user_id} {run_id}", user_id=user_id, run_id=run_id)
        memory.add("nobody", run_id="1")

        memory.delete_all(user_id="ann", run_id="1")
        assert texts(memory.get_all(user_id="ann")) == ["ann 2"]
        memory.delete_all(run_id="1")
        assert texts(memory.get_all(filters={"OR": [{"run_id": "1"}, {"user_id": "*"}]})) == ["ann 2"]
        memory.reset()
        assert texts(memory.get_all(user_id="ann")) == []


class TestAMemory:
    def test_history_has_every_version_until_deletion(self, memory: Memory) -> None:
        [added] = memory.add("I row.", user_id="ann")["results"]
        memory.update(added["id"], text="I sail.")

        changes = memory.history(added["id"])
        assert [(each["event"], each["old_memory"], each["new_memory"]) for each in changes] == [
            ("ADD", None, "I row."),
            ("UPDATE", "I row.", "I sail."),
        ]
        memory.delete(added["id"])
        assert (memory.history(added["id"]), memory.get(added["id"])) == ([], None)

    @pytest.mark.parametrize(
        "memory_id", ["", "nothing", "0198c0de-0000-7000-8000-000000000000", None, "x" * 36 + "-__"]
    )
    def test_changing_a_missing_memory_raises(self, memory: Memory, memory_id: Any) -> None:
        assert memory.get(memory_id) is None
        with pytest.raises(ValueError, match="not found"):
            memory.update(memory_id, "I sail.")
        with pytest.raises(ValueError, match="not found"):
            memory.delete(memory_id)

    def test_memory_is_hidden_after_its_expiration_date(self, memory: Memory) -> None:
        today = datetime.fromtimestamp(unix_ms() / 1000, UTC).date()
        memory.add("old", user_id="ann", expiration_date=today - timedelta(days=1))
        [added] = memory.add("new", user_id="ann", expiration_date=today.isoformat())["results"]

        assert texts(memory.get_all(user_id="ann")) == ["new"]
        assert sorted(texts(memory.search("old", user_id="ann", show_expired=True))) == ["new", "old"]
        memory.update(added["id"], expiration_date=None)
        assert "expiration_date" not in (memory.get(added["id"]) or {})
        with pytest.raises(ValueError, match="soon"):
            memory.add("Hi", user_id="ann", expiration_date="soon")

    def test_timestamp_backdates_a_memory(self, memory: Memory) -> None:
        memory.add("I row.", user_id="ann", timestamp=1_760_000_000)

        assert memory.get_all(user_id="ann")["results"][0]["created_at"] == "2025-10-09T08:53:20+00:00"


class TestFilters:
    @pytest.fixture(autouse=True)
    def _memories(self, memory: Memory) -> None:
        self.memory = memory
        metadata_by_text: dict[str, dict[str, Any]] = {
            "a": {"n": 1, "tag": "Red"},
            "b": {"n": 2, "tag": "blue", "of": ["x", "y"]},
            "c": {"x.y": 1},
        }
        for name, metadata in metadata_by_text.items():
            memory.add(name, user_id="ann", metadata=metadata)

    @pytest.mark.parametrize(
        ("conditions", "expected"),
        [
            ({"n": 1}, "a"),
            ({"n": {"gte": 1, "lt": 2}}, "a"),
            ({"n": {"in": [2, 3]}}, "b"),
            ({"n": {"nin": [2, 3]}}, "ac"),
            ({"n": {"ne": 1}}, "bc"),
            ({"tag": "*"}, "ab"),
            ({"tag": {"contains": "ed"}}, "a"),
            ({"tag": {"icontains": "BLU"}}, "b"),
            ({"x.y": 1}, "c"),
            ({"OR": [{"n": 1}, {"x.y": 1}]}, "ac"),
            ({"AND": [{"n": {"gt": 0}}, {"tag": "blue"}]}, "b"),
            ({"NOT": [{"n": 1}, {"n": 2}]}, "c"),
            ({"role": "assistant"}, ""),
            ({"n": [2, 3]}, "b"),
            ({"of": "x"}, "b"),
            ({"of": {"nin": ["y"]}}, "ac"),
            ({"user_id": ["ann", "ben"]}, "abc"),
            ({"AND": [{"n": "*"}, {"OR": [{"n": 5}, {"NOT": [{"n": 2, "tag": {"ne": "x"}}]}]}]}, "a"),
        ],
    )
    def test_a_filter_is_about_metadata(self, conditions: dict[str, Any], expected: str) -> None:
        assert sorted(texts(self.memory.get_all(filters={"user_id": "ann", **conditions}))) == list(expected)
        assert set(texts(self.memory.search("a b c", filters={"user_id": "ann", **conditions}))) <= set(expected)

    @pytest.mark.parametrize("wrong", [{"top_k": -1}, {"limit": "5"}, {"threshold": 2}, {"threshold": "high"}])
    def test_invalid_limit_is_rejected(self, wrong: dict[str, Any]) -> None:
        with pytest.raises(ValueError, match="it takes a"):
            self.memory.search("a", user_id="ann", **wrong)

    def test_unknown_operator_is_rejected(self) -> None:
        with pytest.raises(ValueError, match="Unsupported metadata filter operator: like"):
            self.memory.get_all(filters={"user_id": "ann", "n": {"like": 1}})


class TestWhatHasNoEffect:
    def test_ignored_configuration_is_named_in_a_warning(self, engram: Engram) -> None:
        with pytest.warns(UserWarning, match="embedder, llm: the node stores and embeds"):
            memory = Memory({"llm": {"provider": "openai"}, "embedder": {"provider": "openai"}}, client=engram)
        with pytest.warns(UserWarning, match="rerank: this has no effect"):
            memory.search("Hi", filters={"user_id": "nobody"}, rerank=True)

    def test_a_client_of_the_other_kind_is_refused(self) -> None:
        with pytest.raises(TypeError, match="an Engram, not an AsyncEngram"):
            Memory(client=AsyncEngram())  # type: ignore[arg-type]
        with pytest.raises(TypeError, match="an AsyncEngram, not an Engram"):
            AsyncMemoryClient(client=Engram())  # type: ignore[arg-type]


class TestThePlatformsClient:
    def test_program_for_the_platform_works(self, platform: MemoryClient) -> None:
        messages = [{"role": "user", "content": f"note {number}"} for number in range(5)]
        platform.add(messages, filters={"user_id": "ann"}, metadata={"kind": "note"})
        platform.add("I ride trains.", user_id="ben.lee")

        page = platform.get_all(filters={"AND": [{"user_id": "ann"}, {"kind": "note"}]}, page=2, page_size=2)
        assert (page["count"], page["next"], page["previous"], len(page["results"])) == (5, "3", "1", 2)
        assert texts(platform.search("trains", filters={"user_id": "ben.lee"}, top_k=1)) == ["I ride trains."]
        assert [each["name"] for each in platform.users()["results"]] == ["ann", "ben.lee"]
        platform.batch_delete([{"memory_id": each["id"]} for each in page["results"]])
        platform.delete_users(user_id="ben.lee")
        assert platform.get_all(filters={"OR": [{"user_id": "ann"}, {"user_id": "ben.lee"}]})["count"] == 3

    def test_deletion_requires_all_conditions_to_match(self, platform: MemoryClient) -> None:
        platform.add("of an app", user_id="ann", app_id="diary")
        platform.add("of a kind", user_id="ann", metadata={"kind": "note"})
        platform.add("kept", user_id="ann")

        platform.delete_all(user_id="ann", app_id="diary")
        platform.delete_all(filters={"user_id": "ann", "kind": "note"})

        assert texts(platform.get_all(user_id="ann")) == ["kept"]

    def test_an_update_takes_a_text_or_options(self, platform: MemoryClient) -> None:
        class Options:
            def model_dump(self, *, exclude_unset: bool) -> dict[str, Any]:
                return {"metadata": {"kind": "sport"}, **({} if exclude_unset else {"text": None})}

        [added] = platform.add("I row.", user_id="ann")["results"]
        platform.update(added["id"], "I sail.")
        platform.update(added["id"], Options())

        item = platform.get(added["id"]) or {}
        assert (item["memory"], item["metadata"]) == ("I sail.", {"kind": "sport"})

    def test_platform_only_methods_name_their_alternative(self, platform: MemoryClient) -> None:
        with pytest.raises(
            NotImplementedError, match=r"get_webhooks exists only on mem0's platform; use `engram\.events`"
        ):
            platform.get_webhooks("p1")
        assert not hasattr(platform, "nothing")


class TestAConversation:
    @pytest.mark.parametrize(
        ("fact", "questions"),
        [
            (
                "I am allergic to walnuts.",
                ["What am I allergic to?", "what am i allergic to", "Tell me what I am allergic to."],
            ),
            ("Ich bin allergisch gegen Walnüsse.", ["Wogegen bin ich allergisch?", "bin ich gegen etwas allergisch"]),
            ("我对核桃过敏。", ["我对什么过敏", "你知道我对什么过敏吗"]),
        ],
    )
    def test_twenty_turns_of_mem0s_loop_still_find_the_answer(
        self, memory: Memory, fact: str, questions: list[str]
    ) -> None:
        def chat(text: str, user_id: str) -> list[str]:
            prompt = texts(memory.search(text, filters={"user_id": user_id}, top_k=3))
            memory.add(
                [{"role": "user", "content": text}, {"role": "assistant", "content": "All right."}], user_id=user_id
            )
            return prompt

        chat("I am allergic to shellfish.", "ben")
        turns = [fact, *(f"I packed box {number}." for number in range(9)), *(questions * 5)[:10]]
        prompt = [chat(text, "ann") for text in turns][-1]

        assert prompt[0] == fact
        assert "I am allergic to shellfish." not in prompt
        assert len(memory.get_all(user_id="ann")["results"]) == len(set(turns)) + 1

    def test_more_questions_than_a_page_do_not_hide_the_answer(self, memory: Memory) -> None:
        memory.add(["Bees make me swell up: an allergy.", *["What is my allergy?"] * 60], user_id="ann", infer=False)

        results = memory.search("What is my allergy?", user_id="ann", limit=2)["results"]

        assert [each["memory"] for each in results] == ["Bees make me swell up: an allergy.", "What is my allergy?"]
        assert results[0]["score"] >= results[1]["score"]

    def test_a_question_that_tells_something_is_still_found(self, memory: Memory) -> None:
        question = "Can you find a kennel for my beagle Rex?"
        memory.add([question, *(f"I packed box {number}." for number in range(9))], user_id="ann")

        assert question in texts(memory.search("What is my beagle called?", user_id="ann", limit=2))

    def test_a_repeated_text_is_one_memory_of_its_owners(self, memory: Memory) -> None:
        [first] = memory.add("I row.", user_id="ann", metadata={"a": 1}, expiration_date="2001-01-01")["results"]
        [second] = memory.add("I row.", user_id="ann", metadata={"b": 2})["results"]
        [third] = memory.add("I row.", user_id="ann")["results"]

        assert [(each["id"], each["event"]) for each in (second, third)] == [
            (first["id"], "UPDATE"),
            (first["id"], "NONE"),
        ]
        assert [each["metadata"] for each in memory.get_all(user_id="ann")["results"]] == [{"a": 1, "b": 2}]
        memory.add("I row.", user_id="ann", run_id="r1")
        memory.add({"content": "I row.", "name": "Ben"}, user_id="ann")
        memory.add("I row.", user_id="ann", infer=False)
        assert texts(memory.get_all(user_id="ann")) == ["I row."] * 4

    @pytest.mark.parametrize("times", [1, 10])
    def test_repeats_are_compared_with_the_text_after_an_update(self, memory: Memory, times: int) -> None:
        [added] = memory.add("I row.", user_id="ann")["results"]
        memory.update(added["id"], "I sail.")

        memory.add(["I row.", "I sail.", "I row."] * times, user_id="ann")

        assert sorted(texts(memory.get_all(user_id="ann"))) == ["I row.", "I sail."]

    async def test_concurrent_adds_of_a_text_make_one_memory(self, node: ServerProcess, session_id: str) -> None:
        user_id = session_id.replace(" ", "-")
        async with AsyncEngram(node.url) as client:
            platform = AsyncMemoryClient(client=client)
            await asyncio.gather(*(platform.add("I row.", user_id=user_id) for _ in range(5)))

            assert texts(await platform.search("Who rows?", user_id=user_id)) == ["I row."]
            await platform.delete_users(user_id=user_id)

    def test_a_long_text_is_stored_in_pieces_beside_its_neighbours(self, memory: Memory) -> None:
        long = "log line " * 30_000

        added = texts(memory.add(["I row.", long], user_id="ann"))

        assert (added[0], "".join(added[1:])) == ("I row.", long)
        assert len(memory.search(long, user_id="ann")["results"]) == len(added)


class TestThePlatformsFilters:
    @pytest.fixture(autouse=True)
    def _memories(self, platform: MemoryClient) -> None:
        bill = {"source": "email", "categories": ["Finance"], "due": "2024-03-01T01:00:00+09:00"}
        memories: dict[str, dict[str, Any]] = {
            "a: Invoice": {
                "user_id": "ann",
                "app_id": "shop",
                "metadata": bill,
                "timestamp": "2024-01-15T12:00:00Z",
            },
            "b: oboe": {"user_id": "ann", "run_id": "r1", "metadata": {"created_at": "2024-01-15T08:00:00-07:00"}},
            "c: hive": {"user_id": "ann", "metadata": {"source": "chat"}, "expiration_date": "2999-01-01T10:30:00"},
            "d: Invoice": {"user_id": "ben", "metadata": bill},
        }
        self.ids = [platform.add(text, **arguments)["results"][0]["id"] for text, arguments in memories.items()]

    @pytest.mark.parametrize(
        ("part", "expected"),
        [
            ({"metadata": {"source": "email"}}, "a"),
            ({"metadata": {"source": {"ne": "email"}}}, "bc"),
            ({"metadata": {"contains": {"source": "ha"}}}, "c"),
            ({"keywords": {"icontains": "INVOICE"}}, "a"),
            ({"keywords": {"contains": "invoice"}}, ""),
            ({"text": "b: oboe"}, "b"),
            ({"NOT": {"run_id": "r1"}}, "ac"),
            ({"app_id": "*"}, "a"),
            ({"categories": {"in": ["Finance", "health"]}}, "a"),
            ({"categories": {"contains": "fin"}}, "a"),
            ({"NOT": {"OR": [{"categories": {"in": ["Finance"]}}, {"run_id": "*"}]}}, "c"),
            ({"created_at": {"lt": "2024-01-15T22:00:00+09:00"}}, "a"),
            ({"created_at": {"gte": "2024-01-15T15:00:00Z", "lt": "2024-02-01"}}, "b"),
            ({"created_at": "2024-01-15T15:00:00.000Z"}, "b"),
            ({"created_at": {"in": ["2024-01-15"]}}, "ab"),
            ({"created_at": {"ne": "2024-01-15T12:00:00Z"}}, "bc"),
            ({"updated_at": {"gt": datetime(2025, 1, 1, tzinfo=timezone(timedelta(hours=9)))}}, "abc"),
            ({"timestamp": {"lte": 1_705_320_000}}, "a"),
            ({"timestamp": {"gt": "2024-02-01"}}, "c"),
            ({"expiration_date": {"gte": "2999-01-01T09:00:00"}}, "c"),
            ({"due": {"lt": "2024-02-29T17:00:00Z"}}, "a"),
            ({"source": {"in": [*map(str, range(250)), "chat"]}}, "c"),
            ({"OR": [{"source": source} for source in [*map(str, range(70)), "chat"]]}, "c"),
        ],
    )
    def test_each_field_works_in_lists_searches_and_deletions(
        self, platform: MemoryClient, part: dict[str, Any], expected: str
    ) -> None:
        filters = {"AND": [{"user_id": "ann"}, part]}

        assert self.letters(platform.get_all(filters=filters)) == expected
        assert self.letters(platform.search("invoice", filters=filters)) == expected
        platform.delete_all(filters=filters)
        assert set(self.letters(platform.get_all(filters={"user_id": "*"}))) == set("abcd") - set(expected)

    def letters(self, response: dict[str, Any]) -> str:
        return "".join(sorted(text[0] for text in texts(response)))

    def test_ids_work_under_any_operator(self, platform: MemoryClient) -> None:
        ids = {"memory_ids": [self.ids[0], self.ids[3], "unknown"]}

        assert self.letters(platform.get_all(filters={"user_id": "ann", **ids})) == "a"
        assert self.letters(platform.get_all(filters={"user_id": "ann", "NOT": ids})) == "bc"
        assert self.letters(platform.get_all(filters={"OR": [{"run_id": "r1"}, ids]})) == "abd"

    def test_an_app_is_an_owner(self, platform: MemoryClient) -> None:
        platform.add("e: opening hours", app_id="shop")

        assert self.letters(platform.get_all(filters={"app_id": "shop"})) == "ae"
        platform.delete_users(app_id="shop")
        assert self.letters(platform.get_all(filters={"OR": [{"user_id": "*"}, {"app_id": "*"}]})) == "bcd"

    def test_arguments_beside_the_filters_narrow_them(self, platform: MemoryClient) -> None:
        assert self.letters(platform.get_all(user_id="ann", start_date="2024-01-15", end_date="2024-01-15")) == "ab"
        assert self.letters(platform.search("oboe", user_id="ann", categories=["Finance"])) == "a"
        assert [(platform.get(each) or {})["categories"] for each in self.ids[:2]] == [["Finance"], []]

    def test_metadata_with_the_name_of_a_field_still_counts(self, platform: MemoryClient) -> None:
        platform.add("e: tagged", user_id="eve", metadata={"keywords": ["bees"], "timestamp": 5})

        assert (
            self.letters(platform.get_all(filters={"user_id": "eve", "keywords": "bees", "timestamp": {"lt": 9}}))
            == "e"
        )

    @pytest.mark.parametrize(
        ("arguments", "name"),
        [
            ({"before": "2024-01-01"}, "before"),
            ({"app_id": ""}, "app_id"),
            ({"filters": {"run_id": None}}, "run_id"),
            ({"filters": {"source": {}}}, "source"),
            ({"filters": {"metadata": {}}}, "metadata"),
            ({"filters": {"NOT": []}}, "NOT"),
            ({"filters": {"OR": [{}]}}, "a filter"),
            ({"filters": []}, "a filter"),
            ({"filters": {"NOT": {"keywords": "oboe"}}}, "keywords"),
            ({"filters": {"keywords_search": {"ne": "oboe"}}}, "keywords_search"),
            ({"filters": {"created_at": {"lt": "last week"}}}, "created_at"),
            ({"filters": {"memory_ids": {"gt": "0"}}}, "memory_ids"),
        ],
    )
    def test_a_deletion_refuses_what_it_does_not_understand(
        self, platform: MemoryClient, arguments: dict[str, Any], name: str
    ) -> None:
        with pytest.raises(ValueError, match=name):
            platform.delete_all(user_id="ann", **arguments)
        assert self.letters(platform.get_all(user_id="ann")) == "abc"

    def test_a_batch_with_an_unknown_field_deletes_nothing(self, platform: MemoryClient) -> None:
        with pytest.raises(ValueError, match="user_id"):
            platform.batch_delete([{"memory_id": self.ids[0]}, {"memory_id": self.ids[3], "user_id": "ann"}])
        assert self.letters(platform.get_all(filters={"user_id": "*"})) == "abcd"


def test_categories_are_refused_while_no_memory_has_any(memory: Memory) -> None:
    memory.add("The invoice came.", user_id="ann")

    with pytest.raises(ValueError, match="categories, which no memory has"):
        memory.get_all(filters={"user_id": "ann", "categories": {"in": ["finance"]}})


def test_a_deleted_user_is_gone_unless_other_programs_have_data(platform: MemoryClient, engram: Engram) -> None:
    for user_id in ("only-mem0", "has-session", "has-knowledge", "has-file"):
        platform.add("I row.", user_id=user_id)
    engram.session("kept by delete_users", user_id="has-session").add("Hello.")
    engram.user("has-file").files.add(b"The rent is due.", name="lease.txt")
    engram.user("has-knowledge").knowledge.state("lives in", "Oslo")

    for user_id in ("only-mem0", "has-session", "has-knowledge", "has-file", "unknown"):
        platform.delete_users(user_id=user_id)

    with pytest.raises(NotFoundError):
        engram.user("only-mem0").view()
    assert engram.user("has-file").view().counts.files == 1
    assert engram.user("has-session").view().counts.messages == 1
    assert len(engram.user("has-knowledge").knowledge.history()) == 1


def test_results_have_relations_if_a_graph_store_is_configured(engram: Engram) -> None:
    with pytest.warns(UserWarning, match="graph_store"):
        memory = Memory({"graph_store": {"provider": "neo4j"}}, client=engram)

    responses = (
        memory.add([], user_id="nobody"),
        memory.search("Hi", user_id="nobody"),
        memory.get_all(user_id="nobody"),
    )

    assert responses == ({"results": [], "relations": []},) * 3
