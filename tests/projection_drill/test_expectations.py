"""The drill's own checks: they must detect wrong responses and accept correct ones."""

from typing import Any

import pytest

from tests.projection_drill.expectations import (
    ExpectedMessage,
    ExpectedSession,
    check_context,
    check_facts,
    check_hits,
    check_messages,
    check_page,
)
from tests.projection_drill.readings import find_differences
from tests.projection_drill.uptime import DowntimeTracker

WINDOW = 3


@pytest.fixture
def expected() -> ExpectedSession:
    messages = {
        f"m{number}": ExpectedMessage("assistant" if number % 2 else "user", f"text {number}") for number in range(6)
    }
    return ExpectedSession("s1", exists=True, messages=messages, facts={"f1": "Ann lives in Oslo."}, log_index=9)


def context(conversation: list[str], *, facts: list[str] | None = None, index: int = 9) -> dict[str, Any]:
    core = ["f1"] if facts is None else facts
    sections = {"core": core, "memories": [], "conversation": conversation}
    return {
        "context": "Core memories:\n- Ann lives in Oslo.\n\n..." if core else "",
        "sections": [{"name": name, "items": [{"id": one} for one in ids]} for name, ids in sections.items()],
        "index": index,
    }


def listed(messages: dict[str, ExpectedMessage]) -> list[dict[str, str]]:
    return [{"id": key, "role": message.role, "content": message.text} for key, message in messages.items()]


def test_a_context_with_all_facts_and_the_end_of_the_conversation_is_right(expected: ExpectedSession) -> None:
    assert check_context(expected, WINDOW, context(["m4", "m5"])) is None  # m3 answers m2, which lies before
    assert check_context(expected, WINDOW - 1, context(["m4", "m5"])) is None
    assert check_context(ExpectedSession("s2", exists=True), WINDOW, context([], facts=[])) is None


@pytest.mark.parametrize(
    "wrong",
    [
        context(["m3", "m4"]),
        context(["m4"]),
        context([]),
        context(["m5", "m4"]),
        context(["m4", "m5", "m9"]),
        context(["m4", "m5"], facts=[]),
        context(["m4", "m5"], facts=["f1", "f2"]),
        context(["m4", "m5"], index=8),
    ],
    ids=["newest", "oldest", "all", "order", "stray", "no-fact", "stray-fact", "older"],
)
def test_a_context_of_another_moment_is_wrong(expected: ExpectedSession, wrong: dict[str, Any]) -> None:
    assert check_context(expected, WINDOW, wrong) is not None


def test_a_conversation_may_not_lack_its_first_question(expected: ExpectedSession) -> None:
    assert check_context(expected, WINDOW - 1, context(["m5"])) is not None


def test_facts_must_be_complete_unique_and_ordered(expected: ExpectedSession) -> None:
    fact = {"id": "f1", "fact": "Ann lives in Oslo."}

    assert check_facts(expected, {"facts": [fact]}) is None
    assert check_facts(expected, {"facts": []}) is not None
    assert check_facts(expected, {"facts": [fact, fact]}) is not None
    assert check_facts(expected, {"facts": [{**fact, "fact": "Ann lives in Bergen."}]}) is not None


def test_messages_must_be_complete_unique_and_ordered(expected: ExpectedSession) -> None:
    right = listed(expected.messages)

    assert check_messages(expected, right) is None
    assert check_page(expected, {"messages": right[::-1]}) is None
    for wrong in (right[1:], [*right, right[-1]], right[::-1], [*right[:-1], {**right[-1], "content": "text"}], []):
        assert check_messages(expected, wrong) is not None
        assert check_page(expected, {"messages": wrong[::-1]}) is not None


def test_search_must_find_message_once_and_no_deleted_one(expected: ExpectedSession) -> None:
    assert check_hits(expected, "m1", {"results": [{"id": "m1"}, {"id": "m2"}]}) is None
    for ids in ([], ["m2"], ["m1", "m1"], ["m1", "m7"]):
        assert check_hits(expected, "m1", {"results": [{"id": key} for key in ids]}) is not None


def test_the_first_difference_of_two_readings_is_named() -> None:
    baseline = {"GET /a": {"items": [{"id": 1}, {"id": 2}]}, "GET /b": 404}

    assert find_differences(baseline, baseline) == []
    assert find_differences(baseline, {"GET /a": {"items": [{"id": 1}, {"id": 3}]}, "GET /b": 404}) == [
        "GET /a: .items[1].id is 3, of a fresh fold 2"
    ]
    assert find_differences(baseline, {"GET /a": baseline["GET /a"]}) == ["GET /b:  is None, of a fresh fold 404"]


def test_only_the_time_in_which_the_node_was_down_is_excused() -> None:
    uptime = DowntimeTracker()

    assert not uptime.was_down_between(0, 1e9)
    with uptime.down():
        assert uptime.was_down_between(0, 1e9)
    assert uptime.was_down_between(0, 1e9)
    assert not uptime.was_down_between(0, 1)
    assert not uptime.was_down_between(1e9, 2e9)
