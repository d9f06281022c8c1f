"""What a context gives back goes into the next request to the API that it came from."""

import json
from collections.abc import Sequence
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.chat_formats.parse import parse_message
from engram.chat_formats.render import Dialect
from engram.projections.primary.rows import MessageRow
from engram.recall.context.chat_messages import anthropic_messages, openai_messages
from engram.recall.context.inputs import ContextCandidates
from engram.recall.context.packing import Packed, pack
from engram.recall.context.recent_messages import task_of
from engram.recall.context.tool_calls import (
    ARGUMENTS_LEFT_OUT,
    PARTS_LEFT_OUT,
    PICTURE_TOKENS,
    pair,
    sendable,
    with_calls_as_text,
)
from tests.chat_apis.rules import check_anthropic, check_openai
from tests.recall.rows import TOKENS, message

PICTURE = {"type": "image_url", "image_url": {"url": "data:image/png;base64," + "A" * 9_000}}

Message = dict[str, Any]


def stored(messages: Sequence[Message]) -> list[MessageRow]:
    taken = [parse_message(each) for each in messages]
    return [
        message(place, each.text, each.role, name=sent.get("name"))._replace(original=each.original)
        for place, (sent, each) in enumerate(zip(messages, taken, strict=True))
    ]


def calling(*ids: str, text: str | None = None, arguments: str = "{}") -> Message:
    calls = [{"id": each, "type": "function", "function": {"name": "read", "arguments": arguments}} for each in ids]
    return {"role": "assistant", "content": text, "tool_calls": calls}


def result(call_id: str, text: str = "done") -> Message:
    return {"role": "tool", "tool_call_id": call_id, "content": text}


def using(call_id: str) -> Message:
    return {"role": "assistant", "content": [{"type": "tool_use", "id": call_id, "name": "read", "input": {}}]}


def used(call_id: str, text: str = "done") -> Message:
    return {"role": "user", "content": [{"type": "tool_result", "tool_use_id": call_id, "content": text}]}


TASK = {"role": "user", "content": "Find out why it fails."}


def aside(role: str, text: str) -> Message:
    """Return a message with a field that no API knows, as adapters and programs keep what is their own."""
    return {"role": role, "content": text, "own": {"parts": [{"text": {}}], "notes": "so it was " * 300}}


def with_text(message: Message, text: str) -> Message:
    return {**message, "content": [*message["content"], {"type": "text", "text": text}]}


def packed(rows: Sequence[MessageRow], max_tokens: int = 8000, dialect: Dialect = "openai") -> Packed:
    task = task_of(rows)
    material = ContextCandidates(
        recent=rows,
        hits=[],
        asked=None,
        memories_max=0,
        similarity_threshold=None,
        task=task,
    )
    return pack(sendable(material, max_tokens, TOKENS.count, dialect), max_tokens, TOKENS)


def for_openai(shown: Packed) -> list[Message]:
    turns = openai_messages("", shown.conversation, shown.notes, shown.left_out_tokens)
    told: list[Message] = json.loads(msgspec.json.encode(turns))
    return told


def for_anthropic(shown: Packed) -> list[Message]:
    turns = anthropic_messages(shown.conversation, shown.notes, shown.left_out_tokens)
    told: list[Message] = json.loads(msgspec.json.encode(turns))
    return told


def test_calls_come_back_with_their_results() -> None:
    sent = [
        TASK,
        calling("c1", "c2", text="I look."),
        result("c1"),
        result("c2"),
        {"role": "assistant", "content": "So."},
    ]

    shown = packed(stored(sent))

    assert for_openai(shown) == sent
    check_anthropic(for_anthropic(shown))
    assert shown.tokens > TOKENS.count(shown.text) + 20


def test_what_anthropic_sent_comes_back_to_it() -> None:
    sent = [TASK, using("t1"), used("t1"), using("t2"), used("t2", "x" * 30)]

    assert for_anthropic(packed(stored(sent))) == sent
    check_openai(for_openai(packed(stored(sent))))


def test_an_old_function_call_comes_back_with_its_result() -> None:
    called: Message = {"role": "assistant", "content": None, "function_call": {"name": "read", "arguments": "{}"}}
    sent = [TASK, called, {"role": "function", "name": "read", "content": "done"}]

    assert for_openai(packed(stored(sent))) == sent


def test_calls_without_all_results_and_results_without_a_call_are_left_out() -> None:
    rows = stored([result("c0"), TASK, calling("c1", "c2"), result("c1"), calling("c3", text="I look.")])

    shown = packed(rows)

    assert for_openai(shown) == [TASK, {"role": "assistant", "content": "I look."}]
    assert [(each.piece, each.reason) for each in shown.omitted] == [(rows[place], "unpaired") for place in (0, 3, 2)]


def test_results_move_right_behind_their_call() -> None:
    rows = stored([calling("c1"), {"role": "user", "content": "Hurry."}, result("c1")])

    assert [row.ordinal for row in pair(rows, TOKENS.count).messages] == [0, 2, 1]


def test_a_long_result_is_shortened_wherever_its_text_stands() -> None:
    log = "It fails. " + "a word " * 20_000 + "The end."

    for call, answer in ((calling("c1"), result("c1", log)), (using("c1"), used("c1", log))):
        shown = packed(stored([TASK, call, answer]), 500)

        check_openai(for_openai(shown))
        check_anthropic(for_anthropic(shown))
        told = json.dumps(for_anthropic(shown), ensure_ascii=False)
        assert TASK["content"] in told
        assert "It fails." in told
        assert "left out …]" in told or "[…]" in told
        assert 200 < TOKENS.count(told) < 600


def test_a_picture_or_long_arguments_that_have_no_room_are_told_of() -> None:
    asked = {"role": "user", "content": [{"type": "text", "text": "What is this?"}, PICTURE]}
    rows = stored([asked, calling("c1", arguments=json.dumps({"text": "a word " * 9_000})), result("c1")])

    question, call, _ = for_openai(packed(rows, 400))

    assert question["content"] == f"What is this?\n{PARTS_LEFT_OUT}"
    assert json.loads(call["tool_calls"][0]["function"]["arguments"]) == ARGUMENTS_LEFT_OUT
    whole = packed(rows[:1])
    assert for_openai(whole) == [asked]
    assert PICTURE_TOKENS < whole.tokens < PICTURE_TOKENS + 100


def test_the_budget_counts_what_is_sent() -> None:
    said = [TASK, aside("assistant", "I look."), aside("tool", "14 degrees"), aside("assistant", "It is warm.")]
    thought = {"role": "assistant", "content": "So.", "reasoning_content": "It is so. " * 50}
    linked = {"type": "image_url", "image_url": {"url": "https://example.org/lake.png"}}

    plain = packed(stored([{"role": each["role"], "content": each["content"]} for each in said]))
    shown = packed(stored(said))

    assert shown.tokens == plain.tokens == TOKENS.count(shown.text)
    assert for_openai(shown) == for_openai(plain)
    assert packed(stored([thought]), dialect="openai").tokens > 150
    assert packed(stored([thought]), dialect="anthropic").tokens < 20
    assert packed(stored([{"role": "user", "content": [linked]}])).tokens == PICTURE_TOKENS


def test_a_result_that_names_no_call_is_told_as_one() -> None:
    shown = packed(stored([TASK, aside("tool", "14 degrees")]))

    assert for_openai(shown) == [TASK, {"role": "user", "content": "tool: 14 degrees"}]
    assert for_anthropic(packed(stored([TASK, aside("tool", "14 degrees")]), dialect="anthropic")) == [
        {"role": "user", "content": f"{TASK['content']}\n\ntool: 14 degrees"}
    ]


def test_of_a_result_without_its_call_the_words_of_the_user_remain() -> None:
    shown = packed(stored([with_text(used("t1"), "Faster.")]))

    assert for_openai(shown) == [{"role": "user", "content": "Faster."}]


def test_thoughts_that_have_no_room_are_left_out_without_a_word() -> None:
    thought = {"role": "assistant", "content": "So.", "reasoning": "It is so. " * 900}
    signed = {"type": "thinking", "thinking": "It is so. " * 900, "signature": "EqQB"}
    answered = {"role": "assistant", "content": [signed, {"type": "text", "text": "So."}]}

    assert for_openai(packed(stored([TASK, thought]), 400)) == [TASK, {"role": "assistant", "content": "So."}]
    [_, answer] = for_anthropic(packed(stored([TASK, answered]), 400, "anthropic"))
    assert answer == {"role": "assistant", "content": [{"type": "text", "text": "So."}]}


def test_calls_that_a_model_counts_anew_in_each_answer_have_ids_of_their_own() -> None:
    shown = packed(stored([TASK, *(each for _ in range(2) for each in (calling("f:0"), result("f:0")))]))

    told = for_anthropic(shown)
    check_anthropic(told)
    assert [told[place]["content"][0]["id"] for place in (1, 3)] == ["f_0", "f_0_2"]


def test_a_thought_alone_is_no_answer() -> None:
    thought = {"role": "assistant", "content": [{"type": "thinking", "thinking": "Hm.", "signature": "EqQB"}]}

    told = for_anthropic(packed(stored([TASK, thought, TASK]), dialect="anthropic"))

    assert told == [{"role": "user", "content": f"{TASK['content']}\n\n{TASK['content']}"}]


def told(sent: Sequence[Message], max_tokens: int = 8000) -> str:
    rows = stored(sent)
    material = ContextCandidates(
        recent=rows, hits=[], asked=None, memories_max=0, similarity_threshold=None, task=task_of(rows)
    )
    shown = pack(with_calls_as_text(material, TOKENS.count), max_tokens, TOKENS)
    assert shown.tokens == TOKENS.count(shown.text) <= max_tokens
    return shown.text.removeprefix("Conversation:\n")


def test_a_text_tells_what_was_called_and_who_returned_it() -> None:
    assert told([TASK, calling("c1", "c2"), result("c1"), result("c2")]) == (
        "user: Find out why it fails.\nassistant: [called read({})]\n    [called read({})]\ntool: done\ntool: done"
    )
    assert told([using("c1"), used("c1")]) == "assistant: [called read({})]\ntool: done"
    assert told([calling("c1", text="I look.", arguments='{"path": "a.py"}')]) == (
        'assistant: I look.\n    [called read({"path":"a.py"})]'
    )
    item = {"type": "function_call", "call_id": "c1", "name": "read", "arguments": "{}"}
    assert told([item]) == "assistant: [called read({})]"
    assert len(told([calling("c1", arguments=json.dumps({"text": "x" * 9_000}))])) < 300


def test_a_text_tells_of_a_picture_without_words_and_of_no_thoughts() -> None:
    asked = {"role": "user", "content": [PICTURE]}
    thought = {"type": "reasoning", "id": "r1", "summary": []}

    assert told([asked, thought, {"role": "assistant", "content": "A cat."}]) == "user: [picture]\nassistant: A cat."


def test_results_of_tools_are_not_what_the_user_said_last() -> None:
    more = {"role": "user", "content": [*used("t2")["content"], {"type": "text", "text": "Faster."}]}
    rows = stored([TASK, using("t1"), used("t1"), using("t2"), more])

    assert task_of(rows[:4]) == rows[:1]
    assert task_of(rows) == rows[4:]


ids = st.sampled_from(["c1", "c2", "functions.read:0"])
texts = st.sampled_from(["hi", "a word " * 30, "a longer text, " * 300])
chats = st.lists(
    st.one_of(
        st.builds(lambda text: {"role": "user", "content": text}, texts),
        st.builds(lambda text: {"role": "assistant", "content": text}, texts),
        st.builds(lambda text: {"role": "system", "content": text}, texts),
        st.builds(lambda some, text: calling(*some, text=text), st.sets(ids, min_size=1), st.none() | texts),
        st.builds(result, ids, texts),
        st.builds(using, ids),
        st.builds(used, ids, texts),
        st.builds(with_text, st.builds(used, ids, texts), texts),
        st.builds(aside, st.sampled_from(["user", "assistant", "tool"]), texts),
        st.just({"role": "user", "data": {"seen": True}}),
        st.just({"role": "assistant", "content": [{"type": "thinking", "thinking": "Hm.", "signature": "EqQB"}]}),
    ),
    max_size=14,
)


@given(chats, st.integers(0, 2_000))
def test_whatever_was_stored_both_apis_take_what_is_shown(chat: list[Message], max_tokens: int) -> None:
    asked = packed(stored(chat), max_tokens, "openai")
    other = packed(stored(chat), max_tokens, "anthropic")

    assert max(asked.tokens, other.tokens) <= max_tokens
    if messages := for_openai(asked):
        check_openai(messages)
    if messages := for_anthropic(other):
        check_anthropic(messages)


@pytest.mark.parametrize("count", [1, 50])
def test_many_calls_cost_no_more_than_they_have_to(count: int) -> None:
    chat = [TASK, *(each for place in range(count) for each in (calling(f"c{place}"), result(f"c{place}")))]

    assert len(packed(stored(chat), 100_000).conversation) == 2 * count + 1
