"""`engram-hooks import`. The transcripts are lines that Claude Code 2.1.358 and Codex 0.169 wrote with a mock model."""

import shutil
import signal
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from engram_client import Engram
from engram_hooks.transcripts import Transcript
from tests.client.hooks.home import BIN, Home
from tests.client.hooks.records import (
    claude_answer,
    claude_call,
    claude_prompt,
    claude_result,
    codex_event,
    codex_line,
    to_lines,
)
from tests.server_process import find_free_port

SAMPLES = Path(__file__).parent / "transcripts"
CLAUDE, FORK, CODEX = ((SAMPLES / f"{name}.jsonl").read_text() for name in ("claude", "claude-fork", "codex"))

CLAUDE_TEXTS = ["first prompt here", "Block two.", "/fix the login page", "Fixed."]
CODEX_TEXTS = ["first prompt here", "Block one. Block two.", "second", "Two."]


def write_claude(home: Home, name: str, text: str) -> Path:
    path = home.path / ".claude" / "projects" / "shop" / f"{home.path.name}-{name}.jsonl"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text.replace("/home/ann", str(home.path)))
    return path


def test_each_turn_is_stored_once_though_a_fork_repeats_it(connected: Home, engram: Engram) -> None:
    write_claude(connected, "a", FORK)
    write_claude(connected, "b", CLAUDE)
    (connected.path / ".codex" / "sessions").mkdir(parents=True)
    (connected.path / ".codex" / "sessions" / "rollout-1.jsonl").write_text(CODEX)

    first, second = connected.command("import"), connected.command("import")

    assert connected.list_stored() == [*CLAUDE_TEXTS, "forked prompt", "Forked.", *CODEX_TEXTS]
    assert [each.agent_id for each in engram.sessions(user_id=connected.path.name)][-1] == "example.com/ann/shop"
    assert ("10 messages stored, 0" in first.stdout, "0 messages stored, 10" in second.stdout) == (True, True)
    assert first.stderr.endswith("#] 3 of 3\n")


def test_what_was_deleted_or_turned_off_is_not_imported(connected: Home, engram: Engram) -> None:
    write_claude(connected, "a", CLAUDE)
    connected.command("import")
    session = engram.session(f"claude-{connected.path.name}-a")
    session.forget(next(iter(session.messages())).id)
    write_claude(connected, "b", FORK)
    write_claude(connected, "c", CLAUDE.replace('uuid":"', 'uuid":"c').replace("/shop", "/secret"))
    connected.git(connected.repository("secret"), "config", "engram.off", "true")
    connected.environ["ENGRAM_HOOKS"] = "off"
    connected.event("SessionStart", "b", connected.path)
    del connected.environ["ENGRAM_HOOKS"]

    completed = connected.command("import")

    assert (completed.returncode, connected.list_stored()) == (0, CLAUDE_TEXTS[1:])


def test_a_deleted_session_is_imported_again_only_on_request(connected: Home, engram: Engram) -> None:
    write_claude(connected, "a", CLAUDE)
    connected.command("import")
    engram.session(f"claude-{connected.path.name}-a").delete()

    completed = connected.command("import")
    left = connected.list_stored()
    connected.command("import", "--restore")

    assert (completed.returncode, left) == (0, [])
    assert f"{len(CLAUDE_TEXTS)} messages of deleted conversations were left out" in completed.stdout
    assert connected.list_stored() == CLAUDE_TEXTS


def test_a_damaged_line_is_named_and_the_answer_after_it_is_left_out(connected: Home) -> None:
    path = write_claude(connected, "a", CLAUDE.replace("the login page</command-args>", "<private>\n") + '{"type":"us')

    completed = connected.command("import")

    assert (completed.returncode, connected.list_stored()) == (1, CLAUDE_TEXTS[:2])
    assert f"{path}: line " in completed.stderr
    assert "lines skipped for that: 3" in completed.stderr


def test_an_interrupted_import_is_completed_by_the_next(connected: Home) -> None:
    for number in range(150):
        write_claude(connected, str(number), CLAUDE.replace('uuid":"', f'uuid":"{number}'))
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True, "preexec_fn": allow_interrupt}

    with subprocess.Popen([BIN / "engram-hooks", "import"], env=connected.environ, **pipes) as process:
        process.stderr.readline()
        process.send_signal(signal.SIGINT)
        output, errors = process.communicate()
    connected.command("import")

    assert (process.returncode, "goes on from here" in output, "Traceback" in errors) == (130, True, False)
    assert connected.list_stored() == CLAUDE_TEXTS * 150


def allow_interrupt() -> None:
    """Undo what a shell does to a job in the background."""
    signal.signal(signal.SIGINT, signal.SIG_DFL)


@pytest.mark.slow
def test_an_import_without_its_node_says_so(home: Home) -> None:
    write_claude(home, "a", CLAUDE)
    home.environ["ENGRAM_URL"] = url = f"http://127.0.0.1:{find_free_port()}"

    completed = home.command("import")

    assert (completed.returncode, f"no usable answer from {url}" in completed.stderr) == (1, True)


@pytest.mark.parametrize(
    "save",
    [
        lambda text: text.replace("\n", "\r\n").encode("utf-8-sig"),
        lambda text: text.encode("utf-16"),
        lambda text: text.replace("\n", "\n\n").rstrip().encode(),
        lambda text: (text + '{"type": "new in the next version"}\n').encode(),
    ],
    ids=["BOM and CRLF", "UTF-16", "blank lines", "unknown line"],
)
@pytest.mark.parametrize("host", ["claude", "codex"])
def test_a_transcript_that_was_saved_again_is_read_the_same(
    tmp_path: Path, host: str, save: Callable[[str], bytes]
) -> None:
    sample = SAMPLES / f"{host}.jsonl"
    (tmp_path / "saved.jsonl").write_bytes(save(sample.read_text()))
    saved = Transcript(host, tmp_path / "saved.jsonl")

    entries = saved.read()

    assert (entries, saved.damaged_lines) == (Transcript(host, sample).read(), [])
    assert [entry.kind for entry in entries] == ["prompt", "answer"] * 2


def write_codex(home: Home, *records: dict, name: str = "1") -> Path:
    path = home.path / ".codex" / "sessions" / f"rollout-{name}.jsonl"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(to_lines(codex_line("session_meta", id=home.path.name + name, cwd=str(home.path)), *records))
    return path


def test_without_stop_reasons_the_last_text_before_a_prompt_is_the_answer(connected: Home) -> None:
    records = [
        claude_prompt("1", "first"), claude_answer("Let me look.", None), claude_call("Read"), claude_result("text"),
        claude_answer("Found it.", None), claude_prompt("2", "second"), claude_answer("I will", None),
        claude_prompt("3", "[Request interrupted by user]"), claude_prompt("4", "third"), claude_answer("The end.", None),
    ]  # fmt: skip
    write_claude(connected, "a", to_lines(*records))

    connected.command("import")

    assert connected.list_stored() == ["first", "Found it.", "second", "third", "The end."]


def test_codex_without_turns_is_read(connected: Home) -> None:
    said = [
        ("user", "first"),
        ("agent", "Let me look."),
        ("agent", "Found it."),
        ("user", "second"),
        ("agent", "The end."),
    ]
    write_codex(connected, *(codex_event(f"{who}_message", message=text) for who, text in said))

    connected.command("import")

    assert connected.list_stored() == ["first", "Found it.", "second", "The end."]


def test_codexs_plan_and_the_answer_to_its_question_are_imported(connected: Home) -> None:
    questions = '{"questions": [{"id": "db", "question": "Which database?"}]}'
    write_codex(
        connected,
        codex_event("task_started", turn_id="t"),
        codex_event("user_message", message="plan it"),
        codex_line("response_item", type="function_call", name="request_user_input", call_id="c", arguments=questions),
        codex_line(
            "response_item",
            type="function_call_output",
            call_id="c",
            output='{"answers": {"db": {"answers": ["Postgres"]}}}',
        ),
        codex_event("item_completed", turn_id="t", item={"type": "Plan", "text": "1. Migrate."}),
        codex_event("task_complete", turn_id="t", last_agent_message=None),
    )

    connected.command("import")

    assert connected.list_stored()[1:] == [
        "I asked: Which database?\nThe user answered: Postgres",
        "I proposed this plan:\n1. Migrate.",
    ]


def test_an_unknown_format_is_told_from_an_empty_conversation(connected: Home) -> None:
    write_codex(connected, codex_event("task_started", turn_id="t"), name="empty")
    write_claude(connected, "empty", to_lines({"type": "summary"}))
    unknown = [
        write_claude(connected, "new", to_lines({"speaker": "human"})),
        write_codex(connected, codex_event("human_said")),
    ]

    completed = connected.command("import")

    assert (
        completed.returncode,
        "2 conversations empty or turned off, 2 in an unknown format" in completed.stdout,
    ) == (1, True)
    assert [f"{path}: its format is unknown" in completed.stderr for path in unknown] == [True, True]


def test_a_compressed_transcript_needs_zstd(connected: Home) -> None:
    path = write_codex(connected, codex_event("user_message", message="first"))
    subprocess.run(
        [zstd := shutil.which("zstd") or pytest.skip("zstd is not installed"), "-q", "--rm", path], check=True
    )

    without = connected.command("import")
    connected.environ["PATH"] = str(Path(zstd).parent)
    connected.command("import")

    assert ("install the program zstd" in without.stderr, connected.list_stored()) == (True, ["first"])
