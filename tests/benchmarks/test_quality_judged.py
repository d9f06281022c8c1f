"""A QA run with notes and a judge asks before it spends, pays for nothing twice, and scores no failure."""

import io
import json
import os
import signal
import subprocess
import sys
import threading
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from benchmarks import locomo_engram, longmemeval_engram
from benchmarks.quality.answers import PREFACE, parse_verdict
from benchmarks.quality.models import select_endpoints
from benchmarks.quality.options import build_parser
from engram.inference.chat import ChatError
from tests.benchmarks import quality_sets
from tests.benchmarks.quality_sets import write_json
from tests.fake_note_taker import FakeNoteTaker
from tests.server_process import PROJECT, find_free_port

pytestmark = [pytest.mark.node, pytest.mark.long]

DEADLINE_S = 60


def step_of(prompt: str) -> str:
    starts = {"Known notes": "notes", PREFACE: "answers", '{"question"': "judging"}
    return next((step for start, step in starts.items() if prompt.startswith(start)), "probe")


class Models(FakeNoteTaker):
    """Takes notes, answers `Ottoline`, and judges an answer correct if it equals the reference."""

    def answer(self, prompt: str) -> str:
        if step_of(prompt) == "judging":
            case = json.loads(prompt)
            return json.dumps({"reason": "compared", "correct": case["answer"] == case["reference"]})
        return super().answer(prompt) if step_of(prompt) == "notes" else "Ottoline"

    def count_calls(self) -> Counter[str]:
        return Counter(map(step_of, self.prompts))


@pytest.fixture
def models(monkeypatch: pytest.MonkeyPatch) -> Iterator[Models]:
    monkeypatch.setenv("KNOWLEDGE_CHECK", "off")
    monkeypatch.delenv("OPENAI_API_KEY", raising=False)
    with Models() as server:
        yield server


def arguments(folder: Path, models: Models, *others: str, data: Any = None) -> list[str]:
    if data is None:
        data = quality_sets.longmemeval(3)
        for entry in data:
            entry["haystack_sessions"][0][0]["content"] = "[home] I live in Oslo"
    return [
        *("--dataset", str(write_json(folder / "data.json", data)), "--output-dir", str(folder / "out")),
        *("--engram-url", f"http://127.0.0.1:{find_free_port()}", "--start-engram", "--llm-base-url", models.url),
        *("--mode", "qa", "--learn", "--judge", "--resume", *others),
    ]


def read_accuracy(folder: Path, prefix: str = "") -> Any:
    return json.loads((folder / "out" / f"{prefix}qa_metrics.json").read_text())["accuracy"]


def test_a_small_run_grows_without_paying_twice(
    tmp_path: Path, models: Models, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("OPENAI_BASE_URL", models.url)  # a node that embedded there would get no vectors
    monkeypatch.setattr(sys, "stdin", io.StringIO("y\n"))
    argv = arguments(tmp_path, models, "--judge-model", "strict")
    longmemeval_engram.main([*argv, "--limit", "1"])
    capsys.readouterr()

    code = longmemeval_engram.main([*argv, "--yes"])

    estimate, report = capsys.readouterr().out.split("# LongMemEval QA")
    answers = [prompt for prompt in models.prompts if step_of(prompt) == "answers"]
    assert code == 0
    assert models.count_calls() == {"notes": 3, "answers": 3, "judging": 3}
    assert "| notes | gpt-4o at 127.0.0.1 | 2 |" in estimate
    assert "| total |  | 6 |" in estimate
    assert "| total |  | 9 |" in report
    assert "3 current notes by `gpt-4o`" in report
    assert all("Noted: I live in Oslo" in prompt and "Tuesday, 2023-06-06" in prompt for prompt in answers)
    assert models.requests[-1]["model"] == "strict"
    assert {kind: each["accuracy"] for kind, each in read_accuracy(tmp_path).items()} == {
        "multi-session": 1,
        "single-session-user": 1,
        "unanswerable": 0,
        "all": 0.6667,
    }
    assert longmemeval_engram.main([*argv, "--notes-model", "other"]) == 2
    assert "notes_model gpt-4o, this run has other" in capsys.readouterr().err
    assert longmemeval_engram.main([each for each in argv if each != "--resume"]) == 2
    assert "has a run that was paid for" in capsys.readouterr().err


@pytest.mark.parametrize(("typed", "others", "code"), [("n\n", (), 2), ("", (), 2), ("y\n", ("--dry-run",), 0)])
def test_nothing_is_sent_without_agreement(
    tmp_path: Path,
    models: Models,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    *,
    typed: str,
    others: tuple[str, ...],
    code: int,
) -> None:
    monkeypatch.setattr(sys, "stdin", io.StringIO(typed))

    actual = longmemeval_engram.main(arguments(tmp_path, models, "--llm-price", "0,1000", *others))

    assert (actual, models.requests) == (code, [])
    assert "| 180 | 0.18 |" in capsys.readouterr().out
    assert not (tmp_path / "out").exists()


def test_the_script_shows_both_costs_before_its_one_question(tmp_path: Path, models: Models) -> None:
    environ = {
        "QUALITY_MODE": "judged",
        "PYTHON": sys.executable,
        "RESULTS_DIR": str(tmp_path / "out"),
        "ENGRAM_URL": f"http://127.0.0.1:{find_free_port()}",
        "LONGMEMEVAL_DATASET": str(write_json(tmp_path / "lme.json", quality_sets.longmemeval())),
        "LOCOMO_DATASET": str(write_json(tmp_path / "locomo.json", quality_sets.locomo())),
        "LOCOMO_AUDIT": "",
    }
    command = [str(PROJECT / "scripts" / "run_quality_benchmarks.sh"), "--llm-base-url", models.url]

    run = subprocess.run(command, env=os.environ | environ, input="n\n", capture_output=True, text=True, check=False)

    assert (run.returncode, run.stdout.count("Estimated cost"), models.requests) == (2, 2, [])


@pytest.mark.parametrize("step", ["notes", "answers", "judging"])
def test_ctrl_c_keeps_the_call_under_way(tmp_path: Path, models: Models, step: str) -> None:
    data = quality_sets.longmemeval(2)
    data[0]["haystack_sessions"][3] = [{"role": "user", "content": f"I own {count} hats."} for count in range(30)]
    argv = arguments(tmp_path, models, "--yes", data=data)
    is_called, is_stopping = threading.Event(), threading.Event()

    def hold(prompt: str) -> None:
        if step_of(prompt) == step and not is_called.is_set():
            is_called.set()
            is_stopping.wait(DEADLINE_S)

    models.override = hold
    command = [sys.executable, "-m", "benchmarks.longmemeval_engram", *argv]
    with subprocess.Popen(command, cwd=PROJECT, stderr=subprocess.PIPE, text=True, start_new_session=True) as run:
        assert is_called.wait(DEADLINE_S)
        os.killpg(run.pid, signal.SIGINT)
        next(line for line in run.stderr or () if line.startswith("saving" if step == "notes" else "stopping"))
        is_stopping.set()
        run.communicate()
    calls_before = models.count_calls()[step]

    code = longmemeval_engram.main(argv)

    assert (run.returncode, calls_before, code) == (130, 1, 0)
    assert models.count_calls() == {"notes": 3, "answers": 2, "judging": 2}


def test_rate_limits_are_waited_out(tmp_path: Path, models: Models) -> None:
    models.override = lambda prompt: 429 if models.count_calls()[step_of(prompt)] == 1 else None

    code = locomo_engram.main(arguments(tmp_path, models, "--yes", "--questions", "1", data=quality_sets.locomo()))

    assert code == 0
    assert models.count_calls() == {"notes": 2, "answers": 2, "judging": 2}
    assert read_accuracy(tmp_path, "locomo_")["all"]["wrong"] == 1


def test_failures_are_counted_and_tried_again(tmp_path: Path, models: Models) -> None:
    failures: dict[tuple[str, bool, bool], str | int] = {("answers", True, False): 400, ("judging", False, True): "Hm."}
    models.override = lambda prompt: failures.get((step_of(prompt), "1 called?" in prompt, "2 called?" in prompt))
    argv = arguments(tmp_path, models, "--yes")
    first_code, first = longmemeval_engram.main(argv), read_accuracy(tmp_path)["all"]
    summary, hypotheses = ((tmp_path / "out" / name).read_text() for name in ("qa_summary.md", "hypothesis.jsonl"))
    models.override = None
    models.requests.clear()

    code = longmemeval_engram.main(argv)

    assert first == {"questions": 3, "correct": 0, "wrong": 1, "failed_answers": 1, "failed_verdicts": 1, "accuracy": 0}
    assert "`q1`: the model for answers (gpt-4o at 127.0.0.1) answered 400" in summary
    assert "`q2`: the verdict cannot be read: 'Hm.'" in summary
    assert '"q1"' not in hypotheses
    assert (first_code, code) == (3, 0)
    assert models.count_calls() == {"answers": 1, "judging": 2}
    assert read_accuracy(tmp_path)["all"]["correct"] == 2


@pytest.mark.parametrize(
    ("status", "steps"),
    [(401, "notes probe"), (401, "answers probe"), (429, "judging")],
)
def test_a_server_that_refuses_everything_stops_the_run(
    tmp_path: Path, models: Models, capsys: pytest.CaptureFixture[str], status: int, steps: str
) -> None:
    models.override = lambda prompt: status if step_of(prompt) in steps else None

    code = longmemeval_engram.main(arguments(tmp_path, models, "--yes", "--limit", "1", "--llm-patience-secs", "0"))

    assert code == 2
    assert f"answered {status}" in capsys.readouterr().err.splitlines()[-1]
    assert not (tmp_path / "out" / "qa_metrics.json").exists()


def test_a_model_that_fails_the_check_reads_no_conversation(
    tmp_path: Path, models: Models, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.delenv("KNOWLEDGE_CHECK")
    models.fails_check = True

    code = longmemeval_engram.main(arguments(tmp_path, models, "--yes"))

    assert code == 2
    assert "gpt-4o has failed the node's check" in capsys.readouterr().err
    assert not any("Ottoline" in prompt for prompt in models.prompts)


def test_key_and_price_stay_with_their_server_and_model(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OPENAI_API_KEY", "secret")
    others = "--learn --judge --llm-price 1,2 --notes-model small --judge-base-url http://127.0.0.1:1/v1"
    options = build_parser("", "").parse_args(f"--dataset d --output-dir o {others}".split())

    endpoints = select_endpoints(options)

    assert {step: (each.key, each.price) for step, each in endpoints.items()} == {
        "notes": ("secret", None),
        "answers": ("secret", (1, 2)),
        "judging": ("", None),
    }


def test_a_verdict_is_read_from_a_code_fence() -> None:
    assert parse_verdict('Here:\n```json\n{"reason": "a {b}", "correct": false}\n```').correct is False


@given(st.text() | st.sampled_from(['{"correct": "no"}', '{"correct": true} {"correct": false}', "{}", "}{"]))
def test_a_reply_without_one_clear_verdict_is_an_error(reply: str) -> None:
    with pytest.raises(ChatError, match="cannot be read"):
        parse_verdict(reply)
