"""`make answers` runs the loop of `search_memory` as an app does, and reports what it costs."""

import json
import re
from pathlib import Path

import pytest

from benchmarks import locomo_engram
from benchmarks.quality.sources import LOOK_UPS, PROMPT, STRICT_LOOK_UPS
from tests.benchmarks import quality_sets
from tests.chat_apis.rules import RefusedError, check_openai
from tests.chat_apis.server import ModelServer
from tests.inference.pretrained.hub import minilm
from tests.server_process import find_free_port
from tests.test_recall_model_node import CHORES

pytestmark = [pytest.mark.node, pytest.mark.long]

MANY_CHORES = [f"In {town}, {chore}" for town in ("Porto", "Graz", "Lyon") for chore in CHORES]
"""Too many for a prompt to have the memory whole."""

QUESTION = "Which chores did Ada do?"
"""Its prompt has no room for the dog."""


def call_tool(request, name="search_memory"):
    function = {"name": name, "arguments": '{"query": "adopted a greyhound"}'}
    return {"tool_calls": [{"id": f"call_{len(request['messages'])}", "type": "function", "function": function}]}


def look_up_once(request):
    last = request["messages"][-1]
    if last["role"] != "tool":
        return call_tool(request)
    return {"content": "a greyhound" if "I adopted a greyhound" in last["content"] else "I don't know"}


def compare(folder: Path, reply_in_loop, *options):
    """Ask the question twice, of a server that refuses `temperature`. Return the exit code, the loop's rows, and the report."""

    def respond(request):
        check_openai(request["messages"])
        if "temperature" in request:
            raise RefusedError("Unsupported parameter: 'temperature'.")
        last, message = request["messages"][-1], {"content": "I don't know"}
        if "tools" in request or last["role"] == "tool":
            message = reply_in_loop(request)
        elif last["content"].startswith('{"question"'):
            case = json.loads(last["content"])
            message = {"content": json.dumps({"correct": case["answer"] == case["reference"]})}
        reason = "tool_calls" if "tool_calls" in message else "stop"
        return {"choices": [{"message": {"role": "assistant", "content": None, **message}, "finish_reason": reason}]}

    minilm()
    [entry] = quality_sets.locomo()
    entry["qa"] = [entry["qa"][0] | {"question": QUESTION}] * 2
    entry["conversation"]["session_2"] += [
        {"speaker": "Ada", "dia_id": f"D2:{number}", "text": text} for number, text in enumerate(MANY_CHORES, 2)
    ]
    with ModelServer({"/chat/completions": respond}) as model:
        argv = [
            *("--dataset", str(quality_sets.write_json(folder / "data.json", [entry])), "--output-dir", str(folder)),
            *("--engram-url", f"http://127.0.0.1:{find_free_port()}", "--start-engram", "--llm-base-url", model.url),
            *("--mode", "qa", "--compare", "--judge", "--yes", *options),
        ]
        code = locomo_engram.main(argv)
    rows = json.loads((folder / "locomo_qa_details.json").read_text())
    return code, [row for row in rows if "look_ups" in row], (folder / "locomo_qa_summary.md").read_text()


def test_a_look_up_is_answered_judged_and_counted_and_leaves_nothing_for_the_next_question(tmp_path: Path) -> None:
    code, (first, second), report = compare(tmp_path, look_up_once)

    metrics = json.loads((tmp_path / "locomo_qa_metrics.json").read_text())
    once, summed = map(int, re.search(r"(\d+) in the last call of the model, (\d+) in all", report).groups())
    assert (code, metrics["accuracy"][PROMPT]["correct"], metrics["accuracy"][LOOK_UPS]["correct"]) == (0, 0, 2)
    assert "Look-ups: 2, for 2 of 2 questions; calls of the model: 4" in report
    assert metrics["ledger"]["usage"]["answers"]["calls"] == 10
    assert once < summed < 2 * once
    assert first["look_ups"] == second["look_ups"]


def test_strict_recall_with_look_ups_is_a_source_of_its_own_with_fewer_tokens(tmp_path: Path) -> None:
    code, _, report = compare(tmp_path, look_up_once, "--sources", LOOK_UPS, STRICT_LOOK_UPS)

    tokens = dict(re.findall(r"Mean tokens, (.*): (\d+) in the last call", report))
    assert code == 0
    assert int(tokens[STRICT_LOOK_UPS]) < int(tokens[LOOK_UPS])


@pytest.mark.parametrize("name", ["search_memory", "search_web"])
def test_a_model_that_never_stops_calling_fails_its_question_and_the_run_goes_on(tmp_path: Path, name: str) -> None:
    code, rows, report = compare(tmp_path, lambda request: call_tool(request, name))

    assert code == 3
    assert [row["answer_error"] for row in rows] == ["the model called a tool that it was not offered"] * 2
    assert "Failed and not scored: 2" in report
