"""What a prompt gives back goes into the next request to the API that it came from."""

import json
from collections.abc import Sequence
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.chat_formats.parse import parse_message
from engram.chat_formats.render import Dialect
from engram.projections.primary.rows import MessageRow
from engram.recall.context.packing.call_pairing import NO_RESULT, pair_calls_with_results
from engram.recall.context.packing.candidates import ContextCandidates
from engram.recall.context.packing.packing import PackedContext, pack_context
from engram.recall.context.packing.prompt_turns import PLACEHOLDER_ANSWER, PLACEHOLDER_LAST_TURN, build_prompt_turns
from engram.recall.context.packing.tool_calls import (
    ARGUMENTS_LEFT_OUT,
    PARTS_LEFT_OUT,
    PICTURE_TOKENS,
    prepare_for_chat_api,
    render_calls_as_text,
)
from engram.recall.context.recent_messages import find_last_user_messages
from tests.chat_apis.rules import check_anthropic, check_openai
from tests.recall.rows import TOKENS, message

PICTURE = {"type": "image_url", "image_url": {"url": "data:image/png;base64," + "A" * 9_000}}

Message = dict[str, Any]


def to_rows(messages: Sequence[Message]) -> list[MessageRow]:
    parsed = [parse_message(each) for each in messages]
    return [
        message(position, each.text, each.role, name=sent.get("name"))._replace(original=each.original)
        for position, (sent, each) in enumerate(zip(messages, parsed, strict=True))
    ]


def openai_call(*ids: str, text: str | None = None, arguments: str = "{}") -> Message:
    calls = [{"id": each, "type": "function", "function": {"name": "read", "arguments": arguments}} for each in ids]
    return {"role": "assistant", "content": text, "tool_calls": calls}


def openai_result(call_id: str, text: str = "done") -> Message:
    return {"role": "tool", "tool_call_id": call_id, "content": text}


def anthropic_call(call_id: str) -> Message:
    return {"role": "assistant", "content": [{"type": "tool_use", "id": call_id, "name": "read", "input": {}}]}


def anthropic_result(call_id: str, text: str = "done") -> Message:
    return {"role": "user", "content": [{"type": "tool_result", "tool_use_id": call_id, "content": text}]}


TASK = {"role": "user", "content": "Find out why it fails."}


def message_with_custom_field(role: str, text: str) -> Message:
    """Return a message with a field that no API knows, as adapters and programs keep what is their own."""
    return {"role": role, "content": text, "own": {"parts": [{"text": {}}], "notes": "so it was " * 300}}


def with_text(message: Message, text: str) -> Message:
    return {**message, "content": [*message["content"], {"type": "text", "text": text}]}


def pack_for_api(rows: Sequence[MessageRow], max_tokens: int = 8000, dialect: Dialect = "openai") -> PackedContext:
    task = find_last_user_messages(rows)
    candidates = ContextCandidates(
        recent=rows,
        hits=[],
        question_message=None,
        memories_max=0,
        similarity_threshold=None,
        task=task,
    )
    return pack_context(prepare_for_chat_api(candidates, max_tokens, TOKENS.count, dialect), max_tokens, TOKENS)


def build_turns(context: PackedContext, dialect: Dialect) -> list[Message]:
    """Without the user's turn that a prompt adds after a final reply."""
    turns = build_prompt_turns(context.conversation, context.notes, context.left_out_tokens, "", dialect)
    return turns[:-1] if turns[-1]["content"] == PLACEHOLDER_LAST_TURN else turns


def for_openai(context: PackedContext) -> list[Message]:
    return build_turns(context, "openai")


def for_anthropic(context: PackedContext) -> list[Message]:
    return build_turns(context, "anthropic")


def test_calls_come_back_with_their_results() -> None:
    sent = [
        TASK,
        openai_call("c1", "c2", text="I look."),
        openai_result("c1"),
        openai_result("c2"),
        {"role": "assistant", "content": "So."},
    ]

    context = pack_for_api(to_rows(sent))

    assert for_openai(context) == sent
    check_anthropic(for_anthropic(context))
    assert context.tokens > TOKENS.count(context.text) + 20


def test_anthropic_messages_round_trip() -> None:
    sent = [TASK, anthropic_call("t1"), anthropic_result("t1"), anthropic_call("t2"), anthropic_result("t2", "x" * 30)]

    assert for_anthropic(pack_for_api(to_rows(sent))) == sent
    check_openai(for_openai(pack_for_api(to_rows(sent))))


def test_an_old_function_call_comes_back_with_its_result() -> None:
    called: Message = {"role": "assistant", "content": None, "function_call": {"name": "read", "arguments": "{}"}}
    sent = [TASK, called, {"role": "function", "name": "read", "content": "done"}]

    assert for_openai(pack_for_api(to_rows(sent))) == sent


def test_calls_without_a_result_and_results_without_a_call_are_left_out() -> None:
    rows = to_rows([openai_result("c0"), TASK, openai_call("c1", "c2"), openai_call("c3", text="I look.")])

    context = pack_for_api(rows)

    assert for_openai(context) == [TASK, {"role": "assistant", "content": "I look."}]
    assert [(each.piece, each.reason) for each in context.omitted] == [
        (rows[position], "unpaired") for position in (0, 2)
    ]


def test_a_stopped_turn_keeps_the_call_that_has_run_and_says_that_the_other_has_no_result() -> None:
    sent = [TASK, openai_call("c1", "c2"), openai_result("c1"), {"role": "user", "content": "Go on."}]

    context = pack_for_api(to_rows(sent))

    assert for_openai(context) == [
        *sent[:3],
        openai_result("c2", NO_RESULT),
        {"role": "assistant", "content": PLACEHOLDER_ANSWER},
        sent[3],
    ]
    check_anthropic(for_anthropic(context))


@pytest.mark.parametrize("characters", [520, 8_000])
def test_a_signature_counts_by_its_length(characters: int) -> None:
    call = openai_call("c1")
    unsigned = pack_for_api(to_rows([TASK, call, openai_result("c1")]))
    call["tool_calls"][0]["extra_content"] = {"google": {"thought_signature": "Qk3+" * (characters // 4)}}

    signed = pack_for_api(to_rows([TASK, call, openai_result("c1")]), 20_000)

    assert signed.tokens - unsigned.tokens == pytest.approx(characters / 4, abs=20)


def test_results_move_right_behind_their_call() -> None:
    rows = to_rows([openai_call("c1"), {"role": "user", "content": "Hurry."}, openai_result("c1")])

    assert [row.ordinal for row in pair_calls_with_results(rows, TOKENS.count).messages] == [0, 2, 1]


def test_a_long_result_is_shortened_in_both_dialects() -> None:
    log = "It fails. " + "a word " * 20_000 + "The end."

    for call, tool_result in (
        (openai_call("c1"), openai_result("c1", log)),
        (anthropic_call("c1"), anthropic_result("c1", log)),
    ):
        context = pack_for_api(to_rows([TASK, call, tool_result]), 500)

        check_openai(for_openai(context))
        check_anthropic(for_anthropic(context))
        body = json.dumps(for_anthropic(context), ensure_ascii=False)
        assert TASK["content"] in body
        assert "It fails." in body
        assert "left out …]" in body or "[…]" in body
        assert 200 < TOKENS.count(body) < 600


def test_oversized_images_and_arguments_are_replaced_by_a_note() -> None:
    user_message = {"role": "user", "content": [{"type": "text", "text": "What is this?"}, PICTURE]}
    rows = to_rows(
        [user_message, openai_call("c1", arguments=json.dumps({"text": "a word " * 9_000})), openai_result("c1")]
    )

    question, call, _ = for_openai(pack_for_api(rows, 400))

    assert question["content"] == f"What is this?\n{PARTS_LEFT_OUT}"
    assert json.loads(call["tool_calls"][0]["function"]["arguments"]) == ARGUMENTS_LEFT_OUT
    whole = pack_for_api(rows[:1])
    assert for_openai(whole) == [user_message]
    assert PICTURE_TOKENS < whole.tokens < PICTURE_TOKENS + 100


def test_the_budget_counts_what_is_sent() -> None:
    sent_messages = [
        TASK,
        message_with_custom_field("assistant", "I look."),
        message_with_custom_field("tool", "14 degrees"),
        message_with_custom_field("assistant", "It is warm."),
    ]
    thought = {"role": "assistant", "content": "So.", "reasoning_content": "It is so. " * 50}
    linked = {"type": "image_url", "image_url": {"url": "https://example.org/lake.png"}}

    plain = pack_for_api(to_rows([{"role": each["role"], "content": each["content"]} for each in sent_messages]))
    context = pack_for_api(to_rows(sent_messages))

    assert context.tokens == plain.tokens == TOKENS.count(context.text)
    assert for_openai(context) == for_openai(plain)
    assert pack_for_api(to_rows([thought]), dialect="openai").tokens > 150
    assert pack_for_api(to_rows([thought]), dialect="anthropic").tokens < 20
    assert pack_for_api(to_rows([{"role": "user", "content": [linked]}])).tokens == PICTURE_TOKENS


def test_a_result_without_call_id_is_sent_as_user_text() -> None:
    context = pack_for_api(to_rows([TASK, message_with_custom_field("tool", "14 degrees")]))

    assert for_openai(context) == [{"role": "user", "content": f"{TASK['content']}\n\ntool: 14 degrees"}]
    assert for_anthropic(
        pack_for_api(to_rows([TASK, message_with_custom_field("tool", "14 degrees")]), dialect="anthropic")
    ) == [{"role": "user", "content": f"{TASK['content']}\n\ntool: 14 degrees"}]


def test_user_text_beside_an_unpaired_result_is_kept() -> None:
    context = pack_for_api(to_rows([with_text(anthropic_result("t1"), "Faster.")]))

    assert for_openai(context) == [{"role": "user", "content": "Faster."}]


def test_oversized_reasoning_is_dropped_without_a_note() -> None:
    thought = {"role": "assistant", "content": "So.", "reasoning": "It is so. " * 900}
    signed = {"type": "thinking", "thinking": "It is so. " * 900, "signature": "EqQB"}
    with_reasoning = {"role": "assistant", "content": [signed, {"type": "text", "text": "So."}]}

    assert for_openai(pack_for_api(to_rows([TASK, thought]), 400)) == [TASK, {"role": "assistant", "content": "So."}]
    [_, reply] = for_anthropic(pack_for_api(to_rows([TASK, with_reasoning]), 400, "anthropic"))
    assert reply == {"role": "assistant", "content": [{"type": "text", "text": "So."}]}


def test_reused_call_ids_are_made_unique() -> None:
    context = pack_for_api(
        to_rows([TASK, *(each for _ in range(2) for each in (openai_call("f:0"), openai_result("f:0")))])
    )

    api_messages = for_anthropic(context)
    check_anthropic(api_messages)
    assert [api_messages[position]["content"][0]["id"] for position in (1, 3)] == ["f_0", "f_0_2"]


def test_a_message_with_only_reasoning_is_dropped() -> None:
    thought = {"role": "assistant", "content": [{"type": "thinking", "thinking": "Hm.", "signature": "EqQB"}]}

    api_messages = for_anthropic(pack_for_api(to_rows([TASK, thought, TASK]), dialect="anthropic"))

    assert api_messages == [{"role": "user", "content": f"{TASK['content']}\n\n{TASK['content']}"}]


def render_as_text(sent: Sequence[Message], max_tokens: int = 8000) -> str:
    rows = to_rows(sent)
    candidates = ContextCandidates(
        recent=rows,
        hits=[],
        question_message=None,
        memories_max=0,
        similarity_threshold=None,
        task=find_last_user_messages(rows),
    )
    context = pack_context(render_calls_as_text(candidates, TOKENS.count), max_tokens, TOKENS)
    assert context.tokens == TOKENS.count(context.text) <= max_tokens
    return context.text.removeprefix("Conversation:\n")


def test_text_format_describes_calls_and_their_results() -> None:
    assert render_as_text([TASK, openai_call("c1", "c2"), openai_result("c1"), openai_result("c2")]) == (
        "user: Find out why it fails.\nassistant: [called read({})]\n    [called read({})]\ntool: done\ntool: done"
    )
    assert render_as_text([anthropic_call("c1"), anthropic_result("c1")]) == "assistant: [called read({})]\ntool: done"
    assert render_as_text([openai_call("c1", text="I look.", arguments='{"path": "a.py"}')]) == (
        'assistant: I look.\n    [called read({"path":"a.py"})]'
    )
    item = {"type": "function_call", "call_id": "c1", "name": "read", "arguments": "{}"}
    assert render_as_text([item]) == "assistant: [called read({})]"
    assert len(render_as_text([openai_call("c1", arguments=json.dumps({"text": "x" * 9_000}))])) < 300


def test_text_format_shows_a_picture_placeholder_and_no_reasoning() -> None:
    user_message = {"role": "user", "content": [PICTURE]}
    thought = {"type": "reasoning", "id": "r1", "summary": []}

    assert (
        render_as_text([user_message, thought, {"role": "assistant", "content": "A cat."}])
        == "user: [picture]\nassistant: A cat."
    )


def test_results_of_tools_are_not_what_the_user_said_last() -> None:
    more = {"role": "user", "content": [*anthropic_result("t2")["content"], {"type": "text", "text": "Faster."}]}
    rows = to_rows([TASK, anthropic_call("t1"), anthropic_result("t1"), anthropic_call("t2"), more])

    assert find_last_user_messages(rows[:4]) == rows[:1]
    assert find_last_user_messages(rows) == rows[4:]


ids = st.sampled_from(["c1", "c2", "functions.read:0"])
texts = st.sampled_from(["hi", "a word " * 30, "a longer text, " * 300])
chats = st.lists(
    st.one_of(
        st.builds(lambda text: {"role": "user", "content": text}, texts),
        st.builds(lambda text: {"role": "assistant", "content": text}, texts),
        st.builds(lambda text: {"role": "system", "content": text}, texts),
        st.builds(lambda some, text: openai_call(*some, text=text), st.sets(ids, min_size=1), st.none() | texts),
        st.builds(openai_result, ids, texts),
        st.builds(anthropic_call, ids),
        st.builds(anthropic_result, ids, texts),
        st.builds(with_text, st.builds(anthropic_result, ids, texts), texts),
        st.builds(message_with_custom_field, st.sampled_from(["user", "assistant", "tool"]), texts),
        st.just({"role": "user", "data": {"seen": True}}),
        st.just({"role": "assistant", "content": [{"type": "thinking", "thinking": "Hm.", "signature": "EqQB"}]}),
    ),
    max_size=14,
)


@pytest.mark.slow
@given(chats, st.integers(0, 2_000))
def test_both_apis_accept_the_context_of_any_stored_chat(chat: list[Message], max_tokens: int) -> None:
    openai_context = pack_for_api(to_rows(chat), max_tokens, "openai")
    other = pack_for_api(to_rows(chat), max_tokens, "anthropic")

    assert max(openai_context.tokens, other.tokens) <= max_tokens
    if messages := for_openai(openai_context):
        check_openai(messages)
    if messages := for_anthropic(other):
        check_anthropic(messages)


@pytest.mark.parametrize("count", [1, 50])
def test_many_calls_cost_no_more_than_they_have_to(count: int) -> None:
    chat = [
        TASK,
        *(each for position in range(count) for each in (openai_call(f"c{position}"), openai_result(f"c{position}"))),
    ]

    assert len(pack_for_api(to_rows(chat), 100_000).conversation) == 2 * count + 1
