"""The README's figures compare like with like."""

import json
from pathlib import Path

import pytest

from benchmarks import locomo_engram
from benchmarks.quality.comparison import SOURCES, SYSTEM
from benchmarks.recall import long_histories
from benchmarks.recall.datasets import parse_locomo_entries
from benchmarks.recall.public_histories import insert_cues
from engram.inference.tokens import TokenCounter
from tests.benchmarks import quality_sets
from tests.benchmarks.quality_sets import write_json
from tests.fake_note_taker import FakeNoteTaker
from tests.inference.pretrained.hub import minilm
from tests.server_process import find_free_port
from tests.test_recall_model_node import CHORES


class Models(FakeNoteTaker):
    """Knows the dog if it is shown, and judges an answer correct if it equals the reference."""

    def answer(self, prompt: str) -> str:
        if prompt.startswith('{"question"'):
            case = json.loads(prompt)
            return json.dumps({"correct": case["answer"] == case["reference"]})
        return "a greyhound" if "greyhound" in prompt else "I don't know"


def long_locomo():
    [entry] = quality_sets.locomo()
    entry["conversation"]["session_2"] += [
        {"speaker": "Ada", "dia_id": f"D2:{number}", "text": text} for number, text in enumerate(CHORES, 2)
    ]
    return [entry]


def test_each_request_of_locomo_plus_needs_its_own_cue(tmp_path: Path) -> None:
    samples = [
        {"cue_dialogue": "A: My knee: bad.\nB: Sorry.", "trigger_query": "A: Shall I run?"},
        {"cue_dialogue": "A: I quit sugar.", "trigger_query": "A: Cake?"},
        {"cue_dialogue": "A: My knee: bad.\nB: Sorry.", "trigger_query": "A: Stairs?"},
    ]

    conversations = insert_cues(samples, parse_locomo_entries(quality_sets.locomo() * 2, tmp_path))

    assert [
        [(ask.text, one.text) for ask in each.questions for one in each.messages if one.message_id in ask.messages]
        for each in conversations
    ] == [[("Shall I run?", "My knee: bad."), ("Stairs?", "My knee: bad.")], [("Cake?", "I quit sugar.")]]
    assert conversations[0].messages[1][1:3] == ("assistant", "I adopted a greyhound. [shares a dog]")


@pytest.mark.node
@pytest.mark.long
def test_old_evidence_counts_for_a_prompt_and_not_for_the_newest_messages(tmp_path: Path, capsys) -> None:
    minilm()
    [entry] = long_locomo()
    entry["qa"] = entry["qa"][:1]
    entry["conversation"]["session_1"][1]["text"] += " He is a calm dog, and sleeps on the sofa." * 6

    long_histories.main(["--locomo", str(write_json(tmp_path / "data.json", [entry] * 6))])

    [row] = [line for line in capsys.readouterr().out.splitlines() if "LoCoMo-6-10" in line]
    assert [cell.strip() for cell in row.split("│")[4:9]] == ["0 (0%)", *["1 (100%)"] * 4]


@pytest.mark.node
@pytest.mark.long
def test_a_comparison_gives_top_k_as_many_tokens_and_tells_the_judge_no_source(tmp_path: Path) -> None:
    minilm()
    with Models() as models:
        argv = [
            *("--dataset", str(write_json(tmp_path / "data.json", long_locomo())), "--output-dir", str(tmp_path)),
            *("--engram-url", f"http://127.0.0.1:{find_free_port()}", "--start-engram", "--llm-base-url", models.url),
            *("--mode", "qa", "--compare", "--judge", "--resume", "--yes", "--sample", "2"),
        ]
        codes = [locomo_engram.main(argv), locomo_engram.main(argv), locomo_engram.main([*argv, "--sample", "1"])]

    accuracy = json.loads((tmp_path / "locomo_qa_metrics.json").read_text())["accuracy"]
    prompt, top_k, whole = TokenCounter().count_all(models.prompts[:3])
    assert (codes, len(models.prompts)) == ([0, 0, 2], 16)
    assert [(accuracy[each]["correct"], accuracy[each]["wrong"]) for each in SOURCES] == [(1, 1)] * 4
    assert prompt - 50 < top_k <= prompt < whole
    assert models.prompts[0].startswith("<recalled_memory>")
    assert {request["messages"][0]["content"] for request in models.requests[:8] if "tools" not in request} == {SYSTEM}
    assert not any(source in case for case in models.prompts[8:] for source in SOURCES)
    assert models.requests[3]["messages"][0]["content"].startswith(SYSTEM)
    assert "Look-ups: 0, for 0 of 2 questions" in (tmp_path / "locomo_qa_summary.md").read_text()
