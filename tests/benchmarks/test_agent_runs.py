"""The benchmark of agents' runs, on runs whose scores are known."""

import json

import pytest

from benchmarks.recall.agent_runs import generate_run, score_policies
from benchmarks.recall.run_messages import Call, Message, count_tokens, parse_message
from benchmarks.recall.run_scores import Scorecard
from engram_client import Engram
from tests.server_process import ServerProcess, find_free_port
from tools.public_agent_runs import convert_coding_run, convert_service_run

pytestmark = pytest.mark.slow

LINES = ["    total = price_of_order + shipping_cost", "    return round(total, number_of_digits)"]
EDIT = (
    Message("system", "You edit code."),
    Message("user", "Fix the total."),
    Message("assistant", "", (Call("1", "find", '{"word": "total"}'),)),
    Message("tool", "\n".join(LINES), answered_id="1"),
    Message("assistant", "", (Call("2", "edit", json.dumps({"text": "\n".join(["", *LINES])})),)),
)


def score(policy):
    card = Scorecard(count_tokens(EDIT[:4]) - 1)
    card.play(EDIT, policy)
    return card.summarize()


def test_a_call_counts_in_any_form_and_a_cut_result_in_part():
    figures = score(lambda history, _: (*history[:2], Message("user", f"[find(word=total)] {LINES[0]}")))

    assert figures.items() >= {"task": 1, "calls": 1, "lines": 0.5, "values": 0, "newest": 0, "bad": 0}.items()


@pytest.mark.parametrize("role", ["assistant", "tool"])
def test_half_a_step_is_bad(role):
    assert score(lambda history, _: tuple(each for each in history if each.role != role))["bad"] == 1


@pytest.mark.node
def test_a_long_run_tells_the_policies_apart(tmp_path):
    with ServerProcess(tmp_path, find_free_port()) as node, Engram(node.url) as engram:
        prompt, whole, window, cleared = score_policies(engram, [generate_run(14)], 3000).values()

    assert prompt.items() >= {"task": 1, "newest": 1, "fits": 1, "bad": 0}.items()
    assert window.items() >= {"task": 0, "resume": 0, "cached": 0, "recent": 1, "bad": 0}.items()
    assert cleared.items() >= {"task": 1, "resume": 1, "calls": 1, "recent": 1, "bad": 0}.items()
    assert whole["bad"] > 0
    assert window["calls"] < 1 == whole["bill"] < window["bill"]


def test_a_coding_run_has_its_accepted_commands_as_calls():
    texts = [
        "Code.",
        "See /home/ann",
        "Hm.",
        "Please always provide EXACTLY ONE action",
        "Look.\n```bash\nls\n```",
        "a.py",
    ]

    run = convert_coding_run([{"content": text} for text in texts])

    assert list(map(parse_message, run["messages"])) == [
        Message("user", "See /home/someone"),
        Message("assistant", "Look.", (Call("call_1", "bash", '{"command": "ls"}'),)),
    ]


def test_a_service_run_keeps_a_result_with_its_call():
    reply = {"role": "assistant", "content": None, "tool_calls": [{"id": "long"}]}

    call, result = convert_service_run([{"content": "Help."}, reply, {"role": "tool", "content": "ok"}])["messages"]

    assert call["tool_calls"][0]["id"] == result["tool_call_id"] == "call_0"
