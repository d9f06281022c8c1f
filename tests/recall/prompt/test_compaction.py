"""What a compacted run shows. Texts are model-written."""

import re

import pytest

from tests.chat_apis import rules
from tests.client.agent_runs import list_sent_calls, read_page, write_page, write_reads, write_step
from tests.client.prompts import FORMATS
from tests.recall.prompt.chats import GAP, PICTURE, compact, say, show

SKILL = "Check each part, and note what you find.\n" * 12 + "Never push to main.\n" + "Then write a report.\n" * 12
SCRIPT = "".join(f"assert ledger.page({page}).is_balanced()\n" for page in range(20))


def list_replies(messages):
    return [message for message in messages if message.get("role") == "assistant"]


@pytest.mark.parametrize("api", FORMATS)
def test_a_skill_and_the_agents_own_script_outlast_newer_results(api):
    steps = write_step(api, [("load_skill", {"name": "audit"}, SKILL)]) + write_reads(api, range(40))
    steps += write_step(api, [("read", {"script": SCRIPT}, write_page(99))]) + write_reads(api, range(40, 55))

    messages = compact(steps, api)

    assert [each in show(messages) for each in (SKILL, write_page(99), write_page(40))] == [True, False, False]
    assert ("read", {"script": SCRIPT}) in list_sent_calls(messages)
    assert re.findall(r"ledger/(\d+)", show(messages)) == list(map(str, range(55)))
    assert "(no answer)" not in show(messages)


@pytest.mark.parametrize(("count", "rows", "rounds"), [(3, 100, 1), (6, 52, 3)])
def test_results_that_are_needed_together_come_to_be_whole_together(count, rows, rounds):
    calls = [(f"tool{page % 4}", {"script": SCRIPT}, write_page(page, 20)) for page in range(100, 150)]
    steps = [message for call in calls for message in write_step("openai", [call])]
    missing = [0]
    for _ in range(count * rounds):
        if missing:
            steps += write_step("openai", [read_page(missing[0], rows)])
            text = show(compact(steps))
            missing = [page for page in range(count) if write_page(page, rows) not in text]

    assert missing == []


def test_the_steps_of_a_kept_tool_are_whole_while_they_fit():
    skills = [write_page(page, 100) for page in range(100, 105)]
    steps = [message for skill in skills for message in write_step("openai", [("load", {}, skill)])]

    text = show(compact(steps + write_reads("openai", range(30)), keep_tools=["load"]))

    assert [skill in text for skill in skills] == [False, False, True, True, True]
    assert write_page(29) in text


@pytest.mark.parametrize("api", FORMATS)
@pytest.mark.parametrize("max_tokens", [200, 8_000])
def test_a_call_without_room_is_a_line_and_keeps_its_result(api, max_tokens):
    messages = compact(
        write_step(api, [("write", {"text": SCRIPT * 50, "path": "a.py"}, "Disk full")]), api, max_tokens
    )

    assert (list_sent_calls(messages), list_replies(messages)) == ([], [])
    assert re.search(r"write\(path=a.py, text=.*\s+tool: Disk full", show(messages))


def test_a_shortened_answer_has_only_the_models_words():
    answer = "The fee is $1,299.00 for now. " * 40
    steps = [each for turn in range(12) for each in (say(answer, "assistant"), say(f"And {turn}?"))]

    messages = compact(steps + write_reads("openai", range(8)), max_tokens=4_000)

    texts = [each["content"] for each in list_replies(messages) if each["content"]]
    assert all(answer.startswith(text) and text.rstrip().endswith("now.") for text in texts)
    assert say("[… rest in #15]\n\nAnd 7?") in messages


@pytest.mark.parametrize(("api", "field"), [("openai", "reasoning_content"), ("responses", "encrypted_content")])
@pytest.mark.parametrize(("sentences", "kept_count"), [(400, 1), (3_000, 0)])
def test_reasoning_gives_way_before_any_result(api, field, sentences, kept_count):
    steps = []
    for page in range(5):
        reply, *others = write_step(api, [read_page(page)])
        steps += [{**reply, field: "Let me see. " * sentences}, *others]

    messages = compact(steps, api)

    assert all(write_page(page) in show(messages) for page in range(5))
    assert len(list_sent_calls(messages)) == 5
    assert sum("Let me see" in str(each) for each in messages) == kept_count
    (rules.check_openai if api == "openai" else rules.check_responses)(messages)


def test_each_reply_has_the_fields_that_its_api_requires():
    signature = {"type": "reasoning.encrypted", "format": "google-gemini-v1", "data": "c2Vh"}
    steps = []
    for page in range(30):
        reply, result = write_step("openai", [read_page(page)], "The next page.")
        steps += [{**reply, "reasoning_content": "Hm.", "reasoning_details": [signature]}, result]

    replies = list_replies(compact([*steps, say("Hurry.", "system")]))

    assert {reply["reasoning_content"] for reply in replies} == {" ", "Hm."}
    assert all(reply["reasoning_details"] == [signature] for reply in replies if "tool_calls" in reply)


@pytest.mark.parametrize("caption", [[], [{"type": "text", "text": "The screen now:"}]])
def test_screenshots_in_the_users_turn_crowd_out_neither_clicks_nor_the_users_words(caption):
    steps = []
    for number in range(50):
        words = [{"type": "text", "text": "Stop at this dialog."}] if number == 9 else caption
        steps += [*write_step("openai", [("click", {"on": f"button-{number}"}, "done")]), say([*words, PICTURE])]

    messages = compact(steps)

    assert re.findall(r"button-(\d+)", show(messages)) == list(map(str, range(50)))
    assert ("Stop at this dialog." in show(messages), messages[-1]["content"][-1]) == (True, PICTURE)


def test_an_order_of_the_app_outlasts_its_repeated_reminders():
    steps = [*write_reads("openai", range(2), 4), say("Issue no refund.", "system")]
    for page in range(150):
        steps += [*write_reads("openai", range(page, page + 1), 4), say("Keep going.", "system")]

    assert re.search(
        rf"{re.escape(GAP)}\s+system: Issue no refund.\s+{re.escape(GAP)}", show(compact(steps, max_tokens=2_000))
    )


@pytest.mark.parametrize("text", ["No such user", "It did not work. " * 10, "It did not work. " * 900], ids=len)
def test_a_result_that_is_flagged_as_an_error_stays_one(text):
    reply, result = write_step("anthropic", [("read", {"user": "bo"}, text)])
    result["content"][0]["is_error"] = True

    assert "#1 read(bo) → error " in show(compact([reply, result, *write_reads("anthropic", range(60))], "anthropic"))


def test_the_error_in_the_middle_of_a_result_is_in_each_of_its_forms():
    step = write_step("openai", [("read", {}, f"{write_page(98, 400)}\nKeyError: 'iban'\n{write_page(99, 400)}")])

    assert all("KeyError: 'iban'" in show(compact(step + write_reads("openai", range(count)))) for count in (0, 3, 60))


def test_talk_that_is_left_out_leaves_a_mark():
    steps = [each for turn in range(100) for each in (say(f"It is {turn}.", "assistant"), say(f"And {turn}?"))]

    messages = compact(steps + write_reads("openai", range(8), 4), max_tokens=1_000)

    assert (messages[1]["content"], messages[2]["content"].startswith(GAP)) == ("It is 0.", True)


def test_a_call_that_is_left_out_leaves_a_mark_before_the_words_that_came_with_its_result():
    reply, result = write_step("anthropic", [("read", {}, "ok")])
    result["content"].append({"type": "text", "text": "Hurry."})

    messages = compact([reply, result, *write_reads("anthropic", range(150), 4)], "anthropic", 1_000)

    assert f"{GAP}\n\nHurry.\n\n{GAP}" in show(messages)
