"""What `memory_tool=True` does in every framework."""

import json
from itertools import pairwise

import pytest

from engram_client import MEMORY_TOOL
from tests.chat_apis.rules import drop_cache_markers
from tests.client.frameworks.working_model import ANSWER, TASK, measure_cache_reads, read

FACT = "My boat is called Otter."
LOOK_UP = (MEMORY_TOOL, {"exact": "boat"})
OPTIONS = {"memory_tool": True, "recall": "strict", "profile": False, "max_tokens": 8000}

MISTAKES = {
    '{"query": boat}': "no valid JSON",
    '["boat"]': "no valid JSON",
    '{"self": "boat", "config": 1}': "There is no field",
    '{"offset": "many"}': "offset is",
    "{}": FACT,
}


def list_turns(request):
    return drop_cache_markers(request.get("input", request.get("messages")))


def search_memory(query: str) -> str:
    """An app's own tool."""
    return query


class WithFact:
    """The user has said `FACT` in another chat than `stored`."""

    @pytest.fixture(autouse=True)
    def stored(self, engram, session_id):
        user = engram.user(session_id)
        user.session(f"{session_id}-earlier").add(FACT)
        return user.session(session_id)


class LookUpContract(WithFact):
    """A subclass has the fixture `answer`: a coroutine function of a question and further tools.

    It runs an agent with `read`, and returns its answer, and all that the framework keeps.
    """

    mistakes = MISTAKES

    async def test_only_the_model_gets_the_result_and_each_request_extends_the_last(self, answer, model, stored):
        model.plan = [[LOOK_UP], [(MEMORY_TOOL, {"exact": "car"}), ("read", {"page": 0})], [("read", {"page": 1})]]

        output, kept = await answer(TASK)

        assert output == ANSWER
        assert [text.count(FACT) for text in model.texts] == [0, 1, 1, 1]
        assert FACT not in str(kept) + str([(each.content, each.original) for each in stored.messages()])
        assert [each.content for each in stored.messages() if each.content] == [TASK, read(0), read(1), ANSWER]
        [definition] = stored.prompt("anthropic", **OPTIONS)["tools"]
        assert model.texts[0].count(json.dumps(definition["description"])) == 1
        assert all(f'"{name}": ' in model.texts[0] for name in definition["input_schema"]["properties"])
        for earlier, later in pairwise(model.requests):
            assert later["tools"] == earlier["tools"]
            assert list_turns(later)[: len(list_turns(earlier))] == list_turns(earlier)
        if model.requests[0].keys() & {"input", "system"}:
            assert all(f"thought {number}" in model.texts[-1] for number in (1, 2, 3))
        if "system" in model.requests[0]:
            assert FACT in measure_cache_reads(model.requests)[2]
            assert model.requests[0]["tools"][0] == definition
        else:
            assert len({'"strict": true' in json.dumps(tool) for tool in model.requests[0]["tools"]}) == 1

    async def test_a_follow_up_keeps_the_result_until_it_is_erased(self, answer, model, engram, session_id):
        model.plan = [[LOOK_UP]]
        await answer(TASK)

        await answer("Say that again.")
        engram.session(f"{session_id}-earlier").delete()
        await answer("And again.")

        assert [FACT in text for text in model.texts] == [False, True, True, False]

    async def test_the_node_answers_mistakes(self, answer, model, stored, api):
        # Claude's calls are always objects.
        mistakes = {key: hint for key, hint in self.mistakes.items() if "claude" not in api or "JSON" not in hint}
        model.plan = [[(MEMORY_TOOL, arguments)] for arguments in mistakes]

        await answer(TASK)

        for hint, request in zip(mistakes.values(), model.requests[1:], strict=True):
            assert hint in str(list_turns(request)[-1])
        assert [each.content for each in stored.messages() if each.content] == [TASK, ANSWER]

    async def test_a_stubborn_model_has_to_answer_and_gets_the_tool_back(self, answer, model):
        model.is_stubborn = True

        output, _ = await answer(TASK)
        model.is_stubborn = False
        await answer("Thanks.")

        assert output == ANSWER
        assert [len(request["tools"]) for request in model.requests[-3:]] == [2, 1, 2]

    async def test_an_own_tool_of_that_name_is_refused(self, answer, model):
        with pytest.raises(ValueError, match=r"search_memory.*rename yours"):
            await answer(TASK, search_memory)

        assert model.requests == []
