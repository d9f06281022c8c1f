"""The published figures compare like with like."""

import json
from itertools import groupby
from pathlib import Path

import numpy as np
import pytest

from benchmarks import beam_engram, locomo_engram, locomo_plus_engram, longmemeval_engram
from benchmarks.quality.answers import parse_rubric_verdict
from benchmarks.quality.comparison import SYSTEM
from benchmarks.quality.data import load_locomo_plus, load_longmemeval
from benchmarks.quality.sources import DEFAULT_SOURCES, SOURCES
from benchmarks.recall import long_histories
from benchmarks.recall.datasets import parse_beam_entry, parse_locomo_entries
from benchmarks.recall.plain_contexts import PlainChatContexts
from benchmarks.recall.public_histories import insert_cues
from engram.inference.chat import ChatError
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
            if "criteria" in case:
                return json.dumps({"criteria_met": [each in case["answer"] for each in case["criteria"]]})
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


def test_judged_requests_of_locomo_plus_have_two_histories_in_order_of_time(tmp_path: Path) -> None:
    samples = [{"cue_dialogue": f"A: Cue {n}.\nB: I see.", "trigger_query": f"A: Request {n}?"} for n in range(4)]

    first, second = load_locomo_plus(
        write_json(tmp_path / "plus.json", samples), write_json(tmp_path / "locomo.json", quality_sets.locomo() * 5)
    )

    assert [(each.text, each.answer[-6:]) for each in second.questions] == [
        ("Request 1?", "Cue 1."),
        ("Request 3?", "Cue 3."),
    ]
    assert [session for session, _ in groupby(turn.session for turn in first.turns)] == ["1", "cue0", "cue1", "2"]


def test_another_file_in_the_place_of_locomo_plus_is_named(tmp_path: Path, capsys) -> None:
    locomo = str(write_json(tmp_path / "locomo.json", quality_sets.locomo()))

    code = locomo_plus_engram.main(["--dataset", locomo, "--locomo", locomo, "--output-dir", str(tmp_path)])

    assert code == 2
    assert "request 1 of locomo.json has no cue_dialogue" in capsys.readouterr().err


def test_beam_has_every_ability_that_names_its_evidence() -> None:
    chat = parse_beam_entry({"chat": quality_sets.beam_chat(), "probing_questions": quality_sets.beam_probing()})

    assert [each.text for each in chat.questions] == ["When does my sprint end?", "Sum it up."]


def test_each_kind_of_longmemeval_has_its_own_criterion(tmp_path: Path) -> None:
    entries = quality_sets.longmemeval(3)
    entries[1]["question_type"] = "temporal-reasoning"

    plain, temporal, unanswerable = (
        each.questions[0].rubric[0] for each in load_longmemeval(write_json(tmp_path / "data.json", entries))
    )

    assert plain.endswith("Ottoline")
    assert ("off by one" in plain, "off by one" in temporal) == (False, True)
    assert "cannot be answered" in unanswerable


def test_a_question_of_longmemeval_waits_for_the_sessions_of_its_day(tmp_path: Path) -> None:
    [entry] = quality_sets.longmemeval(1)
    entry["question_date"] = "2023/05/04 (Thu) 08:00"

    [haystack] = load_longmemeval(write_json(tmp_path / "data.json", [entry]))

    assert haystack.questions[0].now > haystack.turns[-1].when
    assert haystack.questions[0].now.day == 4


def fill_one_line(roles, query="red boat"):
    texts = ["red boat red boat", "crimson vessel", "red boat for sale", "good night"]
    vectors = list(np.array([[0.0], [1.0], [0.9], [0.1]], np.float32))
    return PlainChatContexts(roles, texts, [1] * 4, vectors).fill(query, np.ones(1, np.float32), 1)


def test_the_hybrid_prefers_what_is_good_by_both_scores() -> None:
    shown = fill_one_line(["user"] * 4)

    assert (shown["BM25"], shown["top-k"], shown["hybrid"]) == ([0], [1], [2])
    assert fill_one_line(["user"] * 4, "no such word")["hybrid"] == [1]


def test_each_plain_method_also_searches_the_messages_of_the_user_alone() -> None:
    shown = fill_one_line(["assistant", "assistant", "user", "user"])

    assert (shown["BM25-user"], shown["top-k-user"], shown["hybrid-user"]) == ([2], [2], [2])
    assert fill_one_line(["assistant"] * 4)["hybrid-user"] == []


def test_a_verdict_needs_a_value_for_each_criterion() -> None:
    assert parse_rubric_verdict('{"criteria_met": [true, false]}', 2).score == 0.5
    with pytest.raises(ChatError, match="1 values for 2 criteria"):
        parse_rubric_verdict('{"criteria_met": [true]}', 2)


@pytest.mark.node
@pytest.mark.long
def test_a_comparison_scores_each_ability_of_beam_by_its_rubric(tmp_path: Path) -> None:
    minilm()
    chat = quality_sets.beam_chat()
    chat[0]["turns"][0][1]["content"] = "Get a greyhound."
    questions = {
        "abstention": [{"question": "Who is my vet?", "rubric": ["don't know"]}],
        "summarization": [{"question": "Sum it up.", "rubric": ["greyhound", "sprint"]}] * 2,
    }
    dataset = write_json(tmp_path / "data.json", {"1": {"chat": chat, "probing_questions": questions}})
    with Models() as models:
        argv = [
            *("--dataset", str(dataset), "--output-dir", str(tmp_path), "--sources", "hybrid-user", "whole history"),
            *("--engram-url", f"http://127.0.0.1:{find_free_port()}", "--start-engram", "--llm-base-url", models.url),
            *("--mode", "qa", "--compare", "--judge", "--yes", "--one-per-kind"),
        ]
        code = beam_engram.main(argv)

    report = " ".join((tmp_path / "beam_qa_summary.md").read_text().replace("|", " ").split())
    assert code == 0
    assert "abstention 1.000 0.000 summarization 0.000 0.500 all 0.500 0.250" in report


@pytest.mark.node
@pytest.mark.long
def test_a_comparison_asks_longmemeval_on_its_day_and_judges_an_unanswerable_question(tmp_path: Path) -> None:
    minilm()
    dataset = write_json(tmp_path / "data.json", quality_sets.longmemeval(1))
    with Models() as models:
        argv = [
            *("--dataset", str(dataset), "--output-dir", str(tmp_path), "--sources", "prompt", "hybrid"),
            *("--engram-url", f"http://127.0.0.1:{find_free_port()}", "--start-engram", "--llm-base-url", models.url),
            *("--mode", "qa", "--compare", "--judge", "--yes"),
        ]
        code = longmemeval_engram.main(argv)

    assert code == 0
    assert ["2023-06-06" in each for each in models.prompts[:2]] == [True, True]
    assert ["cannot be answered" in each for each in models.prompts[2:]] == [True, True]


@pytest.mark.node
@pytest.mark.long
def test_old_evidence_counts_for_a_prompt_and_not_for_the_newest_messages(tmp_path: Path, capsys) -> None:
    minilm()
    [entry] = long_locomo()
    entry["qa"] = entry["qa"][:1]
    entry["conversation"]["session_1"][1]["text"] += " He is a calm dog, and sleeps on the sofa." * 6

    long_histories.main(["--locomo", str(write_json(tmp_path / "data.json", [entry] * 6))])

    cells = dict(map(str.strip, line.split("│")[1:3]) for line in capsys.readouterr().out.splitlines() if "│" in line)
    assert [method for method in long_histories.ALL_METHODS if cells[method] != "1 (100%)"] == ["newest", "newest-user"]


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
    assert [(accuracy[each]["correct"], accuracy[each]["wrong"]) for each in DEFAULT_SOURCES] == [(1, 1)] * 4
    assert prompt - 50 < top_k <= prompt < whole
    assert models.prompts[0].startswith("<recalled_memory>")
    assert {request["messages"][0]["content"] for request in models.requests[:8] if "tools" not in request} == {SYSTEM}
    assert not any(source in case for case in models.prompts[8:] for source in SOURCES)
    assert models.requests[3]["messages"][0]["content"].startswith(SYSTEM)
    assert "Look-ups: 0, for 0 of 2 questions" in (tmp_path / "locomo_qa_summary.md").read_text()
