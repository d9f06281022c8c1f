"""Where a chat is cut, and what stays before the cut. Texts are model-written."""

from datetime import UTC
from random import Random

import pytest

from engram.chat_formats.tool_use import list_calls
from engram.recall.prompt.budget import Reservation
from engram.recall.prompt.steps.outlines import Outliner
from engram.recall.prompt.window.cut import cut_window, find_window_start, needs_compaction
from engram.recall.prompt.window.packing import WindowPacker
from engram.recall.prompt.window.pins import choose_pins
from tests.client.agent_runs import write_reads, write_step
from tests.recall.prompt.chats import TASK, build_chat, say
from tests.recall.rows import TOKENS


def talk(turns, sentences=40):
    return [
        each for turn in range(turns) for each in (say("It is long. " * sentences, "assistant"), say(f"And {turn}?"))
    ]


def pack(chat, start):
    return WindowPacker(chat, chat.messages[-1], 8_000, "openai", TOKENS, None, UTC).pack(
        cut_window(chat, start, ()), 0
    )


def test_a_memory_that_grows_does_not_move_the_cut():
    chat = build_chat([say(TASK), *talk(70)])

    [start] = {find_window_start(chat, Reservation(least, 3_000)) for least in range(0, 3_001, 250)}

    assert 0 < chat.tokens_from[start] <= chat.room - 3_000


@pytest.mark.parametrize("seed", range(6))
def test_long_turns_never_move_the_cut_back(seed):
    random = Random(seed)
    messages, starts = [], []
    for _ in range(30):
        messages.append(say("word " * random.choice([8, 20, 300])))
        starts.append(find_window_start(build_chat(messages, 4_000), Reservation(800, 1_600)))
        messages.append({"role": "assistant", "content": "word " * random.choice([20, 200, 700, 1_800])})

    assert starts == sorted(starts)
    assert starts[-1] > 0


@pytest.mark.parametrize(("rows", "is_run"), [(2, False), (200, True)])
def test_a_few_large_results_make_a_run(rows, is_run):
    chat = build_chat([say(TASK), *write_reads("openai", range(2), rows), *talk(50)])

    assert needs_compaction(chat, Reservation(0, 0)) == is_run


@pytest.mark.parametrize(("sentences", "is_pinned"), [(1, True), (1_900, False), (4_000, True)])
def test_the_task_and_an_order_stay_unless_the_question_is_whole_only_without_them(sentences, is_pinned):
    order = say("Pay nothing.", "system")
    chat = build_chat([say(TASK * 50), *talk(2), order, *talk(70), say("Here it is. " * sentences)])
    chat = chat._replace(pins=choose_pins(chat, [chat.messages[0], chat.messages[5]], Outliner(TOKENS, "openai")))

    packed = pack(chat, find_window_start(chat, Reservation(0, 0)))

    assert ([each.text for each in packed.conversation[:2]] == [TASK * 50, "Pay nothing."]) == is_pinned
    assert (packed.conversation[-1] == chat.messages[-1], len(packed.gaps)) == (sentences < 4_000, 1 + is_pinned)
    assert packed.tokens <= 8_000


def test_a_window_that_is_too_long_has_a_line_instead_of_other_arguments():
    step = write_step("openai", [("write", {"text": "All is paid. " * 3_000}, "Saved.")])

    packed = pack(build_chat([say(TASK), *step, *talk(1)]), 0)

    assert not any(map(list_calls, packed.conversation))
    assert ("#1 write(All is paid." in packed.text, "tool: Saved." in packed.text) == (True, True)
    assert packed.left_out_tokens[1] > 10_000
